import { oneLine } from './exit.ts';

/* Quotes the words of commands that are printed for the user to copy. */

/** Quotes a word for a POSIX shell. */
export function quoted(word: string): string {
  return /^[\w./:@,=+-]+$/.test(word) ? word : `'${oneLine(word).replaceAll("'", "'\\''")}'`;
}

/**
 * Quotes a word for a shell of this machine. On Windows, double quotes suit cmd, PowerShell and
 * Git Bash alike. A word that one of them would expand is quoted for PowerShell.
 */
export function quotedHere(word: string): string {
  if (process.platform !== 'win32') return quoted(word);
  // PowerShell splits a bare word at its commas.
  if (/^(?!@)[\w./:@=+-]+$/.test(word)) return word;
  return /["“”„$`%]|\\$/.test(word) ? quotedForPowerShell(word) : `"${oneLine(word)}"`;
}

/** PowerShell also takes typographic quotes for quotes. */
export function quotedForPowerShell(word: string): string {
  return `'${oneLine(word).replace(/['‘’‚‛]/g, '$&$&')}'`;
}
