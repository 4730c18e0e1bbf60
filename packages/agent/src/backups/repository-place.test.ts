import { mkdir, realpath, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { checkRepositoryPlace } from './repository-place.ts';

const ROOT = '/dev/sda1 / ext4 rw 0 0\n';

async function setUp(t: Test) {
  const directory = await realpath(t.testdir());
  const nas = join(directory, 'my nas');
  await mkdir(nas);
  await symlink(nas, join(directory, 'link'));
  const tables = { wanted: join(directory, 'fstab'), mounted: join(directory, 'mounts') };
  const codes = async (repository: string, wanted: string, mounted: string) => {
    await writeFile(tables.wanted, ROOT + wanted);
    await writeFile(tables.mounted, ROOT + mounted);
    const notes = await checkRepositoryPlace({ name: 'nas', settings: { repository, keyFile: '/key' } }, 'n1', tables);
    return notes.map(({ code }) => code);
  };
  const point = nas.replaceAll(' ', '\\040');
  return { directory, nas, codes, point, line: `nas:/export\t${point}/ nfs nofail 0 0\n` };
}

t.test('a NAS of the fstab must be mounted', async (t) => {
  const { directory, nas, codes, point, line } = await setUp(t);
  for (const path of [nas, join(nas, 'n3x/new'), join(directory, 'link/n3x')]) {
    await t.rejects(codes(path, line, ''), { code: 'N3X_REFUSED', message: /my nas is not mounted on host n1/ });
    t.strictSame(await codes(path, line, line), []);
    t.strictSame(await codes(path, line, `systemd-1 ${point} autofs rw 0 0\n`), []);
  }
});

t.test('a path on the root file system gets a note', async (t) => {
  const { nas, codes, line } = await setUp(t);
  t.strictSame(await codes(join(nas, 'n3x'), `#${line}`, ''), ['TargetOnOwnDisk']);
  t.strictSame(await codes(`${nas}2/n3x`, line, ''), ['TargetOnOwnDisk']);
  t.strictSame(await codes('sftp:nas:/backups', line, ''), []);
});

t.test('a path in memory, or where a mount is missing, is a harm', async (t) => {
  const { nas, codes, point } = await setUp(t);
  const memory = `none ${point} tmpfs rw 0 0\n`;
  t.strictSame(await codes(join(nas, 'n3x'), '', memory), ['TargetMisplaced']);
  t.strictSame(await codes(join(nas, 'disk/n3x'), '', `${memory}/dev/sdb1 ${point}/disk xfs rw 0 0\n`), []);
  t.strictSame(await codes(join(nas, 'n3x'), '', 'none / tmpfs rw 0 0\n'), ['TargetMisplaced'], 'impermanence');
  t.strictSame(await codes('/mnt/nas/n3x', '', ''), ['TargetMisplaced']);
  t.strictSame(await codes('/mnt/nas/n3x', '', 'nas:/export /mnt/nas nfs rw 0 0\n'), []);
});
