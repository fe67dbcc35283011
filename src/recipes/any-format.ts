import type { Json, ValueAs } from '../client/index.ts';

/**
 * The format of a recipe's clerk. `Parameters<typeof once>` cannot name one format, and gets all of
 * them. Values then have the type `any`, so that a wrapper compiles with text and with JSON.
 */
// biome-ignore lint/suspicious/noExplicitAny: no other type is both `string` and `unknown`
export type AnyFormat = ValueAs | (Json<any> & { readonly keys: any });
