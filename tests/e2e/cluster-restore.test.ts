/**
 * The drill by the manual: three hosts are lost whole, and one spare machine gets everything back from one target and one
 * key. The guests are asked for their data and their secret. Then new hosts take over from the spare. It has its own network namespace, for a tap.
 */
import { copyFile, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { JobView } from '@n3x/core/api/vm-backup-routes';
import t, { type Test } from 'tap';
import { consoleOf, ctl, inGuest, items, keyFile, ok, SLOW_MS } from './backup-tools.ts';
import { Cluster, type Host, outputOf, run, until } from './cluster.ts';
import { tinyImage } from './tiny-image.ts';

const INSIDE = '--in-its-own-network';
const MANUAL = await readFile(new URL('../../docs/guides/lost-cluster.md', import.meta.url), 'utf8');
const READY = '--no-ssh --ready-timeout 400s --failover off';
const SMALL = `--memory 128M --volume data:16M:/data ${READY}`;
const GUESTS = ['own', 'db', 'shop.kv-0', 'shop.kv-1'];
const ROOM = '[overcommit]\nvcpu = 8';
const KINDS = ['network', 'project', 'user', 'secret', 'backup schedule'];

/** The manual's first command that begins with these words, for a repository and a key of the test. */
function fromManual(words: string, repository: string, key: string): string {
  const line = new RegExp(`^n3xctl (${words} .*)$`, 'm').exec(MANUAL)?.[1] ?? '';
  return line.replace('sftp:nas:/backups', repository).replace('/etc/n3x/backup-key', key);
}

function namesOn(host: Host): Promise<unknown[][]> {
  return Promise.all(KINDS.map(async (kind) => (await items(host, `${kind} list`)).map(({ name }) => name)));
}

/** The VM with the secret runs on a server. An agent, which cannot read the secret, stores the last state. */
async function fill(lost: Cluster, target: string): Promise<void> {
  await lost.form();
  await lost.addAgents(1);
  await lost.takesVms();
  const n1 = lost.host(0);
  const { disk } = await tinyImage(join(lost.directory, 'images'));
  await writeFile(join(lost.directory, 'pw'), 'sesame');
  for (const line of [
    `secret create pw --file ${lost.directory}/pw`,
    target,
    'project create shop',
    'user create dev',
    'grant dev viewer --project shop',
    'network create lan --ipv4 10.77.0.0/24',
    'backup schedule create nightly --select tier=none --at 02:30 --keep 7d',
    `vm create own --image ${disk} --disk 256M --memory 256M --host n3 --ready console:n3x-guest-ready ${READY}`,
    `vm create db --volume films:16M:/films ${SMALL} --host n2 --secret pw --net tap,network=lan,address=10.77.0.9`,
    `vm create shop.kv --replicas 2 ${SMALL} --label app=kv --apart app=kv --wait`,
    `vm create off ${SMALL} --wait`,
    'vm protect db',
    'vm annotate off notes=old',
  ]) {
    await ok(n1, line);
  }
  await inGuest(n1, 'off', 'echo asleep >/data/word; sync');
  await inGuest(n1, 'db', 'echo film >/films/word; sync');
  for (const line of [
    'vm stop off --wait',
    'backup create off',
    'backup restore off --as deleted --no-start',
    'backup create deleted',
    'vm delete deleted --yes --wait',
    'backup create db',
    'volume set db/films --no-backup',
    'image create base --from-vm own',
  ]) {
    await ok(n1, line);
  }
  for (const vm of GUESTS.toReversed()) {
    await inGuest(n1, vm, `echo number ${GUESTS.indexOf(vm)} >/data/word; sync`);
    await ok(n1, `backup create ${vm}`);
  }
}

/** The days after the restore. `key` is where the target expects its key, and the spare has only `copy` so far. */
async function replaceSpare(t: Test, fresh: Cluster, key: string, copy: string): Promise<void> {
  const spare = fresh.host(0);
  const doctor = async (host: Host) => (await ctl(host, 'doctor')).stdout;
  const hosts = [await fresh.add('new1', ROOM), await fresh.add('new2', ROOM)];
  for (const host of hosts) {
    await host.start();
    await ok(host, `cluster join ${await spare.token()}`);
  }
  await fresh.takesVms();
  const desk = fresh.host(1);
  t.match(await doctor(spare), /offsite works here only with the files that were given/);
  t.match(await doctor(desk), `cannot use backup target offsite: the key file ${key} does not exist on host new1`);
  await rename(copy, key);
  for (const host of [spare, desk]) t.notMatch(await doctor(host), /key file/);

  for (const vm of ['db', 'shop.kv']) await ok(desk, `vm stop ${vm} --wait`);
  t.match(await ok(desk, 'host drain spare'), /drained \(5 VMs moved\)/);
  await ok(desk, 'cluster leave spare');
  await spare.kill('SIGKILL');
  await rm(spare.stateDirectory, { recursive: true });
  await ok(desk, 'vm start off');
  t.equal(await inGuest(desk, 'off', 'cat /data/word'), 'asleep');

  const sinceMs = Date.now();
  const at = new Date(sinceMs + 5_000).toISOString().slice(11, 19);
  await ok(desk, 'vm update off --label tier=none --yes');
  await ok(desk, `backup schedule set nightly --time-zone UTC --at ${at}`);
  const job = await until('the nightly backup has ended', SLOW_MS, async () =>
    (await items<JobView>(desk, 'backup job list')).find((one) => one.schedule === 'nightly' && one.endedAtMs),
  );
  t.match(job, { state: 'done', vm: 'off', host: /^new\d$/ });
}

async function drill(t: Test): Promise<void> {
  await outputOf('ip link', run('ip', ['link', 'set', 'lo', 'up']));
  const lost = await Cluster.create(2, 'linux');
  const fresh = await Cluster.create(0, 'linux');
  t.teardown(() => Promise.all([lost.destroy(), fresh.destroy()]));
  const spare = await fresh.add('spare', ROOM);
  const key = await keyFile(fresh.directory);
  const first = join(fresh.directory, 'repository');
  await Promise.all([spare.start(), fill(lost, `${fromManual('backup target create', first, key)} --key-file ${key}`)]);
  const names = await namesOn(lost.host(0));
  const db = await lost.host(0).vm('db');

  const refuses = async (line: string, said: RegExp) => {
    const { code, stderr } = await ctl(spare, line);
    t.match(stderr, said);
    t.strictSame([code > 0, stderr.trim().split('\n').length], [true, 1], stderr);
  };
  await refuses(fromManual('cluster restore', first, key), /nothing was changed: host n\d .* still answers/);
  await lost.destroy();
  const moved = join(fresh.directory, 'moved');
  await rename(first, moved);
  const copy = join(fresh.directory, 'copy');
  await copyFile(key, copy);
  await rm(key);
  const restore = fromManual('cluster restore', moved, copy);
  await refuses(fromManual('cluster restore', first, copy), /finds no repository/);
  await refuses(fromManual('cluster restore', moved, await keyFile(fresh.directory, 'wrong')), /does not open/);
  await refuses(`${restore} --cluster other`, /has no cluster other: choose from [0-9a-f]{8} \(n3x on n3, /);
  t.match(await ok(spare, `${restore} --dry-run`), /would get its state of .* \(VMs: 5, secrets: 1\)/);
  t.match((await ctl(spare, 'vm list')).stderr, /belongs to no cluster/);

  const begun = await ctl(spare, `${restore} --no-wait`);
  t.comment(begun.stderr + begun.stdout);
  t.match(begun, { code: 0, stderr: /vm update db --host n2/ });
  for (const told of [/db\/films are excluded from backups/, /templates base come back/, `The others need ${key}`])
    t.match(begun.stderr, told);
  await spare.kill('SIGKILL');
  await spare.start();
  const ended = await ctl(spare, restore);
  t.comment(ended.stderr + ended.stdout);
  t.equal(ended.code, 0);
  // No wait for a guest that cannot come.
  if (!t.passing()) return;

  for (const [at, vm] of GUESTS.entries()) t.equal(await inGuest(spare, vm, 'cat /data/word'), `number ${at}`, vm);
  t.equal(await inGuest(spare, 'db', 'cat /run/n3x/secrets/pw'), 'sesame');
  t.match(await consoleOf(spare, 'own'), /boot 2 of this disk/);
  t.equal(await inGuest(spare, 'db', 'grep -c /films /proc/mounts; cat /films/word'), '1', 'mounted, and empty');
  await ok(spare, `vm create next --image base --memory 256M --ready console:n3x-guest-ready ${READY} --wait`);
  t.match(await consoleOf(spare, 'next'), /boot 2 of this disk/, 'the template is back');
  await ok(spare, 'vm delete next --yes --wait');
  const back = await spare.vm('db');
  t.strictSame([back.uid, back.allocation, back.protected], [db.uid, db.allocation, true]);
  t.equal((await spare.vm('shop.kv-1')).memberOf?.set, 'shop.kv');
  t.match(await spare.vm('off'), { power: 'stopped', annotations: { notes: 'old' } });
  t.strictSame(await namesOn(spare), names);
  await until('nothing is left to do', SLOW_MS, async () =>
    /\n5 VMs: 5 already there\n$/.test(await ok(spare, restore)),
  );
  t.match(await ok(spare, 'cluster status'), /are paused.*cluster set paused=off/);
  await ok(spare, 'cluster set paused=off');
  t.notMatch(await ok(spare, 'cluster status'), /are paused/);
  t.match(await ok(spare, 'backup create db'), /is in offsite; read [^;]*\n$/, 'backups go on');
  await replaceSpare(t, fresh, key, copy);
}

if (process.argv.includes(INSIDE)) {
  await t.test('the drill', { timeout: 1_500_000 }, drill);
} else {
  const again = [process.execPath, fileURLToPath(import.meta.url), INSIDE];
  await t.spawn('unshare', ['--net', ...again], { timeout: 1_500_000 }, 'in a separate network');
}
