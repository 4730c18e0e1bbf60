/** Users' text as one word of a command. */

/** Quotes a word for POSIX shells and fish. Backslashes stay outside of the quotes, because fish reads them inside. */
export function shellWord(text: string): string {
  return `'${text.replaceAll(/['\\]/g, "'\\$&'")}'`;
}

/** For a command in a message, which somebody else may paste: quotes only a word that needs it. */
export function pastedWord(text: string): string {
  return /^[\w/][\w/:.@%+=#-]*$/.test(text) ? text : shellWord(text);
}
