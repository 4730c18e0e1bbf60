/** Parses JSON that may be malformed. */

/**
 * Returns the parsed value, or undefined for invalid JSON. The parser's message is dropped, because it quotes the
 * input.
 */
export function parseJson(text: string): unknown {
  try {
    // Callers pass an empty string for a missing file, and an exception is slow.
    return text === '' ? undefined : JSON.parse(text);
  } catch {
    return undefined;
  }
}
