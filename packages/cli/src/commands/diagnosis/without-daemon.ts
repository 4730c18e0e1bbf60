/** Examines this machine when its n3xd does not answer, by running `n3xd doctor`. */
import { execFile } from 'node:child_process';
import { existsSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import type { Examination, Finding } from '@n3x/core/api/doctor-routes';
import type { LocalStatus } from '@n3x/core/api/schemas';
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import type { z } from 'zod';
import type { Context } from '../../invocation/context.ts';
import { SYSTEM_SOCKET } from '../../sdk/client/discovery.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';

const SYSTEM_CONFIG = '/etc/n3x/n3xd.toml';
/** Time limits in ms: for a sign of life from n3xd, and for `n3xd doctor`. */
const ALIVE_MS = 8_000;
const PROGRAM_MS = 60_000;

/** An n3xd on this machine that does not answer. */
export interface SilentDaemon {
  /** The path of its configuration file. */
  readonly config: string;
  /** The error of the request that it did not answer. */
  readonly why: string;
}

/**
 * Finds the configuration file of the n3xd behind a socket. The file names programs to run, so a file beside the socket
 * counts only if root or this user owns it.
 */
function configOf(socket = SYSTEM_SOCKET): string | undefined {
  if (socket === SYSTEM_SOCKET) return existsSync(SYSTEM_CONFIG) ? SYSTEM_CONFIG : undefined;
  const beside = join(dirname(socket), 'n3xd.toml');
  return existsSync(beside) && [0, process.getuid?.()].includes(statSync(beside).uid) ? beside : undefined;
}

/**
 * Returns the status of the answering host. If a local n3xd does not answer, returns its configuration file and the
 * reason instead. Rejects if no host answers and no such file is found.
 */
export async function reachDaemon(
  context: Context,
  configFlag: string | undefined,
): Promise<LocalStatus | SilentDaemon> {
  const configPath = configFlag === undefined ? undefined : resolve(context.terminal.cwd, configFlag);
  if (configPath !== undefined && !existsSync(configPath))
    throw new UsageError(`--config: ${configPath} does not exist`);
  const sockets = context.localSockets;
  try {
    const deadline = sockets === undefined ? context.requestDeadline() : context.deadline(ALIVE_MS);
    return await context.call('getLocal', { deadline, signal: context.terminal.interrupted });
  } catch (error) {
    const isSilent = error instanceof ConnectionError || (error instanceof N3xError && error.code === 'N3X_TIMEOUT');
    if (!isSilent || sockets === undefined) throw error;
    const config = configPath ?? configOf(sockets[0]);
    if (config !== undefined) return { config, why: error.message };
    const hint =
      'start n3xd, or choose a cluster with --context. To check this machine without n3xd, name its configuration with --config';
    throw new ConnectionError(error.message, { connected: false, hint });
  }
}

/** The n3xd of this installation, or else the one on PATH. */
function daemonCommand(): [string, ...string[]] {
  const sibling = import.meta.dirname.replace(/^(.*\/packages)\/cli\/.*/, '$1/agent/bin/n3xd.mjs');
  return sibling.endsWith('.mjs') && existsSync(sibling) ? [process.execPath, sibling] : ['n3xd'];
}

/** The output of `n3xd doctor` with these flags. */
export function runDoctor<T>(
  { terminal }: Context,
  { config, why }: SilentDaemon,
  flags: readonly string[],
  schema: z.ZodType<T>,
  input = '',
): Promise<T> {
  const [program, ...leadingArgs] = daemonCommand();
  const options = { env: terminal.env, timeout: PROGRAM_MS, signal: terminal.interrupted, maxBuffer: 16 * 1_048_576 };
  return new Promise((done, fail) => {
    const child = execFile(
      program,
      [...leadingArgs, '--config', config, 'doctor', ...flags],
      options,
      (error, stdout, stderr) => {
        const parsed = schema.safeParse(parseJson(stdout));
        if (parsed.success) return done(parsed.data);
        const hint = `"n3xd doctor" failed too: ${(stderr || error?.message || 'its output is unreadable').split('\n')[0]}`;
        fail(new ConnectionError(why, { connected: false, hint }));
      },
    );
    child.stdin?.on('error', () => child.stdin?.destroy()).end(input);
  });
}

/** Corrects the finding about the socket: a daemon that hangs still accepts connections. */
export function withSocketFailure(examination: Examination, { why }: SilentDaemon): Examination {
  const silence: Finding = { id: 'socket', status: 'bad', message: why, remedy: 'systemctl restart n3xd' };
  return {
    ...examination,
    findings: examination.findings.map((one) => (one.id === 'socket' && one.status !== 'bad' ? silence : one)),
  };
}
