/**
 * Accesses single files of a repository without restic, which can neither remove one lock nor reserve space. Child
 * processes do all access to directories, so that a dead mount blocks no thread of n3xd.
 */
import { join } from 'node:path';
import querystring from 'node:querystring';
import { Readable } from 'node:stream';
import { sftpLogin } from '@n3x/core/model/backup/backup-target';
import { exec, type RunResult, toolEnvironment } from '../base/exec.ts';
import { withDeadline } from '../base/waiting.ts';
import { sshOptions } from './credentials.ts';
import { restFiles, s3Files } from './repository-http.ts';
import type { RepositoryContext, RepositoryFiles } from './repository-reach.ts';
import { ResticError } from './restic-error.ts';
import type { ResticHost } from './restic-host.ts';
import { diagnose, isAbsent, linesOf } from './restic-words.ts';

/**
 * Matches the temporary names that restic gives to a pack (a data file) while it writes it, in a directory and over
 * SFTP.
 */
const UNFINISHED_PACK = /(?:^|\/)(data\/[0-9a-f]{2}\/[0-9a-f]{64}-(?:tmp|restic-temp)-[0-9a-f]+)$/gm;
/** Time in ms that a killed program gets to end. */
const KILL_MS = 10_000;

/** Runs a tool, and returns its output. Undefined when sftp finds no such file. */
async function runTool(
  context: RepositoryContext,
  argv: [string, ...string[]],
  input?: string,
): Promise<string | undefined> {
  const { target, host, signal } = context;
  const timeoutMs = host.limits.stallMs;
  const piped = input === undefined ? {} : { input: Readable.from([input]) };
  const running = exec(argv, { env: toolEnvironment(), timeoutMs, signal, ...piped });
  const result = await withDeadline(running, timeoutMs + KILL_MS, `${argv[0]} on ${target.name}`, () => undefined);
  signal.throwIfAborted();
  if (result.code === 0) return result.stdout;
  if (isAbsent(result)) return undefined;
  throw new ResticError(target, host.name, failureOf(argv[0], result, host));
}

/** Classifies the failure of a tool like a failure of restic. */
function failureOf(program: string, result: RunResult, host: ResticHost) {
  if (result.timedOut) return { problem: 'silent', said: `${program} has not ended` } as const;
  const stderr = linesOf(result.stderr, []).slice(-2).join('; ') || `${program}: ${result.spawnError ?? 'failed'}`;
  return diagnose({ ...result, code: 1, stderr }, { secrets: [], cache: join(host.directory, 'cache') });
}

function unfinishedIn(listing = ''): string[] {
  return [...listing.matchAll(UNFINISHED_PACK)].flatMap(([, name]) => name ?? []);
}

/** Returns the number in column `at` of the output's last line. */
function column(output: string | undefined, at: number): number | undefined {
  const word = output?.trim().split('\n').at(-1)?.trim().split(/\s+/)[at];
  return word !== undefined && /^\d+$/.test(word) ? Number(word) : undefined;
}

function directoryFiles(context: RepositoryContext, root: string): RepositoryFiles {
  const run = (...argv: [string, ...string[]]) => runTool(context, argv);
  return {
    remove: async (names) => {
      for (const name of names) await run('rm', '-f', join(root, name));
    },
    disk: {
      bytesOf: async (name) =>
        column(await run('find', `${root}/`, '-maxdepth', '1', '-name', name, '-printf', '%s'), 0),
      put: async (source, name) =>
        void (await run('dd', `if=${source}`, `of=${join(root, name)}`, 'bs=1M', 'conv=fsync', 'status=none')),
      freeBytes: async () => (column(await run('df', '--output=avail', '-k', root), 0) ?? Number.NaN) * 1024,
      unfinished: async () => unfinishedIn(await run('find', `${join(root, 'data')}/`, '-name', '*-*')),
    },
  };
}

/** The path in an SFTP repository, as restic reads it. In a URL, only a second slash makes it absolute. */
export function sftpRoot(repository: string): string {
  const inUrl = /^sftp:\/\/[^/]+\/([^?#]*)/.exec(repository)?.[1];
  const path = inUrl === undefined ? repository.replace(/^sftp:[^:]+:/, '') : querystring.unescape(inUrl);
  return path.startsWith('/') ? path : `./${path}`;
}

function sftpFiles(context: RepositoryContext, server: string): RepositoryFiles {
  const { settings } = context.target;
  const quoted = (path: string): string => `"${path.replace(/["\\]/g, '\\$&').replace(/\p{Cc}/gu, '?')}"`;
  const run = (command: string) =>
    runTool(
      context,
      ['sftp', '-b', '-', ...sshOptions(settings), server],
      // In a batch, `@` keeps sftp from echoing the command.
      `@cd ${quoted(sftpRoot(settings.repository))}\n@${command}\n`,
    );
  return {
    remove: async (names) => {
      for (const name of names) await run(`rm ${name}`);
    },
    disk: {
      bytesOf: async (name) => column(await run(`ls -ln ${name}`), 4),
      put: async (source, name) => void (await run(`put ${quoted(source)} ${name}`)),
      freeBytes: async () => (column(await run('df .'), 2) ?? Number.NaN) * 1024,
      unfinished: async () => unfinishedIn(await run('ls -1 data/*/*-*')),
    },
  };
}

/** The files of a target's repository. */
export function filesOf(context: RepositoryContext): RepositoryFiles {
  const { repository } = context.target.settings;
  const server = sftpLogin(repository)?.host;
  if (server !== undefined) return sftpFiles(context, server);
  if (repository.startsWith('rest:')) return restFiles(context);
  return repository.startsWith('s3:') ? s3Files(context) : directoryFiles(context, repository);
}
