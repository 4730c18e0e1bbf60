/** A real Debian guest with a database goes through the daily work. After each step the test asks the guest. */
import { spawn } from 'node:child_process';
import { copyFile, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { VmView } from '@n3x/core/api/schemas';
import t from 'tap';
import { loopDisk } from '../compliance/pools/loop-disk.ts';
import { debianImage } from '../debian/image.ts';
import { until } from '../e2e/until.ts';
import { Lab } from './lab.ts';
import { startRouter, withBridge } from './networks/home-lab.ts';
import { nicsIn } from './networks/nics.ts';

const timeoutMs = 900_000;
const CLOCK_LIMIT_MS = 200;
const FACTS = {
  name: 'hostname',
  loopbackNames: "awk '/^127.0.1.1/ { print $2 }' /etc/hosts",
  machineId: 'cat /etc/machine-id',
  hostKey: 'cat /etc/ssh/ssh_host_ed25519_key.pub',
  address: "ip -4 -brief address show eth0 | awk '{ print $3 }'",
  bootId: 'cat /proc/sys/kernel/random/boot_id',
  userDataRuns: 'wc -l </runs',
  rows: "psql -U postgres -Atc 'select step from steps order by id'",
  note: 'cat /data/note 2>/dev/null',
};
type Facts = Partial<Record<keyof typeof FACTS, string>>;

t.setTimeout(4 * timeoutMs);
const image = await debianImage();
const disk = await loopDisk('xfs', 131_072);
const directory = join(disk.path, 'lab');
await mkdir(directory);
const lab = await Lab.start({ hosts: 2, directory, files: { n1: await withBridge(1), n2: await withBridge(2) } });
t.teardown(() => lab.destroy().finally(() => disk.remove()));
startRouter(lab);
await lab.form();
const n1 = lab.host('n1');
const n3xctl = (line: string) => ['n3xctl', '--timeout', '15m', ...line.split(' ')] as const;
const ctl = (line: string) => n1.must(n3xctl(line), { timeoutMs });
const vmOf = (name: string) => n1.ask<VmView>(`/v1/vms/${name}`);
const ssh = (vm: string, script: string, key = 'second') =>
  [...n3xctl(`vm ssh ${vm} -i /srv/${key} --`), script] as const;
const inside = (vm: string, script: string, key?: string) => n1.must(ssh(vm, `set -e; ${script}`, key), { timeoutMs });

/** Waits for the end of the boot, commits a row for `step`, and returns what the guest knows. */
async function ask(vm: string, step: string, key?: string): Promise<Facts> {
  const insert = `create table if not exists steps (id serial, step text); insert into steps (step) values ('${step}')`;
  const script = [
    'systemctl --quiet is-system-running --wait || { systemctl --failed >&2; false; }',
    `psql -U postgres -qc "${insert}"`,
    ...Object.entries(FACTS).map(([name, command]) => `echo ${name}: $(${command})`),
  ];
  const printed = await inside(vm, script.join('\n'), key);
  return Object.fromEntries([...printed.matchAll(/^(\w+): ?(.*)$/gm)].map(([, name, value]) => [name, value]));
}

/** The range in which the guest's clock is ahead of the host's. Each answer narrows it, so a slow one does no harm. */
async function clockOffsetMs(vm: string): Promise<{ least: number; most: number }> {
  const [program, ...args] = await n1.enter(ssh(vm, 'for turn in {1..100}; do echo $EPOCHREALTIME; read; done'));
  const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'], timeout: timeoutMs });
  const range = { least: Number.NEGATIVE_INFINITY, most: Number.POSITIVE_INFINITY };
  let askedMs = 0;
  for await (const seconds of createInterface(child.stdout)) {
    const guestMs = Math.floor(Number(seconds) * 1000);
    range.least = Math.max(range.least, guestMs - Date.now());
    range.most = Math.min(range.most, guestMs - askedMs);
    askedMs = Date.now();
    child.stdin.write('\n');
  }
  return range;
}

for (const host of lab.hosts) {
  // Some kernels have br_netfilter built in.
  await host.run(['sysctl', '-w', 'net.bridge.bridge-nf-call-iptables=0']);
  await until(`${host.name} has its bridge`, timeoutMs, async () =>
    /Bridges: +br0/.test(await ctl(`host show ${host.name}`)),
  );
}
await n1.write({ 'srv/init.yaml': '#cloud-config\nruncmd: ["echo ran >>/runs"]\n' });
await copyFile(image, join(directory, 'n1/srv/debian.raw'));
for (const key of ['first', 'second'])
  await n1.must(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-C', key, '-f', `/srv/${key}`]);
await ctl('network create home --bridge br0 --dhcp external --wait');
let db: Facts = {};

await t.test('it goes from an image to a login, and vm show has what the guest says', async (t) => {
  const seed = '--user-data /srv/init.yaml --ssh-key /srv/first.pub';
  await ctl(
    `vm create db --image /srv/debian.raw --disk 2G --memory 512M --net home --host n2 ${seed} --ready agent --ready-timeout 15m --wait`,
  );
  db = await ask('db', 'boot', 'first');
  t.has(db, { name: 'db', loopbackNames: 'db', userDataRuns: '1', rows: 'boot' });
  const shown = await until('the agent answers', timeoutMs, async () => {
    const text = await ctl('vm show db -o wide');
    return text.includes('Keys of root') && text;
  });
  t.match(shown, /Guest system: +Debian GNU\/Linux 13/);
  t.match(shown, `${db.address} on eth0`);
  t.match(shown, /Guest disks: +\/ \S+ free of (1\.[89]|2)/, 'its root has grown');
  t.match(shown, /Guest memory: +\d.* free of 4\d\d/);
  t.match(shown, /Keys of root: +first$/m);
  t.same(await lab.host('n2').unit('microvm@db.service', ['TimeoutStopUSec']), { TimeoutStopUSec: '8min' });
});

await t.test('it gets another key while it runs', async (t) => {
  await ctl('vm update db --ssh-key /srv/second.pub --host any --wait');
  t.match(await n1.run(ssh('db', 'true', 'first'), { timeoutMs }), { code: 255, stderr: /Permission denied/ });
  t.same(await ask('db', 'key'), { ...db, rows: 'boot key' });
});

await t.test('after twenty snapshots and a live migration, it has its data and the time of its host', async (t) => {
  for (let count = 0; count < 20; count += 1) await ctl(`vm snapshot db round-${count}`);
  await ctl('vm migrate db --live --to n1 --wait');
  t.equal((await vmOf('db')).hostName, 'n1');
  t.same(await ask('db', 'move'), { ...db, rows: 'boot key move' });
  // n3x sets the clock in the background. The guest has no time service that could.
  const isSet = until('its clock is set', 60_000, async () => {
    const { least, most } = await clockOffsetMs('db');
    t.comment(`its clock is ${least} to ${most} ms ahead`);
    return Math.max(Math.abs(least), Math.abs(most)) < CLOCK_LIMIT_MS;
  });
  await t.resolves(isSet);
});

await t.test('it mounts a new disk with the command that n3xctl prints', async (t) => {
  const { stderr } = await n1.run(n3xctl('volume create db data:32M:/data --yes'), { timeoutMs });
  const [, mount = 'exit 1'] = /run in the guest: (.*)/.exec(stderr) ?? [];
  await inside('db', `until ${mount}; do sleep 1; done; echo noted >/data/note; sync`);
  db = { ...db, note: 'noted' };
  t.same(await ask('db', 'disk'), { ...db, rows: 'boot key move disk' });
});

await t.test('it is backed up, cloned, and restored beside itself', async (t) => {
  await n1.must(['sh', '-c', 'umask 077; echo password >/srv/vault']);
  await ctl('backup target create vault /var/lib/vault --key-file /srv/vault');
  await ctl('backup create db');
  t.same(await ask('db', 'backup'), { ...db, rows: 'boot key move disk backup' });
  await ctl('vm clone db twin --no-wait');
  // One boot shows both the restore and the rename.
  const restore = await n1.run(n3xctl('backup restore db --as old --to n1 --no-start'), { timeoutMs });
  t.match(restore, { code: 0, stderr: /gets a new MAC.*keeps the machine id/s });
  await ctl('vm rename old shop --wait');
  await ctl('vm start shop');
});

await t.test('the clone is another machine with the same data', async (t) => {
  const twin = await ask('twin', 'clone');
  t.has(twin, { name: 'twin', loopbackNames: 'twin', userDataRuns: '2', note: 'noted' });
  t.equal(twin.rows, 'boot key move disk backup clone');
  for (const fact of ['machineId', 'hostKey', 'address'] as const) t.not(twin[fact], db[fact], fact);
});

await t.test('a VM from an image of it is another machine, with the files of its first disk', async (t) => {
  await inside('db', 'echo template >/etc/made-in');
  const made = await n1.run(n3xctl('image create base --from-vm db'), { timeoutMs });
  t.match(made, { code: 0, stdout: /^image base: ready/, stderr: /it lacks the volume data/ });
  t.match(await ctl('image show base'), /Taken: +while the guest had frozen/);
  await ctl(
    'vm create app --image base --memory 512M --forward 22 --ssh-key /srv/first.pub --ready tcp:22 --ready-timeout 15m --wait',
  );
  const app = await ask('app', 'image', 'first');
  t.has(app, { name: 'app', loopbackNames: 'app', userDataRuns: '1', note: '' });
  t.equal(app.rows, 'boot key move disk backup image');
  t.equal(await inside('app', 'cat /etc/made-in', 'first'), 'template\n');
  for (const fact of ['machineId', 'hostKey', 'address'] as const) t.not(app[fact], db[fact], fact);
  t.match(await n1.run(ssh('app', 'true'), { timeoutMs }), { code: 255, stderr: /Permission denied/ });
  t.match(
    await inside('app', 'cat /var/lib/cloud/instances/*/user-data.txt', 'first'),
    'echo ran',
    'as the guide warns',
  );
});

await t.test('that VM goes from user networking to two networks, and then migrates live', async (t) => {
  const inApp = (script: string) => inside('app', script, 'first');
  await ctl('network create backend --ipv4 10.7.0.0/24 --vxlan auto --wait');
  await inApp('echo kept >note; sync');
  t.match(await ctl('vm show app'), /Live migration: +no, because .*--remove-net user --add-net/);

  await ctl('vm update app --net backend --net home --wait');
  const nics = nicsIn(await inApp('ip address'));
  t.match(nics.join(), / 10\.7\.0\.\d+,\S+ 10\.77\.0\.1\d\d$/);
  const boot = await inApp('cat note /proc/sys/kernel/random/boot_id');
  t.match(boot, /^kept\n/);

  t.match(await ctl('vm migrate app --live --wait'), /moved live/);
  t.equal(await inApp('cat note /proc/sys/kernel/random/boot_id'), boot);
  t.same(nicsIn(await inApp('ip address')), nics);
  await ctl('vm delete app --yes');
});

await t.test('the restored VM is the same machine, with its new name and another address', async (t) => {
  const shop = await ask('shop', 'restore');
  t.has(shop, { name: 'shop', loopbackNames: 'shop', userDataRuns: '1', note: 'noted' });
  t.has(shop, { machineId: db.machineId, hostKey: db.hostKey, rows: 'boot key move disk restore' });
  t.not(shop.address, db.address);
  t.match(await n1.run(ssh('shop', 'true', 'first'), { timeoutMs }), { code: 255, stderr: /Permission denied/ });
});

await t.test('the original has noticed neither, and shuts down when asked', async (t) => {
  t.same(await ask('db', 'end'), { ...db, rows: 'boot key move disk backup end' });
  await ctl('vm stop db --wait');
  t.equal((await vmOf('db')).status.killed, undefined);
  t.same(lab.watch.violations, []);
});
