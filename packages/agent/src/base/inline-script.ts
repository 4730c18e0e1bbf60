/**
 * Passes shell scripts as the argument of `sh -c`. By the time that a script is needed, its file may have disappeared
 * with its package.
 */
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The only path at which every Linux has a shell. */
const SHELL = '/bin/sh';

/** The text of a script without its comments. */
export function scriptText(url: URL): string {
  const lines = readFileSync(fileURLToPath(url), 'utf8').split('\n');
  return lines.filter((line) => !/^\s*(#|$)/.test(line)).join('\n');
}

/** Command that starts a script, without its arguments. `ps` shows the name of its file. */
export function inlineScript(url: URL): readonly [string, string, string, string] {
  return [SHELL, '-c', scriptText(url), basename(fileURLToPath(url))];
}
