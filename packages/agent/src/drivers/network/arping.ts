/** Sends ARP requests with iputils' arping. */

import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { mkdtemp, readFile, rm } from '../../base/disk.ts';
import type { Exec, RunResult } from '../../base/exec.ts';
import { whatWentWrong } from '../system/units.ts';
import { call } from './programs.ts';

function arpingError(result: RunResult): N3xError {
  const isMissing = result.spawnError === 'ENOENT';
  return new N3xError(
    'N3X_DRIVER',
    isMissing ? 'n3xd does not find arping on this host: install iputils' : `arping: ${whatWentWrong(result)}`,
  );
}

/**
 * Runs arping in a transient systemd unit, and returns its output. This is needed if the service of n3xd may not open
 * packet sockets.
 */
async function arpingInUnit(exec: Exec, args: readonly string[]): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-arping-'));
  try {
    const output = join(directory, 'output');
    const properties = ['Type=oneshot', 'SuccessExitStatus=1', 'TimeoutStartSec=15', `StandardOutput=file:${output}`];
    const flags = ['--quiet', '--collect', '--no-ask-password', ...properties.map((one) => `--property=${one}`)];
    const result = await call(exec, ['systemd-run', ...flags, 'arping', ...args]);
    if (result.code !== 0) throw arpingError(result);
    return await readFile(output, 'utf8');
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** Runs arping, and returns the MACs that answer. Rejects with `N3X_DRIVER` when it cannot ask. */
export async function arping(exec: Exec, args: readonly string[]): Promise<string[]> {
  const result = await call(exec, ['arping', ...args]);
  const isDenied = result.code === 2 && result.stderr.includes('socket: ');
  // The codes 0 and 1 only tell whether somebody has answered.
  if (!isDenied && result.code !== 0 && result.code !== 1) throw arpingError(result);
  const text = isDenied ? await arpingInUnit(exec, args) : result.stdout;
  // arping prints each MAC in square brackets.
  return [...new Set(text.toLowerCase().match(/(?<=\[)[0-9a-f:]{17}(?=\])/g))];
}
