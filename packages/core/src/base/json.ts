/** JSON that may be damaged. */

/** The value of a JSON text; undefined for other text. The parser's message is dropped, because it quotes the text. */
export function parseJson(text: string): unknown {
  try {
    // Callers pass this for a missing file, and an exception is slow.
    return text === '' ? undefined : JSON.parse(text);
  } catch {
    return undefined;
  }
}
