import { diffArrays } from 'diff';
import type { VNode } from 'preact';
import { useContext, useMemo, useState } from 'preact/hooks';
import type { Version } from '../src/dashboard/protocol.ts';
import { call } from './api.ts';
import { type Format, formatted, fromBase64, toBase64 } from './bytes.ts';
import { Alert, Button, Literal, Switches, useLoaded } from './parts.tsx';
import { size } from './words.ts';

/** More would make the page slow, so the rest waits for a click. */
const SHOWN_BYTES = 20_000;
const SHOWN_IN_ROW_BYTES = 200;
const CONTEXT_LINES = 3;
const DIFF_MS_MAX = 500;

/** Empty for a deletion, or if there is no version. */
export async function fetchValue(version: Version | undefined): Promise<Uint8Array> {
  if (!version?.bytes) return new Uint8Array(0);
  return fromBase64((await call('Value', { key: version.key, id: version.id })).value);
}

export function idOf({ id }: Version): string {
  return `${id.revision}.${id.sub}`;
}

function Clipped({ bytes, max = SHOWN_BYTES }: { bytes: Uint8Array; max?: number }): VNode {
  const [isWhole, setWhole] = useState(false);
  const shown = useMemo(() => (isWhole ? bytes : bytes.subarray(0, max)), [bytes, isWhole, max]);
  return (
    <>
      <Literal bytes={shown} hasLines />
      {shown.length < bytes.length && <Button onClick={() => setWhole(true)}>Show the rest</Button>}
    </>
  );
}

export function Value({ bytes, format }: { bytes: Uint8Array; format: Format }): VNode {
  const shown = useMemo(() => formatted(bytes, format), [bytes, format]);
  if (bytes.length === 0) return <p class="note">The value is empty.</p>;
  return (
    <>
      {shown === null && <p class="note">The value is not JSON, so it is shown as text.</p>}
      <pre class="value">
        <Clipped bytes={shown ?? bytes} />
      </pre>
    </>
  );
}

/** A value in a table. A large one needs a click, even if all values are shown. */
export function ValueInRow({ version }: { version: Version }): VNode | null {
  const [isAsked, ask] = useState(false);
  const { showsValues } = useContext(Switches);
  const isShown = isAsked || (showsValues && (version.bytes ?? 0) <= SHOWN_BYTES);
  const { value, error } = useLoaded(`${idOf(version)} ${isShown}`, () =>
    fetchValue(isShown ? version : undefined),
  );
  if (!version.bytes) return null;
  if (!isShown)
    return <Button onClick={() => ask(true)}>Show value ({size(version.bytes)})</Button>;
  return value ? <Clipped bytes={value} max={SHOWN_IN_ROW_BYTES} /> : <Alert text={error} />;
}

interface Compared {
  readonly before: Uint8Array;
  readonly after: Uint8Array;
  readonly format: Format;
}

export function Difference({ before, after, format }: Compared): VNode {
  return useMemo(() => differenceOf({ before, after, format }), [before, after, format]);
}

/** Compares lines of bytes, so that values that are not text work too. */
function differenceOf({ before, after, format }: Compared): VNode {
  const linesOf = (bytes: Uint8Array): string[] =>
    bytes.length === 0 ? [] : atob(toBase64(formatted(bytes, format) ?? bytes)).split('\n');
  const [old, now] = [linesOf(before), linesOf(after)];
  const parts = diffArrays(old, now, { timeout: DIFF_MS_MAX }) ?? [
    { value: old, added: false, removed: true },
    { value: now, added: true, removed: false },
  ];
  if (!parts.some(({ added, removed }) => added || removed))
    return <p class="note">No line differs.</p>;
  const text = (lines: string[]): VNode => (
    <Clipped bytes={fromBase64(btoa(`${lines.join('\n')}\n`))} />
  );
  return (
    <pre class="difference">
      {parts.map(({ value, added, removed }) => {
        if (added) return <ins>{text(value)}</ins>;
        if (removed) return <del>{text(value)}</del>;
        const omitted = value.length - 2 * CONTEXT_LINES;
        if (omitted < 2) return <span>{text(value)}</span>;
        return (
          <span>
            {text(value.slice(0, CONTEXT_LINES))}
            <small>{`… ${omitted} equal lines\n`}</small>
            {text(value.slice(-CONTEXT_LINES))}
          </span>
        );
      })}
    </pre>
  );
}
