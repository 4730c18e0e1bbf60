/** n3xctl reads every promised file system from a backup, with the real restic and libguestfs. */
import { readdir, readFile, readlink, rename, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { guarded } from '@n3x/agent/access/test-access';
import { scratch } from '@n3x/agent/base/test-scratch';
import { runCli } from '@n3x/cli/testing/run-cli';
import type { BackupFiles } from '@n3x/core/api/backup-content-routes';
import t from 'tap';
import { outputOf } from '../cluster.ts';
import { backUp, mixedDisk } from './disk.ts';

const cwd = await scratch(t);
const target = await backUp(await scratch(t), await mixedDisk());
const lab = await guarded(t);
t.teardown(() => lab.one.host.files.stop());
lab.must({ type: 'backupTargetAdd', ...target });

const ctl = (...args: string[]) => runCli(['backup', ...args, '--socket', lab.one.socket, '--timeout', '15m'], { cwd });
const ok = (...args: string[]) => outputOf(args.join(' '), ctl(...args));
const list = async (path: string): Promise<BackupFiles> => JSON.parse(await ok('files', 'db', path, '-o', 'json'));

await t.test('a target that is away', async (t) => {
  const { repository } = target.settings;
  await rename(repository, `${repository}-away`);
  t.match((await ctl('get', 'db', '/etc/file')).stderr, /^.*finds no repository.*\n$/);
  await rename(`${repository}-away`, repository);
});

await t.test('the tree is as in the guest, after a power cut', async (t) => {
  t.same((await list('/')).filesystems, [
    { name: 'data:1', type: 'ext4', places: ['/'] },
    { name: 'data:3', type: 'btrfs', places: ['/users'] },
    { name: 'data:4', type: 'ntfs', places: [] },
    { name: 'data:5', type: 'crypto_LUKS', places: [] },
    { name: 'data:6', type: 'ext4', places: ['/broken'] },
    { name: 'my-vg/srv', type: 'xfs', places: ['/srv'] },
  ]);
  t.match((await list('/etc')).notes, [/does not know where the guest mounts data:4, data:5/]);
  t.equal(await ok('get', 'db', '/etc/file', '-'), 'on ext4');
  t.equal(await ok('get', 'db', '/users/file', '-'), 'on btrfs');
  t.equal(await ok('get', 'db', '/odd/link', '-'), 'on XFS');
});

await t.test('wrong input gets one line, and leaves nothing', async (t) => {
  for (const [words, line] of [
    ['/etc/nope', /has no \/etc\/nope: list the directory/],
    ['etc', /give an absolute path/],
    [`/${'\x01'.repeat(3000)}`, /has no \//],
    ['/etc/dead', /is a link to \/nowhere/],
    ['/etc/www/index', /data:5 is encrypted/],
    ['/shared', /mounts nas:\/x there/],
    ['/odd/pipe', /has no content/],
    ['/e\ntc', /has a line break: get a directory above it/],
    ['/broken/file', /the ext4 on data:6 is damaged/],
    ['/secret/file', /mounts \/dev\/mapper\/opened there.* data:5 is encrypted/],
    ['/file --filesystem data:9', /choose from data:1, data:3/],
    ['/file --filesystem data:5', /data:5 is encrypted/],
  ] as const) {
    const { code, stderr } = await ctl('get', 'db', ...words.split(' '), 'copy');
    t.match(stderr, line);
    t.same([code > 0, stderr.split('\n').length, await readdir(cwd)], [true, 2, []]);
  }
});

await t.test('one file system alone', async (t) => {
  await ok('get', 'db', '/file', '--filesystem', 'data:4');
  t.equal(await readFile(join(cwd, 'file'), 'utf8'), 'on NTFS');
  t.equal((await stat(join(cwd, 'file'))).mode & 0o777, 0o600);
  t.equal(await ok('get', 'db', '/@home/file', '-', '--filesystem', 'data:3'), 'on btrfs');
});

await t.test('any name stays a name, and a long list is whole', async (t) => {
  const quotes = `a "b" 'c' | d\\`;
  t.same(
    (await list('/odd')).files.map(({ name, type, bytes, target }) => [name, type, target ?? bytes]),
    [
      [quotes, 'file', 6],
      ['empty', 'file', 0],
      ['grün <b>', 'file', 4],
      ['latin\ufffd', 'file', 6],
      ['line\n!exit', 'file', 7],
      ['link', 'link', '/srv/file'],
      ['pipe', 'special', 0],
    ],
  );
  t.equal(await ok('get', 'db', `/odd/${quotes}`, '-'), 'quotes');
  t.equal(await ok('get', 'db', '/odd/line\n!exit', '-'), 'newline');
  t.equal(await ok('get', 'db', '/dev/sdk/file', '-'), 'no device');
  t.equal(await ok('get', 'db', '/odd/empty', '-'), '');
  t.equal(new Set((await list('/many')).files.map(({ name }) => name)).size, 1001);
});

await t.test('a directory includes its mounts, and names what it lacks', async (t) => {
  t.match(await ctl('get', 'db', '/', 'all'), { code: 0, stderr: /\/broken is left out.*\n.*\/secret is left out/ });
  t.equal(await readFile(join(cwd, 'all/srv/file'), 'utf8'), 'on XFS');
  t.equal(await readFile(Buffer.from(`${cwd}/all/odd/latin\xfc`, 'latin1'), 'utf8'), 'latin1');
  t.equal(await readlink(join(cwd, 'all/odd/link')), '/srv/file');
  t.equal((await stat(join(cwd, 'all/etc/file'))).mode & 0o777, 0o640);
});
