/** Creates the file system of a new image with the host's tools, as a runner of microvm.nix would. */

import { type FileSystem, fileSystemLabel } from '@n3x/core/model/volume/volume';
import { type Exec, toolEnvironment } from '../../../base/exec.ts';
import { cannotRun, DriverFailure } from '../../../base/failure.ts';

const MKFS_TIMEOUT_MS = 600_000;

/** Options for unattended use, and the option for the label (mke2fs(8), mkfs.xfs(8), mkfs.btrfs(8), mkfs.fat(8)). */
const ARGUMENTS = {
  ext2: { quiet: ['-q', '-F'], label: '-L' },
  ext3: { quiet: ['-q', '-F'], label: '-L' },
  ext4: { quiet: ['-q', '-F'], label: '-L' },
  xfs: { quiet: ['-q', '-f'], label: '-L' },
  btrfs: { quiet: ['-q', '-f'], label: '-L' },
  vfat: { quiet: [], label: '-n' },
};

/**
 * A guest may be older than its host, so these options turn off what Linux 5.14 and e2fsprogs 1.46 lack. An older mkfs
 * refuses the name of a feature that it does not have, so the newest feature comes first, and is left out first.
 */
const FOR_OLD_GUESTS: Partial<Record<FileSystem, readonly string[][]>> = {
  ext4: [['-O', '^orphan_file']],
  xfs: [
    ['-i', 'exchange=0', '-n', 'parent=0'],
    ['-i', 'nrext64=0'],
  ],
  btrfs: [['-O', '^block-group-tree']],
};

/**
 * What a guest's own configuration expects of a new file system. With it, the label is not derived from the volume's
 * name.
 */
export interface Declared {
  readonly label?: string | undefined;
}

/** Creates a file system in an image. Rejects with `DriverFailure` `FileSystemFailed` or `DiskFull`. */
export async function makeFileSystem(
  exec: Exec,
  image: string,
  fsType: Exclude<FileSystem, 'share' | 'folder'>,
  name: string,
  declared?: Declared,
): Promise<void> {
  if (fsType === 'none') return;
  const tool = `mkfs.${fsType}`;
  const { quiet, label } = ARGUMENTS[fsType];
  const labelText = declared === undefined ? fileSystemLabel(name, fsType) : declared.label;
  const extraArgs = labelText ? [label, labelText] : [];
  const env = toolEnvironment();
  const features = [...(FOR_OLD_GUESTS[fsType] ?? [])];
  const run = () =>
    exec([tool, ...quiet, ...features.flat(), ...extraArgs, image], { env, timeoutMs: MKFS_TIMEOUT_MS });
  let result = await run();
  // If mkfs fails, it may be too old to know a feature. Retry without the newest option.
  while (result.code === 1 && features.shift() !== undefined) result = await run();
  if (result.spawnError !== undefined) throw cannotRun('FileSystemFailed', tool, result.spawnError);
  if (result.code === 0) return;
  const lines = result.stderr.trim().split('\n');
  // After the reason, mkfs.xfs prints how it is used.
  const reason = (fsType === 'xfs' ? lines.slice(0, 1) : lines.slice(-3)).join(' | ');
  const isFull = /No space left on device/.test(result.stderr);
  throw new DriverFailure(isFull ? 'DiskFull' : 'FileSystemFailed', `${tool} failed on a new volume: ${reason}`, true);
}
