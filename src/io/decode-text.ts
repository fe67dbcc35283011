/**
 * The encoding of a text file, from its first two bytes. Windows writes UTF-16, mostly with a byte
 * order mark. Without one, the zero half of the first character tells it.
 */
export function encodingOf([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if (second === 0 || (first === 0xff && second === 0xfe)) return 'utf-16le';
  return first === 0 || (first === 0xfe && second === 0xff) ? 'utf-16be' : 'utf-8';
}

/**
 * Decodes by the byte order mark that Windows editors write, or else as UTF-8. Normalizes line ends
 * and spaces, because text copied from web pages has unusual ones.
 */
export function decodeText(bytes: Uint8Array): string {
  try {
    const text = new TextDecoder(encodingOf(bytes), { fatal: true }).decode(bytes);
    return text.replace(/\r\n?/g, '\n').replaceAll('\u00a0', ' ');
  } catch (cause) {
    throw new Error('is not UTF-8 text: save it as UTF-8', { cause });
  }
}
