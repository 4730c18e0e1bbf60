/** A backup as a disk, as the real qemu-img reads it through NBD. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { listStored } from '@n3x/agent/backups/catalog';
import { WINDOW_BYTES } from '@n3x/agent/backups/pieces';
import { sampleImage, testBackups } from '@n3x/agent/backups/test-backups';
import { scratch } from '@n3x/agent/base/test-scratch';
import { backupDisks } from '@n3x/agent/single-files/disks';
import { serveDisk } from '@n3x/agent/single-files/nbd-server';
import { assert } from '@n3x/core/base/assert';
import t from 'tap';
import { run } from '../../hosts/run-command.ts';
import { replaceRestic } from '../restic/vault.ts';
import { backUp } from './disk.ts';

t.test('a backup has the bytes of its image, takes no write, and notices a wrong piece', async (t) => {
  const directory = await scratch(t);
  const life = new AbortController();
  t.teardown(() => life.abort());
  const edge = { offset: WINDOW_BYTES - 5000, data: randomBytes(9000) };
  const { path } = await sampleImage(join(directory, 'image'), 20, [{ offset: 5000, data: randomBytes(10) }, edge]);
  const restic = testBackups(() => directory).restic(await backUp(directory, path), life.signal);
  const id = (await listStored(restic)).stored[0]?.id ?? '';
  const [disk] = (await backupDisks(restic, id)).disks;
  const [unread] = (await backupDisks(restic, id)).disks;
  assert(disk !== undefined && unread !== undefined, 'the backup has a volume');
  await serveDisk(join(directory, 'socket'), disk, life.signal);
  const url = `nbd:unix:${directory}/socket`;
  t.equal((await run(['qemu-img', 'compare', '-f', 'raw', '-F', 'raw', path, url])).code, 0);
  t.equal((await run(['qemu-img', 'convert', '-n', '-f', 'raw', '-O', 'raw', path, url])).code, 1);

  await replaceRestic(t, 'echo wrong');
  t.ok((await disk.read(edge.offset, 9000)).equals(edge.data), 'known pieces are not fetched again');
  await t.rejects(unread.read(edge.offset, 1), { code: 'N3X_CORRUPT' });
});
