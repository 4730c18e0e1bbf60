/** Finds the store paths of a guest's new system, and sends those that the guest lacks as an archive. */
import { basename, join } from 'node:path';
import { Readable } from 'node:stream';
import { createGzip } from 'node:zlib';
import type { RunnerSystem } from '@n3x/core/guest/runner-difference';
import { readdir, rm } from '../../../base/disk.ts';
import { exec, type RunOptions, type RunResult, toolEnvironment } from '../../../base/exec.ts';
import { exists } from '../../../base/files.ts';
import { makeOwnDirectory } from '../../../base/guarded-files.ts';
import { BUILD_VARIABLE, type NixOptions } from '../../../nix/nix-calls.ts';
import { closureOf } from '../../../nix/store-exchange.ts';
import { CannotSwitch } from './guest-side.ts';

/** The folder in a VM's directory into which a store disk is unpacked. */
const UNPACKED = '.unpacked';
/** Bytes in one message to the agent. An emulated guest must take them well within the time for an answer. */
const PART_BYTES = 262_144;
const TOOL_TIMEOUT_MS = 600_000;
const STORE_NAME = /^[0-9a-z]{32}-[\w+.?=-]+$/;

/** The closure of a system on this host. */
export interface Closure {
  /** The store, or the folder with an unpacked store disk. */
  readonly directory: string;
  readonly names: readonly string[];
}

/** Runs a tool, and rejects with {@link CannotSwitch} if it fails. */
async function runOrThrow(
  argv: readonly [string, ...string[]],
  options: Omit<RunOptions, 'timeoutMs'>,
): Promise<RunResult> {
  const result = await exec(argv, {
    env: toolEnvironment(),
    timeoutMs: TOOL_TIMEOUT_MS,
    isExpendable: true,
    ...options,
  });
  options.signal?.throwIfAborted();
  if (result.code === 0) return result;
  const reason = result.spawnError ?? result.stderr.trim().split('\n', 1)[0];
  throw new CannotSwitch(`its host cannot read the new store paths: ${argv[0]}: ${reason}`);
}

/** Removes what {@link findClosure} has left in a VM's directory. */
export async function removeUnpacked(directory: string): Promise<void> {
  const path = join(directory, UNPACKED);
  if (!(await exists(path))) return;
  // Only root can remove files from read-only directories.
  if (process.getuid?.() !== 0) await runOrThrow(['chmod', '-R', 'u+w', path], {});
  await rm(path, { recursive: true, force: true });
}

/**
 * Finds the closure of a system in this host's store, or else unpacks it from the store disk. A store disk has no Nix
 * references to its content. So a host that has copied the runner, or has collected its garbage, has the system only in
 * that image.
 */
export async function findClosure(
  nix: NixOptions,
  directory: string,
  { system, storeDisk }: RunnerSystem & { readonly storeDisk: string },
  signal: AbortSignal,
): Promise<Closure> {
  const paths = await closureOf({ nix, directory }, [system]).catch(() => undefined);
  if (paths !== undefined) return { directory: '/nix/store', names: paths.map((path) => basename(path)) };
  await removeUnpacked(directory);
  await makeOwnDirectory(join(directory, UNPACKED));
  const unpacked = join(directory, UNPACKED, 'store');
  // With this variable, the next daemon ends the tool if this one is killed.
  const options = { env: { ...toolEnvironment(), [BUILD_VARIABLE]: directory }, signal };
  if (storeDisk.endsWith('.erofs'))
    await runOrThrow(['fsck.erofs', `--extract=${unpacked}`, '--preserve-perms', storeDisk], options);
  else await runOrThrow(['unsquashfs', '-no-progress', '-no-xattrs', '-dest', unpacked, storeDisk], options);
  return { directory: unpacked, names: (await readdir(unpacked)).filter((name) => STORE_NAME.test(name)) };
}

function namesAsInput({ directory, names }: Closure): Pick<RunOptions, 'cwd' | 'input'> {
  return { cwd: directory, input: Readable.from(names.map((name) => `${name}\0`)) };
}

/** The size of store paths in bytes, once they are unpacked. */
export async function sizeOf(paths: Closure, signal: AbortSignal): Promise<number> {
  const argv = ['du', '--bytes', '--summarize', '--total', '--files0-from=-'] as const;
  const { stdout } = await runOrThrow(argv, { ...namesAsInput(paths), signal });
  return Number.parseInt(stdout.trim().split('\n').at(-1) ?? '', 10);
}

/** Passes store paths to `send`, as the parts of a compressed tar archive. Returns the bytes that were sent. */
export async function sendPaths(
  paths: Closure,
  send: (part: Buffer) => Promise<void>,
  signal: AbortSignal,
): Promise<number> {
  const gzip = createGzip({ level: 3, chunkSize: PART_BYTES });
  const argv = ['tar', '-c', '--owner=0', '--group=0', '--numeric-owner', '--null', '--files-from=-'] as const;
  runOrThrow(argv, { ...namesAsInput(paths), output: gzip, signal }).then(
    () => gzip.end(),
    (error: Error) => gzip.destroy(error),
  );
  let sent = 0;
  let unsent = Buffer.alloc(0);
  // Leaving this loop closes the stream, which ends tar.
  for await (const chunk of gzip) {
    sent += chunk.length;
    unsent = Buffer.concat([unsent, chunk]);
    for (; unsent.length >= PART_BYTES; unsent = unsent.subarray(PART_BYTES))
      await send(unsent.subarray(0, PART_BYTES));
  }
  if (unsent.length > 0) await send(unsent);
  return sent;
}
