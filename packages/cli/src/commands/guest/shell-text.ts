/** Commands as text. ssh passes one line to the user's login shell, and not a list of arguments. */

/** Quotes a word for POSIX shells and fish. Backslashes stay outside of the quotes, because fish reads them inside. */
export function shellWord(text: string): string {
  return `'${text.replaceAll(/['\\]/g, "'\\$&'")}'`;
}

/** The line that makes a login shell run `script` in sh, with exactly these arguments. */
export function scriptLine(script: string, args: readonly string[]): string {
  return `exec sh -c ${[script, 'sh', ...args].map(shellWord).join(' ')}`;
}
