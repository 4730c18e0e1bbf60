/** The disk of `disk.fish`, and backups of disks. As a script, it fails with the reason if guestfish is missing. */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, open, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { pooledFile, sampleManifest, testBackups } from '@n3x/agent/backups/test-backups';
import { upload } from '@n3x/agent/backups/upload';
import { must, run } from '../../hosts/run-command.ts';
import { createRepository, PASSWORD } from '../restic/sealing.ts';

const SCRIPT = join(import.meta.dirname, 'disk.fish');
const CACHE = join(userInfo().homedir, '.cache/n3x-tests');
const PARTITIONS = '1MiB,31MiB\n,328MiB\n,136MiB\n,16MiB\n,16MiB\n,16MiB\n';
/** The offsets of the last two partitions. */
const ENCRYPTED = 512 * 1_048_576;
const DAMAGED = 528 * 1_048_576;

/** The path of the disk. The first caller makes it. */
export async function mixedDisk(): Promise<string> {
  const digest = createHash('sha256')
    .update(PARTITIONS)
    .update(await readFile(SCRIPT))
    .digest('hex');
  const path = join(CACHE, `file-systems-${digest.slice(0, 12)}.raw`);
  if (existsSync(path)) return path;
  await mkdir(CACHE, { recursive: true });
  const work = await mkdtemp(join(CACHE, 'work-'));
  try {
    await using file = await open(join(work, 'disk.raw'), 'w');
    await file.truncate(600 * 1_048_576);
    await must(['sfdisk', '--no-reread', '--no-tell-kernel', '-X', 'gpt', join(work, 'disk.raw')], {
      input: PARTITIONS,
    });
    const settings = ['LIBGUESTFS_BACKEND=direct', 'LIBGUESTFS_BACKEND_SETTINGS=force_tcg', `TMPDIR=${work}`];
    await must(['env', '-C', work, ...settings, 'guestfish', '-f', SCRIPT], { timeoutMs: 900_000 });
    // The signature of LUKS, and nonsense in the group descriptors of ext4.
    await file.write('LUKS\xba\xbe\x00\x01', ENCRYPTED, 'latin1');
    await file.write('x'.repeat(4096), DAMAGED + 4096);
    await rename(join(work, 'disk.raw'), path);
    return path;
  } finally {
    await rm(work, { recursive: true });
  }
}

/** Makes a repository in `directory`, with one backup of a VM `db`, whose volume `data` is this disk. */
export async function backUp(directory: string, path: string) {
  const settings = { repository: join(directory, 'repository'), keyFile: join(directory, 'key') };
  await createRepository(settings.repository);
  await writeFile(settings.keyFile, PASSWORD);
  const target = { name: 'vault', settings };
  const { size } = await stat(path);
  const map = await run(['qemu-img', 'map', '-f', 'raw', '--output=json', path]);
  const extents: { start: number; length: number; data: boolean }[] = JSON.parse(map.stdout);
  const data = extents.filter((one) => one.data).map(({ start, length }) => ({ offset: start, length }));
  await upload({
    restic: testBackups(() => directory).restic(target, new AbortController().signal),
    stage: join(directory, 'stage'),
    manifest: sampleManifest(size / 1_048_576),
    images: async () => [{ pooled: pooledFile(path), bytes: size, data }],
    facts: { cluster: 'c', schedule: null },
    count: () => undefined,
  });
  return target;
}

if (import.meta.main && spawnSync('guestfish', ['--version']).status !== 0) {
  console.log('guestfish is missing: install libguestfs with its appliance');
  process.exitCode = 1;
}
