/**
 * Mounts, grows, freezes and copies the volumes of shares. A share is a directory of a guest whose volume the host
 * mounts. `share.sh` does the work.
 */

import { basename } from 'node:path';
import { PassThrough } from 'node:stream';
import { open, readFile, realpath, statfs } from '../../../base/disk.ts';
import { exec, IN_UNIT, type RunOptions, toolEnvironment } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, unlessGone, unlessMissing } from '../../../base/files.ts';
import { inlineScript } from '../../../base/inline-script.ts';
import { listMounts, type Mount } from '../../../base/mounts.ts';
import type { Layout } from '../../microvm/layout.ts';
import { readSuperblock } from './superblock.ts';

const SCRIPT = inlineScript(new URL('./share.sh', import.meta.url));
/** Time limit in ms of a copy. */
export const COPY_MS = 24 * 3_600_000;
/** Time limit in ms of all other work. */
const WORK_MS = 3_600_000;
/** A share counts as nearly full when less than this fraction of its space or inodes is free. */
const FREE_PART_MIN = 0.1;

/** The block size of a share's ext4. */
const BLOCK_BYTES = 4_096;

/** Where the VMs of this host are, and how they run. */
export interface VmHost {
  readonly layout: Layout;
  /** Whether VMs run as systemd units. If so, n3xd cannot mount by itself, and runs the script through systemd. */
  readonly hasUnits: boolean;
}

/** The subcommands of `share.sh`, each with its verb for messages. */
const VERBS = {
  mount: 'mount',
  'check-and-mount': 'mount',
  'grow-and-mount': 'grow',
  unmount: 'unmount',
  grow: 'grow',
  freeze: 'freeze',
  'copy-in': 'fill',
  'copy-out': 'copy',
} as const;
type Subcommand = keyof typeof VERBS;

/** Whether this host can mount the volumes of shares. */
export async function canMountShares(): Promise<boolean> {
  return process.geteuid?.() === 0 && (await exists('/dev/loop-control'));
}

/** Runs a subcommand of `share.sh`. Rejects with a `DriverFailure`. */
export async function runShare(
  { hasUnits }: Pick<VmHost, 'hasUnits'>,
  subcommand: Subcommand,
  args: readonly string[],
  streams: Pick<RunOptions, 'input' | 'onOutput'> = {},
): Promise<void> {
  const env = toolEnvironment();
  const isCopy = subcommand === 'copy-in' || subcommand === 'copy-out';
  const command = [...(isCopy ? ['unshare', '--mount', '--propagation=slave'] : []), ...SCRIPT, subcommand, ...args];
  const options = { env, timeoutMs: isCopy ? COPY_MS : WORK_MS, keepBytes: 4096, ...streams };
  const inUnit = ['--wait', '--pipe', `--setenv=PATH=${env['PATH']}`, '--setenv=LC_ALL=C', '--'];
  // Each `$` is doubled, because systemd would expand variables in each word.
  const result = hasUnits
    ? await exec([...IN_UNIT, ...inUnit, ...command.map((word) => word.replaceAll('$', '$$$$'))], options)
    : await exec(['env', ...command], options);
  if (result.code === 0 && result.stdout.endsWith('done\n')) return;
  const errorText =
    result.spawnError ??
    result.stderr
      .trim()
      .split(/\s*\n\s*/)
      .slice(-2)
      .join(' ');
  const why = result.code === 0 || errorText === '' ? 'the work was interrupted' : errorText;
  throw new DriverFailure('HostError', `cannot ${VERBS[subcommand]} the volume of a share (${args[0]}): ${why}`, true);
}

/** The file behind the loop device of a mount. Undefined for other devices. */
async function backingFile({ source }: Mount): Promise<string | undefined> {
  if (!source.startsWith('/dev/loop')) return undefined;
  return (await unlessGone(readFile(`/sys/class/block/${basename(source)}/loop/backing_file`, 'utf8')))?.trimEnd();
}

/** Where the volume with this image is mounted; undefined when it is not. */
export async function mountPointOf(image: string): Promise<string | undefined> {
  const real = await unlessMissing(realpath(image));
  if (real === undefined) return undefined;
  for (const mount of (await listMounts()).filter(isShareMount)) {
    if ((await unlessMissing(realpath(mount.source))) === real || (await backingFile(mount)) === real)
      return mount.point;
  }
  return undefined;
}

/** Whether a mount has the type and the options that `share.sh` gives a volume. */
function isShareMount({ type, options }: Mount): boolean {
  return type === 'ext4' && options.includes('nodev') && options.includes('nosuid');
}

/** The volume that is mounted at a path, if any. */
export async function shareMountAt(path: string): Promise<Mount | undefined> {
  const mount = (await listMounts()).findLast(({ point }) => point === path);
  return mount !== undefined && isShareMount(mount) ? mount : undefined;
}

/**
 * Whether a mounted volume has had an error, after which it accepts no writes. The file system check before a mount
 * resets the error count.
 */
export async function hasFailed(mount: Mount): Promise<boolean> {
  return (await ext4Counter(mount, 'errors_count')) > 0;
}

/** The bytes that a mounted volume has accepted, and for which it has no blocks yet. */
export async function unwrittenBytes(mount: Mount): Promise<number> {
  return (await ext4Counter(mount, 'delayed_allocation_blocks')) * BLOCK_BYTES;
}

async function ext4Counter({ device }: Mount, counter: string): Promise<number> {
  const name = basename((await unlessMissing(realpath(`/sys/dev/block/${device}`))) ?? device);
  // A read during the unmount fails with ENODEV.
  return Number((await unlessMissing(readFile(`/sys/fs/ext4/${name}/${counter}`, 'utf8'), 'ENODEV', 'EACCES')) ?? 0);
}

/** Whether a mounted volume has little space or few inodes left. */
export async function isNearlyFull(image: string): Promise<boolean> {
  const point = await mountPointOf(image);
  const found = point === undefined ? undefined : await unlessMissing(statfs(point));
  return found !== undefined && Math.min(found.bavail / found.blocks, found.ffree / found.files) < FREE_PART_MIN;
}

/** Whether the file system in the image of a share is smaller than `bytes`. */
export async function mustGrow(image: string, bytes: number): Promise<boolean> {
  await using file = await open(image, 'r');
  // Allow 16 MiB less, because ext4 leaves out a last group of blocks that is too small for its own tables.
  return ((await readSuperblock(file))?.bytes ?? 0) + 16 * 2 ** 20 < bytes;
}

/** Writes what the host has cached of a mounted share to its image. */
export async function flushShare(point: string): Promise<void> {
  const { code, stderr } = await exec(['sync', '-f', point], { env: toolEnvironment(), timeoutMs: WORK_MS });
  if (code !== 0)
    throw new DriverFailure('HostError', `cannot write the share ${point} to its volume: ${stderr.trim()}`, true);
}

/**
 * Blocks all writes to a mounted share for at most `limitMs`, even if n3xd dies. The returned function thaws the share,
 * and returns whether it was still frozen.
 */
export async function freezeShare(host: VmHost, point: string, limitMs: number): Promise<() => Promise<boolean>> {
  const input = new PassThrough();
  const frozen = Promise.withResolvers<void>();
  // The script prints something once the share is frozen, and thaws it when its input ends.
  const onOutput: RunOptions['onOutput'] = (_chunk, stream) => stream === 'stdout' && frozen.resolve();
  const ended = runShare(host, 'freeze', [point, String(limitMs / 1000)], { input, onOutput });
  await Promise.race([frozen.promise, ended]);
  return () => {
    input.end();
    return ended.then(
      () => true,
      () => false,
    );
  };
}
