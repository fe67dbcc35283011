import type { VNode } from 'preact';
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Base64, KeyHistory, Version } from '../src/dashboard/protocol.ts';
import { call } from './api.ts';
import type { Format } from './bytes.ts';
import type { Change } from './change.tsx';
import { appendToKey, deleteKey, editKey, restoreKey } from './key-changes.tsx';
import { Alert, Button, Card, Choice, Name, Switches, useAction, useLoaded } from './parts.tsx';
import { Difference, fetchValue, idOf, Value } from './value.tsx';
import { size } from './words.ts';

/** It loads only on request, so an edit always refers to the version that the visitor saw. */
export function KeyDetail(props: {
  name: Base64;
  loads: number;
  begin: (change: Change) => void;
}): VNode {
  const { name: key, loads } = props;
  const { showsValues, isEditing } = useContext(Switches);
  const [isAsked, ask] = useState(false);
  const [format, setFormat] = useState<Format>('Text');
  const { value: history, error } = useLoaded(String(loads), () =>
    call('History', { key, from: null }),
  );
  const action = useAction();
  const box = useRef<HTMLElement>(null);
  useLayoutEffect(() => box.current?.focus(), [loads]);
  const newest = history?.versions[0];
  const exists = newest !== undefined && newest.bytes !== null;
  const mayEdit = isEditing && history?.mayWrite === true;
  const begin = (make: (newest: Version) => Promise<Change>): void =>
    action.run(async () => newest && props.begin(await make(newest)));
  const tools = mayEdit && exists && (
    <div class="tools">
      <Button onClick={() => begin(editKey)}>Edit</Button>
      <Button onClick={() => begin(appendToKey)}>Append</Button>
      <Button onClick={() => begin(deleteKey)}>Delete</Button>
    </div>
  );
  const restore = mayEdit ? (old: Version) => begin((now) => restoreKey(now, old)) : null;
  return (
    <section class="stack" ref={box} tabIndex={-1} aria-label="Chosen key">
      <Card title={<Name of={key} />} tools={tools}>
        <Alert text={error ?? action.error} />
        {history && !exists && <p class="empty">The key does not exist.</p>}
        {isEditing && history?.mayWrite === false && (
          <p class="note">You may only read this key.</p>
        )}
        {exists && (
          <div class="bar">
            <small>{factsOf(newest)}</small>
            <div class="tools">
              {!showsValues && (
                <Button onClick={() => ask(!isAsked)}>
                  {isAsked ? 'Hide value' : 'Show value'}
                </Button>
              )}
              <Choice
                label="Format"
                options={['Text', 'JSON', 'Bytes']}
                chosen={format}
                choose={setFormat}
              />
            </div>
          </div>
        )}
        {exists && (showsValues || isAsked) && <Loaded version={newest} format={format} />}
      </Card>
      {history && newest && <History first={history} format={format} restore={restore} />}
    </section>
  );
}

function Loaded({ version, format }: { version: Version; format: Format }): VNode {
  const { value, error } = useLoaded(idOf(version), () => fetchValue(version));
  return value ? <Value bytes={value} format={format} /> : <Alert text={error} />;
}

function History(props: {
  first: KeyHistory;
  format: Format;
  restore: ((old: Version) => void) | null;
}): VNode {
  const { format, restore } = props;
  const [{ versions, next, isCompacted }, setHistory] = useState(props.first);
  const [opened, open] = useState<Version | null>(null);
  const { run, error } = useAction();
  const loadOlder = async (): Promise<void> => {
    const older = await call('History', { key: versions[0]?.key ?? '', from: next });
    setHistory({ ...older, versions: [...versions, ...older.versions] });
  };
  // The oldest loaded version waits for its predecessor, which its difference needs.
  const listed = next === null ? versions : versions.slice(0, -1);
  return (
    <Card title="History">
      <ol class="versions" aria-label="History">
        {listed.map((version, at) => (
          <li key={idOf(version)}>
            <div class="bar">
              <button
                type="button"
                class="folder"
                aria-expanded={version === opened}
                onClick={() => open(version === opened ? null : version)}
              >
                {factsOf(version)}
              </button>
              {restore && at > 0 && version.bytes !== null && (
                <Button
                  label={`Restore revision ${version.id.revision}`}
                  onClick={() => restore(version)}
                >
                  Restore
                </Button>
              )}
            </div>
            {version === opened && (
              <Compared old={versions[at + 1]} now={version} format={format} />
            )}
          </li>
        ))}
      </ol>
      <Alert text={error} />
      {next !== null && <Button onClick={() => run(loadOlder)}>Older versions</Button>}
      {isCompacted && <p class="note">Older versions are compacted.</p>}
    </Card>
  );
}

function Compared(props: { old: Version | undefined; now: Version; format: Format }): VNode {
  const { old, now, format } = props;
  const { value, error } = useLoaded(idOf(now), () =>
    Promise.all([fetchValue(old), fetchValue(now)]),
  );
  return value ? (
    <Difference before={value[0]} after={value[1]} format={format} />
  ) : (
    <Alert text={error} />
  );
}

function factsOf({ id, bytes, lease }: Version): string {
  const facts = `Revision ${id.revision} · ${bytes === null ? 'deleted' : size(bytes)}`;
  return lease === null ? facts : `${facts} · lease ${lease}`;
}
