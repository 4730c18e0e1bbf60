/**
 * Runs n3x-sim in a separate process to answer a `whatif` question. The cluster's state is passed through a pipe, and
 * never written to a file.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { FIRST_RUN_TIME_FACTOR, type WhatifReply, type WhatifRequest, whatifReplySchema } from '@n3x/core/api/whatif';
import { describeError, ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { EXIT_CODES, ExitWith } from '../../output/exit-codes.ts';
import { startProgress } from '../../terminal/progress.ts';
import type { Terminal } from '../../terminal/terminal.ts';
import { receive } from '../cluster/backup.ts';

/** Time in ms that the simulator may need beyond its own limit. */
const EXTRA_TIME_MS = 60_000;
const REPLY_BYTES_MAX = 16 * 1024 * 1024;

/** The command: `N3X_SIM`, or the simulator beside the bundle or the sources of n3xctl, or the one on `PATH`. */
function simulatorCommand(env: Terminal['env']): [string, ...string[]] {
  if (env['N3X_SIM']) return [env['N3X_SIM']];
  const packages = import.meta.dirname.endsWith('/dist') ? '../..' : '../../../..';
  const own = join(import.meta.dirname, packages, 'sim/bin/n3x-sim.mjs');
  return existsSync(own) ? [process.execPath, own] : ['n3x-sim'];
}

function parseReply(text: string): WhatifReply {
  try {
    return whatifReplySchema.parse(JSON.parse(text));
  } catch {
    return { unable: 'n3x-sim gave an unreadable answer: install the same version as n3xctl' };
  }
}

/**
 * Runs the simulator with `input` on its standard input. Never rejects: a failure becomes a reply with the reason in
 * `unable`.
 */
function run({ env, interrupted }: Terminal, input: Buffer, timeMs: number): Promise<WhatifReply> {
  const [file, ...args] = simulatorCommand(env);
  // The simulator may exceed `timeMs` by this factor to finish its first run.
  const timeout = Math.ceil(timeMs * FIRST_RUN_TIME_FACTOR + EXTRA_TIME_MS);
  return new Promise((resolve) => {
    let stdinError: unknown;
    const child = execFile(
      file,
      [...args, 'whatif'],
      { env, timeout, signal: interrupted, maxBuffer: REPLY_BYTES_MAX },
      (error, stdout, stderr) => {
        if (error === null) return resolve(parseReply(stdout));
        if (error.killed) return resolve({ unable: 'it did not end in time: raise --time' });
        const why = stderr.trim().split('\n')[0] || error.signal || describeError(stdinError ?? error);
        resolve({ unable: error.code === 'ENOENT' ? `${file} is not installed` : `it failed (${why})` });
      },
    );
    child.stdin?.on('error', (error) => {
      stdinError = error;
    });
    child.stdin?.end(input);
  });
}

/**
 * Runs the simulator on the cluster's current state, and returns its reply. `code` is set if a missing permission or
 * quorum prevented that.
 */
export async function simulate(
  context: Context,
  request: Omit<WhatifRequest, 'leader'>,
): Promise<WhatifReply & { code?: N3xError['code'] }> {
  const { client, terminal, consistency } = context;
  const input: Uint8Array[] = [];
  try {
    const { leader } = await client.call('getCluster', { deadline: context.requestDeadline(), query: consistency });
    if (leader === null) return { unable: 'the cluster has no leader', code: ERROR_CODES.noQuorum };
    // The input is the request as one line of JSON, followed by a backup of the cluster's state.
    input.push(Buffer.from(`${JSON.stringify({ ...request, leader: leader.name })}\n`));
    await receive(context, 'of the cluster', async (bytes) => void input.push(bytes), { temporary: true });
  } catch (error) {
    if (!(error instanceof N3xError) || error.code !== ERROR_CODES.forbidden) throw error;
    return { unable: 'it reads the whole state, and you lack the permission cluster.backup', code: error.code };
  }
  const progress = startProgress(terminal.stderr, context.hidesProgress);
  progress.update(`simulating up to ${request.runs} runs`);
  const reply = await run(terminal, Buffer.concat(input), request.timeMs).finally(() => progress.stop());
  if (terminal.interrupted.aborted) throw new ExitWith(EXIT_CODES.interrupted);
  return reply;
}
