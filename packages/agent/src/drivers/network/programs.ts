/** Calls the programs that change a host's network: ip, bridge, nft and tc. */
import { Readable } from 'node:stream';
import type { Exec, RunResult } from '../../base/exec.ts';

const CALL_TIMEOUT_MS = 20_000;

type Argv = readonly [string, ...string[]];

/** Runs a program. Never rejects. */
export function call(exec: Exec, argv: Argv, input?: string): Promise<RunResult> {
  return exec(argv, {
    timeoutMs: CALL_TIMEOUT_MS,
    keepBytes: 64 * 1_048_576,
    ...(input === undefined ? {} : { input: Readable.from([input]) }),
  });
}

/** Runs a program and returns its stdout. Rejects with the first line of its stderr. */
export async function run(exec: Exec, argv: Argv, input?: string): Promise<string> {
  const result = await call(exec, argv, input);
  if (result.code === 0) return result.stdout;
  if (result.spawnError === 'ENOENT') throw new Error(`n3xd does not find ${argv[0]} on this host`);
  const [first = ''] = result.stderr.trim().split('\n');
  throw new Error(`${argv[0]}: ${first || (result.timedOut ? 'it takes too long' : `exit code ${result.code}`)}`);
}

/** Runs commands in one process. Rejects at the first error, or with `-force` after the last command. */
export async function batch(exec: Exec, argv: Argv, commands: readonly string[]): Promise<void> {
  if (commands.length > 0) await run(exec, [...argv, '-batch', '-'], `${commands.join('\n')}\n`);
}
