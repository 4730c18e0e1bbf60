/** The long trials of backups. They need root, mkfs.xfs and rclone. The `restic` in PATH is the one on trial. */
import { randomBytes } from 'node:crypto';
import { mkdir, open, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { consoleOf, ctl, flipByte, GUEST_FLAGS, items, keyFile, ok, packsOf, SLOW_MS } from '../e2e/backup-tools.ts';
import { Cluster, outputOf, run, until } from '../e2e/cluster.ts';
import { SECRET, startServer } from '../e2e/restic/servers.ts';

function must(program: string, args: readonly string[], env: Record<string, string> = {}): Promise<string> {
  return outputOf(`${program} ${args.join(' ')}`, run(program, args, { env, timeoutMs: SLOW_MS }));
}

const cluster = await Cluster.create(0, 'linux');
const { directory } = cluster;
const pool = join(directory, 'xfs');
const repository = join(directory, 'repository');
t.teardown(async () => {
  await run('umount', ['--lazy', pool]);
  await cluster.destroy();
});
const first = await cluster.add('n1');
const second = await cluster.add('n2', `[[pools]]\nname = "fast"\npath = "${pool}"\n`);
const third = await cluster.add('n3');
const key = await keyFile(directory);
const restic = (...args: string[]) =>
  must('restic', ['--no-cache', ...args], { RESTIC_REPOSITORY: repository, RESTIC_PASSWORD_FILE: key });
const jobs = () => items<{ type: string; state: string; starts: number; message?: string }>(first, 'backup jobs');
const quiet = () =>
  until('no job is left', SLOW_MS, async () =>
    (await jobs()).every(({ state }) => state === 'done' || state === 'failed'),
  );
const backupsOf = (vm: string) =>
  items<{ id: string; schedule: string | null }>(first, `backup list ${vm} --target vault`);
const clock = (inMs: number): string => new Date(Date.now() + inMs).toISOString().slice(11, 19);

async function imageOf(volume: string): Promise<string> {
  const { uid } = await first.json<{ uid: string }>(['volume', 'show', volume]);
  return join(pool, uid, 'volume.img');
}

/** Writes random bytes into the volume that the guest does not mount. */
async function scribble(offset: number, bytes: number): Promise<void> {
  await using file = await open(await imageOf('db.raw'), 'r+');
  await file.write(randomBytes(bytes), 0, bytes, offset);
  await file.sync();
}

t.before(async () => {
  await mkdir(pool);
  await must('truncate', ['-s', '8G', `${pool}.img`]);
  await must('mkfs.xfs', ['-q', `${pool}.img`]);
  await must('mount', ['-o', 'loop', `${pool}.img`, pool]);
  await cluster.form();
  const volumes = '--volume name=data,size=64M,mount=/data,pool=fast --volume name=raw,size=96M,pool=fast';
  await ok(first, `vm create db ${GUEST_FLAGS} --label tier=prod ${volumes}`);
  await ok(first, `backup target create vault ${repository} --key-file ${key}`);
  await consoleOf(first, 'db');
  await scribble(32 * 1_048_576, 20 * 1_048_576);
  await ok(first, 'backup create db');
});

t.test('a running VM is backed up, and the second backup reads only the changes', async (t) => {
  t.match((await jobs())[0]?.message, /read 2\d\.\d MiB/);
  await scribble(50 * 1_048_576, 4096);
  const again = await ok(first, 'backup create db');
  t.comment(again);
  t.match(again, /read \d\.\d MiB, stored (?:\d+ KiB|\d\.\d MiB)/);
  await ok(third, 'backup restore db --as copy --no-start');
  await must('cmp', [await imageOf('db.raw'), await imageOf('copy.raw')]);
  t.match(await ok(first, 'vm list -o wide'), /BACKUP/);
  t.match(await ok(first, 'backup verify db'), /the repository is intact/);
  await ok(first, 'vm delete copy --wait');
});

t.test('export and import pass through other hosts', async (t) => {
  const file = join(directory, 'db.tar');
  t.comment(await ok(first, `vm export db ${file}`));
  t.match(await ctl(first, `vm import ${file} --as moved --to n3 --strict`), {
    code: 7,
    stderr: /n3 has no pool fast/,
  });
  await ok(third, `vm import ${file} --as moved --no-start`);
  await must('cmp', [await imageOf('db.raw'), await imageOf('moved.raw')]);
  await ok(first, 'vm delete moved --wait');
  const manual = /```\n(test -f[^`]+)```/.exec(
    await readFile(new URL('../../docs/guides/backups.md', import.meta.url), 'utf8'),
  );
  const script = manual?.[1]?.replace('20480M', '96M').replace('volumes/00', 'volumes/01');
  await must('sh', ['-ec', `cd "$0"; tar -xf db.tar; ${script}`, directory]);
  await must('cmp', [await imageOf('db.raw'), join(directory, 'data.img')]);
  await flipByte(file);
  t.match(await ctl(first, `vm import ${file} --as bad`), { code: 1, stderr: /volume raw has wrong data/ });
  await until(
    'nothing is left',
    SLOW_MS,
    async () => (await readdir(pool)).filter((name) => /^\.?v\d/.test(name)).length === 2,
  );
});

t.test('a test boots the newest backup, and cleans up', async (t) => {
  t.match(await ok(first, 'backup test db'), /booted without a network, and was ready/);
  await until('only db is left', SLOW_MS, async () => (await items(first, 'vm list')).length === 1);
});

t.test('a backup goes on after kill -9, and the stale lock does not stop the retention', async (t) => {
  await ok(first, 'backup create db --full --no-wait');
  await until('restic has its lock', SLOW_MS, async () =>
    (await readdir(join(repository, 'locks'))).some((name) => name.length === 64),
  );
  await second.kill('SIGKILL');
  await second.start();
  await quiet();
  t.match((await jobs()).slice(-2), [
    { type: 'backup', state: 'done', starts: 2 },
    { type: 'prune', state: 'done' },
  ]);
});

t.test('missed times run once, and retention keeps what is not its own', async (t) => {
  await restic('backup', key);
  const before = (await backupsOf('db')).length;
  const scheduled = async () => (await backupsOf('db')).filter(({ schedule }) => schedule === 'often');
  await second.kill('SIGKILL');
  await cluster.leader();
  const dueMs = Date.now() + 18_000;
  await ok(
    first,
    `backup schedule create often --select tier=prod --at ${clock(15_000)},${clock(17_000)} --keep 1 --time-zone UTC`,
  );
  await until('both times have passed', SLOW_MS, async () => Date.now() > dueMs);
  const known = (await jobs()).length;
  await second.start();
  await until('it has run', SLOW_MS, async () => (await jobs()).length >= known + 2);
  await quiet();
  t.same(
    (await jobs()).slice(known).map(({ type, state }) => `${type} ${state}`),
    ['backup done', 'prune done'],
  );
  const [old] = await scheduled();
  await ok(first, `backup schedule set often --at ${clock(15_000)}`);
  await until('it has run again', SLOW_MS, async () => (await jobs()).length >= known + 4);
  await quiet();
  t.same(
    (await scheduled()).map(({ id }) => id === old?.id),
    [false],
  );
  const snapshots: { tags?: string[] }[] = JSON.parse(await restic('snapshots', '--json'));
  t.equal(snapshots.filter(({ tags }) => !tags?.includes('n3x-state')).length, before + 2);
  t.same(await readdir(join(repository, 'locks')), []);
});

t.test('a repository that has lost data says so, and the next backup is whole', async (t) => {
  const [pack = ''] = await packsOf(repository);
  await flipByte(pack);
  t.match(await ctl(first, 'backup verify --target vault'), { code: 1, stderr: /is damaged/ });
  const failed = await ctl(first, 'backup restore db --as bad');
  t.comment(failed.stderr);
  t.match(failed, { code: 1, stderr: /cannot be read|is damaged/ });
  await rm(pack);
  await restic('rebuild-index');
  await ok(first, 'backup create db');
  await ok(first, 'backup restore db --as healed --no-start');
  await must('cmp', [await imageOf('db.raw'), await imageOf('healed.raw')]);
  await ok(first, 'vm delete healed --wait');
});

t.test('a server that has gone fails the backup, and nothing shows its password', async (t) => {
  await ok(first, 'vm create small --memory 128M --failover stay --volume name=data,size=16M,mount=/data');
  await consoleOf(first, 'small');
  await ok(first, 'vm stop small --wait');
  const server = await startServer(t, 'rest');
  const { repository: address, credentialsFile } = server.settingsFor('small');
  await ok(first, `backup target create rest ${address} --credentials-file ${credentialsFile} --key-file ${key}`);
  await ok(first, 'backup create small --target rest');
  await server.stop();
  t.match(await ctl(first, 'backup create small --target rest'), { code: 1, stderr: /cannot use backup target/ });
  t.match(await ok(first, 'vm show small'), /Backup failed: /);
  const logs = await Promise.all(cluster.hosts.map((host) => host.log()));
  t.notMatch(
    `${logs.join()}${await ok(first, 'events -o json')}${await ok(first, 'backup jobs -o json')}`,
    SECRET.slice(2),
  );
});
