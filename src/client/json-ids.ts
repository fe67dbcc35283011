/**
 * Adds a non-enumerable `toJSON` to a result, because `JSON.stringify` rejects 64-bit ids. The ids
 * become decimal strings, which `BigInt` can parse.
 */
export function withJson<T extends object>(result: T): T {
  return Object.defineProperty(result, 'toJSON', { value: toJson });
}

function toJson(this: object): unknown {
  return Array.isArray(this) ? this.map(jsonOf) : fieldsOf(this);
}

function jsonOf(value: unknown): unknown {
  if (typeof value === 'bigint') return value.toString();
  if (Array.isArray(value)) return value.map(jsonOf);
  return typeof value === 'object' && value !== null ? fieldsOf(value) : value;
}

function fieldsOf(value: object): object {
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, jsonOf(field)]));
}
