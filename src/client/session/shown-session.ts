import type { OpenedSession } from './opening.ts';

/**
 * A copy of the session that calls `onRead` when a program asks for its `lastSeq`. A logger does
 * not ask: it inspects the object, makes JSON of it, or reads all its fields in their order.
 */
export function noticingLastSeq(session: OpenedSession, onRead: () => void): OpenedSession {
  const { lastSeq, ...others } = session;
  const fields = Object.entries({ ...others, lastSeq });
  const plain = { value: (): OpenedSession => session };
  const shown = Object.defineProperties({} as OpenedSession, {
    toJSON: plain,
    [Symbol.for('nodejs.util.inspect.custom')]: plain,
  });
  /** The latest reads were of this many fields, in order from the first one. */
  let listed = 0;
  for (const [at, [name, value]] of fields.entries()) {
    const get = (): unknown => {
      listed = at === 0 || at === listed ? at + 1 : 0;
      if (name === 'lastSeq' && listed === 0) onRead();
      return value;
    };
    Object.defineProperty(shown, name, { get, enumerable: true });
  }
  return shown;
}
