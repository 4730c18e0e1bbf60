/** Backups in format 1, which this build only reads. The repository is the one that bbaf659e has written. */
import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readBackup } from '@n3x/agent/backups/download';
import { sampleImage, sampleManifest, testBackups } from '@n3x/agent/backups/test-backups';
import { upload } from '@n3x/agent/backups/upload';
import { scratch } from '@n3x/agent/base/test-scratch';
import { backupDisks } from '@n3x/agent/single-files/disks';
import { assert } from '@n3x/core/base/assert';
import type { Test } from 'tap';
import { unpackUsedHost } from '../../compatibility/used-host.ts';
import { must } from '../../hosts/run-command.ts';
import { MIB, replaceRestic, withEachRestic } from './vault.ts';

/** The second backup of the repository, which was built on the first, with the size and the digest of its first volume. */
async function storedBackup(t: Test) {
  const directory = await scratch(t);
  const boot = (await unpackUsedHost('bbaf659e', directory)).boots.at(-1);
  assert(boot !== undefined, 'the release has made a backup');
  const settings = { repository: join(directory, 'repository'), keyFile: join(directory, 'repository.key') };
  const restic = testBackups(() => directory).restic({ name: 'vault', settings }, new AbortController().signal);
  const id = (await restic.list('snapshots')).find((one) => one.startsWith(boot.backup)) ?? '';
  const { format, volumes } = JSON.parse(await restic.file(id, 'vm.json'));
  t.equal(format, 1);
  const [{ name, sizeMib }]: [{ name: string; sizeMib: number }] = volumes;
  return { directory, settings, restic, id, sizeMib, digest: boot.images[name] };
}

withEachRestic('it restores, also with plain restic', async (t) => {
  const { directory, settings, restic, id, sizeMib, digest } = await storedBackup(t);
  const image = Buffer.alloc(sizeMib * MIB);
  await readBackup(restic, id, {
    piece: (position, offset, data) => void (position === 0 && data.copy(image, offset)),
  });
  t.equal(hash('sha256', image), digest);

  const guide = await readFile(new URL('../../../docs/guides/backups.md', import.meta.url), 'utf8');
  const recipe = /```\n(test -f[^`]+)```/.exec(guide)?.[1]?.replace('20480M', `${sizeMib}M`);
  const plain = ['--no-cache', '--repo', settings.repository, '--password-file', settings.keyFile];
  const out = join(directory, 'out');
  await must(['restic', ...plain, 'restore', id, '--target', out]);
  await must(['env', '-C', out, 'sh', '-ec', `${recipe}`]);
  t.equal(hash('sha256', await readFile(join(out, 'data.img'))), digest);
});

withEachRestic('it is a disk for single files, which notices a wrong piece', async (t) => {
  const { restic, id, sizeMib, digest } = await storedBackup(t);
  const [disk] = (await backupDisks(restic, id)).disks;
  const [unread] = (await backupDisks(restic, id)).disks;
  assert(disk !== undefined && unread !== undefined, 'the backup has a volume');
  t.equal(hash('sha256', await disk.read(0, sizeMib * MIB)), digest);
  await replaceRestic(t, 'echo wrong');
  await t.rejects(unread.read(0, MIB), { code: 'N3X_CORRUPT' });
});

withEachRestic('the next backup of its VM takes nothing from it, and is whole', async (t) => {
  const { directory, restic, id, sizeMib } = await storedBackup(t);
  const data = Buffer.alloc(4096, 'x');
  const image = await sampleImage(join(directory, 'image'), sizeMib, [{ offset: 0, data }]);
  const next = await upload({
    restic,
    stage: join(directory, 'stage'),
    manifest: sampleManifest(sizeMib),
    facts: { cluster: 'c', schedule: null },
    parent: { id, base: 's1' },
    images: async (sinceBase) => [sinceBase ? { ...image, changes: [] } : image],
    count: () => undefined,
  });
  const pieces: Buffer[] = [];
  await readBackup(restic, next.id, { piece: (_, __, piece) => void pieces.push(Buffer.from(piece)) });
  t.same(pieces, [data]);
});
