/** Decodes users' text files, whatever editor or system saved them. */
import { ERROR_CODES, N3xError } from './errors.ts';

const REPLACEMENT = '\ufffd';

/**
 * Like {@link decodeText}, but invalid bytes become U+FFFD. Use it for keys and other files whose free text is ignored.
 */
export function decodeLoosely(bytes: Uint8Array): string {
  return new TextDecoder(encodingOf(bytes)).decode(bytes).replace(/\r\n?/g, '\n');
}

/**
 * Decodes a file as UTF-8, or as UTF-16, which some Windows programs write. It drops a byte order mark, and converts
 * line endings to LF. Throws `N3X_INVALID` for any other encoding. With `parse`, invalid bytes are tolerated if they do
 * not reach its result, as in comments.
 */
export function decodeText(bytes: Uint8Array, parse: (text: string) => unknown = String): string {
  const text = decodeLoosely(bytes);
  const at = text.indexOf(REPLACEMENT);
  // A U+FFFD is harmless if the bytes are valid, because the file then really contains that character.
  if (at < 0 || isTrueWithoutThrowing(() => new TextDecoder(encodingOf(bytes), { fatal: true }).decode(bytes) !== ''))
    return text;
  if (isTrueWithoutThrowing(() => !JSON.stringify(parse(text)).includes(REPLACEMENT))) return text;
  const line = text.slice(0, at).split('\n').length;
  throw new N3xError(ERROR_CODES.invalid, `line ${line} is not UTF-8: save the file with that encoding`, {
    details: { line },
  });
}

/** Returns the result of the check, or false if it throws. */
function isTrueWithoutThrowing(check: () => boolean): boolean {
  try {
    return check();
  } catch {
    return false;
  }
}

/**
 * Detects what pasting from a web page or a word processor has left in a rejected line, and returns advice on fixing
 * it.
 */
export function pasteHint(line: string): string | undefined {
  if (/^\s*(?:```|~~~)/.test(line)) return 'the line is a code fence of Markdown, remove it at both ends of the file';
  if (/(?:^|\s)(?:\/\/|\/\*)/.test(line)) return 'remove the comment, or in YAML and TOML begin it with #';
  if (/[\u2018-\u201f\u00ab\u00bb]/.test(line)) return 'write straight quotes';
  if (/[\u200b-\u200f\u2060\ufeff]/.test(line)) return 'the line has an invisible character, type it again';
  return /[\u00a0\u2007\u202f]/.test(line) ? 'the line has a no-break space, write an ordinary one' : undefined;
}

/** Detects the encoding from the first two bytes of a file. */
function encodingOf([first, second]: Uint8Array): string {
  if (first === undefined || second === undefined) return 'utf-8';
  // Without a byte order mark, the zero byte of an ASCII character shows the byte order.
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le';
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return 'utf-16be';
  return 'utf-8';
}
