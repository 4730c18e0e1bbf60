/** File systems in loop files, for tests of pools. They need root. */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { toolEnvironment } from '@n3x/agent/base/exec';

/** Runs a tool of the system, and returns its output. */
export async function tool(command: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(command, args, { env: toolEnvironment() })).stdout;
}

/** A mounted file system. */
export interface LoopDisk {
  readonly path: string;
  /** Unmounts and deletes it. */
  remove(): Promise<void>;
}

/** Makes and mounts a file system. XFS needs 300 MiB or more. `options` go to mkfs. */
export async function loopDisk(type: 'btrfs' | 'xfs' | 'ext4', mib = 512, ...options: string[]): Promise<LoopDisk> {
  const root = await mkdtemp(join(tmpdir(), 'n3x-disk-'));
  const image = join(root, 'disk.img');
  const path = join(root, 'mnt');
  {
    await using file = await open(image, 'wx');
    await file.truncate(mib * 1_048_576);
  }
  await mkdir(path);
  await tool(`mkfs.${type}`, '-q', ...options, image);
  await tool('mount', '-o', 'loop', image, path);
  return {
    path,
    async remove() {
      await tool('umount', '--lazy', path);
      await rm(root, { recursive: true });
    },
  };
}
