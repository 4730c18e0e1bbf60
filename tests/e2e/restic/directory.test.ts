/** The backup driver with the real restic, in a directory. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdir, readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { listStored } from '@n3x/agent/backups/catalog';
import { checkRepository } from '@n3x/agent/backups/repository';
import { sampleImage, sampleManifest } from '@n3x/agent/backups/test-backups';
import { upload } from '@n3x/agent/backups/upload';
import t from 'tap';
import { testDisk, testTarget } from './every-target.ts';
import { startServer } from './servers.ts';
import { MIB, mount, openVault, withEachRestic } from './vault.ts';

const server = await startServer(t, 'directory');
testTarget(server);
testDisk(server);

withEachRestic('a backup stays on its disk when somebody unmounts that', async (t) => {
  const { restic, home, path } = await openVault(t, server);
  const disk = join(home, 'disk');
  await rename(path, disk);
  await mkdir(path);
  await mount('--bind', disk, path);
  const image = await sampleImage(join(home, 'image'), 8, [{ offset: 0, data: randomBytes(8 * MIB) }]);
  let isMounted = true;
  const { id } = await upload({
    restic,
    stage: join(home, 'stage'),
    manifest: sampleManifest(8),
    images: async () => [image],
    facts: { cluster: 'c', schedule: null },
    count() {
      if (isMounted) execFileSync('umount', ['--lazy', '--no-canonicalize', path]);
      isMounted = false;
    },
  }).catch((error) => {
    // restic 0.14 tells only the start of the id, and the list of ids finds no repository.
    t.match(error.message, /finds no repository/);
    return { id: undefined };
  });
  t.same(await readdir(path), [], 'nothing is below the mount point');
  await rename(disk, path);
  await checkRepository(restic, true);
  t.match(await listStored(restic), { stored: { length: 1, 0: { id: id ?? String } } });
});
