import type { VNode } from 'preact';
import { useContext, useState } from 'preact/hooks';
import type { Base64 } from '../src/dashboard/protocol.ts';
import { call } from './api.ts';
import { fromBase64 } from './bytes.ts';
import { type Change, ChangeDialog } from './change.tsx';
import { createKey } from './key-changes.tsx';
import { KeyDetail } from './key-detail.tsx';
import { Alert, Button, Card, Literal, Search, Switches, useLoaded } from './parts.tsx';

interface Tree {
  readonly chosen: Base64 | null;
  /** Counts the reloads. */
  readonly loads: number;
  readonly opened: readonly Base64[];
  readonly toggle: (folder: Base64) => void;
}

export function Keys({ chosen }: { chosen: Base64 | null }): VNode {
  const { isEditing } = useContext(Switches);
  const [prefix, setPrefix] = useState('');
  const [loads, setLoads] = useState(0);
  const [opened, setOpened] = useState(() => foldersOf(chosen ?? ''));
  const [change, begin] = useState<Change | null>(null);
  const toggle = (folder: Base64): void =>
    setOpened(
      opened.includes(folder) ? opened.filter((each) => each !== folder) : [...opened, folder],
    );
  const onClose = (wasSent: boolean): void => {
    begin(null);
    if (wasSent) setLoads(loads + 1);
  };
  const tools = (
    <div class="tools">
      {isEditing && <Button onClick={() => begin(createKey())}>New key</Button>}
      <Button onClick={() => setLoads(loads + 1)}>Reload</Button>
    </div>
  );
  return (
    <div class="split">
      <Card title="Keys" tools={tools}>
        <Search label="Search by prefix" onPrefix={setPrefix} />
        <ul class="tree" aria-label="Keys">
          <Level
            key={prefix}
            tree={{ chosen, loads, opened, toggle }}
            prefix={prefix}
            from=""
            omitted={0}
          />
        </ul>
      </Card>
      {chosen === null ? (
        <p class="card empty">Choose a key to see its value and history.</p>
      ) : (
        <KeyDetail key={chosen} name={chosen} loads={loads} begin={begin} />
      )}
      {change && <ChangeDialog change={change} onClose={onClose} />}
    </div>
  );
}

/** One page of a folder. `omitted` bytes of each key are already shown by its folders. */
function Level(props: { tree: Tree; prefix: Base64; from: Base64; omitted: number }): VNode {
  const { tree, prefix, from, omitted } = props;
  const [showsMore, setShowsMore] = useState(false);
  const { value, error } = useLoaded(`${from} ${tree.loads}`, () =>
    call('List', { key: prefix, from }),
  );
  if (value === undefined)
    return <li class="note">{error ? <Alert text={error} /> : 'Loading…'}</li>;
  if (value.entries.length === 0) return <li class="note">No keys that you may read.</li>;
  const items = value.entries.map(({ key, isFolder }) => {
    const bytes = fromBase64(key);
    const name = <Literal bytes={bytes.length > omitted ? bytes.subarray(omitted) : bytes} />;
    if (!isFolder)
      return (
        <li key={key}>
          <a href={`#keys:${key}`} aria-current={key === tree.chosen}>
            {name}
          </a>
        </li>
      );
    const isOpen = tree.opened.includes(key);
    return (
      <li key={key}>
        <button
          type="button"
          class="folder"
          aria-expanded={isOpen}
          onClick={() => tree.toggle(key)}
        >
          {name}
        </button>
        {isOpen && (
          <ul>
            <Level tree={tree} prefix={key} from="" omitted={bytes.length} />
          </ul>
        )}
      </li>
    );
  });
  const more = (
    <li>
      <Button onClick={() => setShowsMore(true)}>More keys</Button>
    </li>
  );
  return (
    <>
      {items}
      {value.next !== null && (showsMore ? <Level {...props} from={value.next} /> : more)}
    </>
  );
}

function foldersOf(key: Base64): Base64[] {
  const text = atob(key);
  return Array.from(text.matchAll(/\//g), ({ index }) => btoa(text.slice(0, index + 1)));
}
