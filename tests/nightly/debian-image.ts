/**
 * A real Debian 13 with cloud-init, as a raw disk for UEFI and virtio. Making it needs root on Debian, with debootstrap
 * and a mirror. By hand: `node tests/nightly/debian-image.ts DIRECTORY`.
 */
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { must } from '../hosts/run-command.ts';

const SCRIPT = fileURLToPath(new URL('debian-image.sh', import.meta.url));

/** The path of the disk in a directory. It is made unless it is there. */
export async function debianImage(directory: string): Promise<string> {
  const disk = resolve(directory, 'disk.raw');
  if (existsSync(disk)) return disk;
  await mkdir(directory, { recursive: true });
  // No mount and no process outlives these namespaces.
  const apart = ['unshare', '--mount-proc', '--pid', '--uts', '--kill-child'] as const;
  await must([...apart, 'sh', SCRIPT, resolve(directory)], { timeoutMs: 3_600_000 });
  return disk;
}

if (import.meta.main) {
  const [directory] = process.argv.slice(2);
  if (directory === undefined) throw new Error('name the directory for the image');
  console.log(await debianImage(directory));
}
