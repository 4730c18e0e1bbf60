/** Gives a run of tests a network that has only loopback, so that no test can reach beyond its lab. It needs root. */
import { spawnSync } from 'node:child_process';

/** Within such a run: the path of the machine's own network namespace. */
const OUTSIDE = 'N3X_OUTSIDE_NETWORK';
/** The descriptor 9 keeps that namespace, and `exec` keeps the process id. */
const ENTER = `exec 9</proc/self/ns/net; export ${OUTSIDE}=/proc/$$/fd/9
exec unshare --net sh -ec 'PATH=$PATH:/usr/sbin:/sbin ip link set lo up; exec "$@"' sh "$@"`;

/** Starts this program again in such a network, and does not return then. If that is impossible for root, it says so. */
export function leaveNetwork(): void {
  if (process.env[OUTSIDE] !== undefined || process.getuid?.() !== 0) return;
  const trial = spawnSync('/bin/sh', ['-ec', ENTER, 'sh', 'true'], { encoding: 'utf8' });
  const program = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  if (trial.status === 0) process.execve?.('/bin/sh', ['sh', '-ec', ENTER, 'sh', ...program]);
  console.error(`test: the tests can reach this machine's network: ${trial.stderr.trim()}`);
}

/** A command that downloads packages, so that it has the machine's network. `tests/architecture/network.test.ts` lists its users. */
export function withOutsideNetwork(command: readonly [string, ...string[]]): [string, ...string[]] {
  const outside = process.env[OUTSIDE];
  return outside === undefined ? [...command] : ['nsenter', `--net=${outside}`, ...command];
}
