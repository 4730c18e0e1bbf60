/** Runs the programs that list, copy and delete the files of folders. They end with n3xd. */

import type { Exec, RunOptions } from '../../../base/exec.ts';
import { exec, toolEnvironment } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists } from '../../../base/files.ts';
import { assertNoMounts, ZFS_CONTROL } from '../../../base/mounts.ts';
import { execPrivileged } from '../../../base/privileged.ts';

/** Time limit in ms of each program. */
export const TOOL_MS = 7 * 24 * 3_600_000;

/** What a program says about a file that its guest has deleted or replaced meanwhile. */
const GONE =
  /No such file|Not a directory|Is a directory|levels of symbolic|vanished|failed verification|make way for|non-empty directory|No data available|changed as we read|removed before we read|File shrank|^tar: Exiting|^rsync (?:error|warning): some files/;

/**
 * The flags with which rsync keeps everything of a file, and looks into no directory that it was not given. With a filter for
 * extended attributes, it also copies ACLs as such. It needs both ways: `-A` alone can lose the rights of a directory's group,
 * and the other leaves a new directory the ACL that it has inherited. The filter leaves out what only one type of file system has.
 * The second `X` keeps the attributes in which a guest's own `rsync --fake-super` stores owners.
 */
export const KEEP_ALL = [
  '-dlptgoDHAXXS',
  '--numeric-ids',
  '--modify-window=-1',
  '--filter=-x btrfs.*',
  '--filter=-x system.nfs4*',
  '--filter=-x trusted.SGI_*',
] as const;

/** What a program says about a file that is past a limit, and what the user can do. The first is no full disk. */
const LIMITS = [
  [
    /lsetxattr.*(?:No space left|Argument list too long|out of range)/,
    'an extended attribute does not fit on the disk of the copy: remove it, or use a pool on XFS, btrfs or ZFS with free space',
  ],
  [/File name too long/, 'a path in a folder has over 4,000 bytes: shorten it'],
  [/^rm: .*Operation not permitted/, 'a file is immutable or append-only: clear that with `chattr -i -a`'],
] as const;

let hasLinkChecks: Promise<boolean> | undefined;

/**
 * The command for rsync with confined paths. Since 3.5, rsync resolves the links in its arguments itself, and takes
 * `/proc/PID/cwd` for a path in its own mount namespace. The flag leaves that to the kernel, which follows no link there.
 */
export async function rsyncCommand(): Promise<[string, ...string[]]> {
  hasLinkChecks ??= runTool(['rsync', '--help']).then((help) => help.includes('--insecure-links'));
  try {
    return (await hasLinkChecks) ? ['rsync', '--insecure-links'] : ['rsync'];
  } catch (error) {
    hasLinkChecks = undefined;
    throw error;
  }
}

export interface ToolOptions extends Pick<RunOptions, 'input' | 'output'> {
  readonly signal?: AbortSignal | undefined;
  /** Its working directory, which may be on a disk that hangs. */
  readonly within?: string;
  /** Whether a guest changes the files meanwhile, so that some may be gone. */
  readonly isLive?: boolean;
}

/** Runs a program, and returns its output. Anything on its standard error rejects with a `DriverFailure`. */
export function runTool(argv: readonly [string, ...string[]], options: ToolOptions = {}): Promise<string> {
  return runWith(exec, argv, options);
}

/** Like {@link runTool}, for a program that copies files. It gets the rights to read and write all that a file can have. */
export function runCopy(argv: readonly [string, ...string[]], options: ToolOptions = {}): Promise<string> {
  return runWith(execPrivileged, argv, options);
}

async function runWith(run: Exec, argv: readonly [string, ...string[]], options: ToolOptions): Promise<string> {
  const { signal, within = '/', isLive = false, ...streams } = options;
  const { code, stdout, stderr, spawnError } = await run(
    ['setpriv', '--pdeathsig', 'KILL', 'env', '-C', within, ...argv],
    {
      env: toolEnvironment(),
      timeoutMs: TOOL_MS,
      ...streams,
      ...(signal && { signal }),
    },
  );
  if (signal?.aborted) throw new DriverFailure('Cancelled', 'the copy of a folder was cancelled', true);
  const lines = stderr.split('\n').filter(Boolean);
  const problems = isLive ? lines.filter((line) => !GONE.test(line)) : lines;
  if (problems.length === 0 && (code === 0 || (code !== null && lines.length > 0))) return stdout;
  if (code === 127) throw new DriverFailure('HostError', `${argv[0]} is not in the PATH of n3xd: install it`, true);
  // The paths of confine.ts mean nothing to users.
  const whole = (spawnError ?? problems[0] ?? `${argv[0]} was ended`).replace(/\/proc\/\d+\/cwd\/\w+\/(?:\.\/)?/g, '');
  const said = whole.length > 400 ? `${whole.slice(0, 200)}…${whole.slice(-200)}` : whole;
  const [, limit] = LIMITS.find(([words]) => words.test(whole)) ?? [];
  if (limit !== undefined) throw new DriverFailure('Unsupported', `${limit} (${said})`, true);
  if (/No space left|quota exceeded/.test(stderr))
    throw new DriverFailure(
      'DiskFull',
      `the disk became full during the copy of a folder: free some space (${said})`,
      true,
    );
  throw new DriverFailure('HostError', `cannot copy a folder: ${said}`, true);
}

/** Deletes a tree that n3x has made, or has a whole copy of. Node would need a turn of its event loop for each file. */
export async function removeTree(path: string): Promise<void> {
  if (!(await exists(path))) return;
  await assertNoMounts(path);
  await runTool(['rm', '-rf', '--one-file-system', '--', path]);
}

/** Makes all writes to the file system of a path durable. */
export async function syncFileSystem(path: string): Promise<void> {
  await runTool(['sync', '-f', '--', path]);
}

/**
 * Copies a file or a tree that nobody writes to, with shared blocks where the file system can. With `--preserve=all`, cp
 * names each attribute that it loses.
 */
export async function copyWhole(from: string, to: string, signal?: AbortSignal): Promise<void> {
  await runCopy(['cp', '-RPT', '--preserve=all', '--reflink=auto', '--', from, to], { signal });
}

/** Like {@link copyWhole}, by hard links. Durable when it resolves. */
export async function linkWhole(from: string, to: string): Promise<void> {
  await runCopy(['cp', '-RPT', '--preserve=all', '--link', '--', from, to]);
  await syncFileSystem(to);
}

/** Gives a directory the owner, mode, times, ACLs and extended attributes of another. */
export async function copyAttributes(from: string, to: string): Promise<void> {
  await runCopy(['rsync', ...KEEP_ALL, '--exclude=*', `${from}/`, `${to}/`]);
}

/** The space in bytes that the files below a path take, on a file system that does not compress. */
export async function contentBytes(path: string, signal?: AbortSignal): Promise<number> {
  const argv = ['nice', 'du', '--summarize', '--block-size=1', `--exclude=${ZFS_CONTROL}`, '--', path] as const;
  return Number.parseInt(await runTool(argv, { signal, isLive: true }), 10) || 0;
}
