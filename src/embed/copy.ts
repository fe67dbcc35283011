/**
 * A deep copy of a query's result, so that its caller cannot change the state. `structuredClone`
 * alone would drop the class of each object, also that of a Buffer.
 * @throws DOMException for an object that cannot be copied, such as an iterator.
 */
export function copyOf(value: unknown, copies = new Map<object, unknown>()): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (copies.has(value)) return copies.get(value);
  if (value instanceof Promise) return value.then((result) => copyOf(result));
  if (Buffer.isBuffer(value)) return Buffer.from(value);
  const inner = (part: unknown): unknown => copyOf(part, copies);
  const known = <T>(copy: T): T => {
    copies.set(value, copy);
    return copy;
  };
  if (Array.isArray(value)) {
    const copy = known<unknown[]>([]);
    for (const each of value) copy.push(inner(each));
    return copy;
  }
  if (value instanceof Map) {
    const copy = known(new Map());
    for (const [key, each] of value) copy.set(inner(key), inner(each));
    return copy;
  }
  if (value instanceof Set) {
    const copy = known(new Set());
    for (const each of value) copy.add(inner(each));
    return copy;
  }
  if (Object.prototype.toString.call(value) !== '[object Object]') return structuredClone(value);
  // The spread makes each field its own, even one that is named `__proto__`.
  const copy: Record<string, unknown> = known({ ...value });
  for (const name of Object.keys(copy)) copy[name] = inner(copy[name]);
  return Object.setPrototypeOf(copy, Object.getPrototypeOf(value));
}
