/**
 * Builds shell command lines for ssh, which passes one string to the user's login shell, and not a list of arguments.
 */

import { shellWord } from '@n3x/core/base/shell-word';

/** The line that makes a login shell run `script` in sh, with exactly these arguments. */
export function scriptLine(script: string, args: readonly string[]): string {
  return `exec sh -c ${[script, 'sh', ...args].map(shellWord).join(' ')}`;
}
