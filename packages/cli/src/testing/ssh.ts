/** A double of ssh that runs its command on this machine, with the real n3xctl. */
import { readFileSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const N3XCTL = fileURLToPath(new URL('../../bin/n3xctl.mjs', import.meta.url));

/** Puts it into a directory, and returns the `PATH` for it. It runs the shell commands `first` before n3xctl. */
export function localSsh(directory: string, first = ':'): { readonly path: string; calls(): string[] } {
  const log = join(directory, 'calls');
  const lines = [
    ...['#!/bin/sh', `echo "$*" >> '${log}'`, first],
    ...['while [ "$1" != n3xctl ]; do shift; done; shift', `exec '${process.execPath}' '${N3XCTL}' "$@"`],
  ];
  writeFileSync(join(directory, 'ssh'), `${lines.join('\n')}\n`, { mode: 0o755 });
  return {
    path: `${directory}${delimiter}${process.env['PATH']}`,
    calls: () => readFileSync(log, 'utf8').trimEnd().split('\n'),
  };
}
