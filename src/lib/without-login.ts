/** Hides everything before the last `@` of addresses, because a password may hold any character. */
export function withoutLogin(text: string): string {
  const at = text.lastIndexOf('@');
  return at <= 0 ? text : `${/^\w+:\/\//.exec(text)?.[0] ?? ''}***${text.slice(at)}`;
}
