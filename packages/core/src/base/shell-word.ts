/** Quotes a user's string as one word of a shell command. */

/** Quotes a word for POSIX shells and fish. Backslashes stay outside of the quotes, because fish reads them inside. */
export function shellWord(text: string): string {
  return `'${text.replaceAll(/['\\]/g, "'\\$&'")}'`;
}

/**
 * Quotes a word only if it needs quotes. This is for commands in messages, which somebody else may paste into a shell.
 */
export function pastedWord(text: string): string {
  return /^[\w/][\w/:.@%+=#-]*$/.test(text) ? text : shellWord(text);
}
