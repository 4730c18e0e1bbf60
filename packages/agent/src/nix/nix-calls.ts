/**
 * Runs Nix with n3x's settings, and marks its processes with an environment variable, so that a later daemon can find
 * and kill abandoned builds.
 */

import { dirname, join } from 'node:path';
import { IN_ENGLISH, refreshProblem } from '@n3x/core/base/nix-output';
import { readdir, readFile } from '../base/disk.ts';
import { childEnvironment, type Exec, exec, type RunOptions, type RunResult } from '../base/exec.ts';
import { unlessGone } from '../base/files.ts';
import { endProcesses, parentOf } from '../base/process-tree.ts';
import type { BuildLog } from './build-log.ts';
import { type NixUser, userEnvironment } from './nix-user.ts';

/** How Nix is called. */
export interface NixOptions {
  /** Program to run. Looked up in PATH when it has no slash. */
  readonly binary: string;
  /** Lines added to Nix's configuration. */
  readonly extraConfig: string;
  readonly buildTimeoutMs: number;
  /** User that evaluates the flakes of VMs. Default: n3xd's own. */
  readonly user?: string;
}

/** Where the output of a Nix call is logged, and the signal that aborts the call. */
export interface NixCallContext {
  readonly log?: Pick<BuildLog, 'write'>;
  readonly signal: AbortSignal;
}

/** Runs programs like `exec`, and also writes their standard error to `log`. */
export function execWithLog(log: NixCallContext['log']): Exec {
  return (argv, options) =>
    exec(argv, {
      ...options,
      onOutput: (chunk, stream) => {
        options.onOutput?.(chunk, stream);
        if (stream === 'stderr') log?.write(chunk);
      },
    });
}

/** Environment variable that marks the processes of a VM's build. Its value is the VM's state directory. */
export const BUILD_VARIABLE = 'N3X_BUILD_IN';
/** Time in ms for Nix to end its builders and itself. */
const GRACE_MS = 5_000;

/**
 * The configuration text for Nix: n3xd's own `NIX_CONFIG`, then the user's extra lines, then the features that n3x
 * needs.
 */
export function nixConfig(own: string | undefined, extra: string): string {
  // Put n3x's features last. A plain `experimental-features` in the user's text replaces earlier values, whereas a
  // later `extra-` line adds to them.
  const lines = [own ?? '', extra, 'extra-experimental-features = nix-command flakes'];
  return lines.filter((line) => line.trim() !== '').join('\n');
}

/** Nix's store program that belongs to `binary`. */
export function storeProgram(binary: string): string {
  return join(dirname(binary), 'nix-store');
}

/** How a call of Nix has ended. */
export interface NixResult extends RunResult {
  /** Why a call with `--refresh` could not fetch, and took an earlier copy. Its `code` is then 1. */
  readonly notRefreshed?: string;
}

/**
 * Runs a program of Nix in the state directory of a VM, as `user` or as n3xd's own user. If it is aborted, its builders
 * end too.
 */
export async function callNix(
  run: Exec,
  { extraConfig }: Pick<NixOptions, 'extraConfig'>,
  directory: string,
  argv: readonly [string, ...string[]],
  options: Pick<RunOptions, 'timeoutMs' | 'onOutput' | 'signal' | 'keepBytes' | 'input' | 'output' | 'isBackground'>,
  user?: NixUser,
): Promise<NixResult> {
  const variables = {
    ...userEnvironment(user),
    ...IN_ENGLISH,
    NIX_CONFIG: nixConfig(process.env['NIX_CONFIG'], extraConfig),
    [BUILD_VARIABLE]: directory,
  };
  const result = await run(argv, {
    ...options,
    ...(user === undefined ? {} : { user: { uid: user.uid, gid: user.gid } }),
    cwd: directory,
    // When memory runs out, the kernel should kill a build before a guest, because a build can be repeated.
    isExpendable: true,
    env: childEnvironment(variables),
    end: (pid) => void endProcesses([pid], GRACE_MS),
  });
  const notRefreshed = result.code === 0 && argv.includes('--refresh') ? refreshProblem(result.stderr) : undefined;
  return notRefreshed === undefined ? result : { ...result, code: 1, notRefreshed };
}

/**
 * Ends builds below `stateDir` that an earlier daemon started and nobody waits for any more. Nix keeps their finished
 * parts, so the same build continues from there. Resolves with the directories of their VMs once they are gone.
 */
export async function endStrayBuilds(stateDir: string): Promise<string[]> {
  const found = new Map<number, string>();
  for (const entry of await readdir('/proc')) {
    if (!/^\d+$/.test(entry)) continue;
    const directory = await buildDirectory(Number(entry));
    if (directory?.startsWith(`${stateDir}/`)) found.set(Number(entry), directory);
  }
  // Signal only the topmost process of each build.
  const roots: number[] = [];
  for (const pid of found.keys()) if (!found.has((await parentOf(pid)) ?? 0)) roots.push(pid);
  await endProcesses(roots, GRACE_MS);
  return [...new Set(found.values())].sort();
}

/** Directory of the VM whose build a process works for. */
async function buildDirectory(pid: number): Promise<string | undefined> {
  const variables = (await unlessGone(readFile(`/proc/${pid}/environ`, 'utf8')))?.split('\0');
  return variables?.find((text) => text.startsWith(`${BUILD_VARIABLE}=`))?.slice(BUILD_VARIABLE.length + 1);
}
