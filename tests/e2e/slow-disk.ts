/** A slow disk for one n3xd. Needs `strace`. */
import { type ChildProcess, spawn } from 'node:child_process';
import { readdir } from 'node:fs/promises';
import type { Host } from './cluster.ts';

/** Makes each sync of a host take longer, until the returned process ends. */
export async function delaySyncs({ pid }: Host, ms: number): Promise<ChildProcess> {
  const threads = (await readdir(`/proc/${pid}/task`)).filter((id) => id !== String(pid));
  const delay = ['-e', 'trace=fdatasync', '-e', `inject=fdatasync:delay_exit=${ms * 1000}`];
  const strace = spawn('strace', ['-qq', '-o', '/dev/null', ...delay, '-p', threads.join(',')], { stdio: 'inherit' });
  strace.unref();
  return strace;
}
