/** What an update cannot change is refused with commands. This runs exactly those, and looks for the data afterwards. */
import { randomBytes } from 'node:crypto';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import { bootOf } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { ctl, items, keyFile, ok, SLOW_MS } from './backup-tools.ts';
import { Cluster } from './cluster.ts';
import { HostNetwork } from './lan.ts';

const MIB = 1_048_576;
const DISKS = { first: randomBytes(MIB), second: randomBytes(MIB) };
/** The disks hold no system, so these guests get no further than their firmware. */
const SMALL = '--firmware bios --memory 64M --no-ssh --stop-timeout 1s';
const FIRST = `--image first --volume root:4M ${SMALL}`;

t.setTimeout(3 * SLOW_MS);
const cluster = await Cluster.create(1);
t.teardown(() => cluster.destroy());
const host = cluster.host(0);
// A VXLAN's bridge and firewall rules must not stay on this machine.
host.prefix = (await HostNetwork.create(t)).prefix;
const POOLS = { default: join(host.directory, 'slow'), fast: join(host.directory, 'fast') };
for (const path of Object.values(POOLS)) await mkdir(path);
const pools = Object.entries(POOLS).map(
  ([name, path]) => `[[pools]]\nname = "${name}"\npath = "${path}"\nreserve = "16M"`,
);
await host.configure(pools.join('\n'));
await cluster.form();
await cluster.takesVms();
for (const [name, data] of Object.entries(DISKS)) {
  await writeFile(join(host.directory, name), data);
  await ok(host, `image create ${name} ${join(host.directory, name)} --raw`);
}

/** Runs the commands in a text, with values for its placeholders. Returns how many there were. */
async function run(text: string, values: Readonly<Record<string, string>> = {}): Promise<number> {
  const lines = [...text.matchAll(/`n3xctl ([^`]+)`/g)].map(([, line = '']) => line);
  for (const line of lines) {
    const filled = line.replaceAll(/\b[A-Z]+\b|\.\.\./g, (word) => values[word] ?? word);
    await ok(host, filled);
  }
  return lines.length;
}

/** Follows the advice in the refusal of a command. */
async function follow(refused: string, values?: Readonly<Record<string, string>>): Promise<void> {
  const { code, stderr } = await ctl(host, refused);
  if (code === 0 || (await run(stderr, values)) === 0) throw new Error(`${refused} gave no advice: ${stderr}`);
}

const volumes = () => items<VolumeView>(host, 'volume list');
const volumeOf = async (vm: string, name: string) =>
  (await volumes()).find((one) => one.vm === vm && one.name === name);

/** The image that a volume begins with. */
async function contentOf(volume: VolumeView | undefined): Promise<string | undefined> {
  const data = await readFile(
    join(volume?.pool === 'fast' ? POOLS.fast : POOLS.default, volume?.uid ?? '', 'volume.img'),
  );
  return Object.entries(DISKS).find(([, disk]) => disk.equals(data.subarray(0, MIB)))?.[0];
}

await t.test('a VM gets another image, firmware and pool, and loses a volume', async (t) => {
  await ok(host, `vm create web ${FIRST} --volume data:4M --wait`);
  const { uid, allocation } = await host.vm('web');
  const old = await volumeOf('web', 'root');
  await follow('vm update web --image second');
  await ok(host, 'vm start web --wait');
  t.same([await contentOf(await volumeOf('web', 'root')), await contentOf(old)], ['second', 'first']);
  t.has(await host.vm('web'), { uid, allocation: { macs: allocation.macs } });
  t.match(await ok(host, 'vm update web --image second'), 'unchanged');

  const data = await volumeOf('web', 'data');
  await follow('vm update web --volume none');
  t.has(
    (await volumes()).find((one) => one.uid === data?.uid),
    { state: 'kept' },
  );

  await follow('vm update web --firmware uefi');
  await ok(host, 'vm update web --firmware uefi');
  t.equal(bootOf((await host.vm('web')).spec.source)?.firmware, 'uefi');

  await follow('vm update web --volume name=root,size=4M,pool=fast');
  const moved = await volumeOf('web', 'root');
  t.same([moved?.pool, await contentOf(moved)], ['fast', 'second']);
  await ok(host, 'vm update web --volume name=root,size=4M,pool=fast');
  await ok(host, 'vm delete web --yes --wait');
});

await t.test('an update uploads no disk that it would refuse', async (t) => {
  await ok(host, `vm create late ${FIRST} --no-start`);
  await writeFile(join(host.directory, 'third.raw'), DISKS.first);
  t.match((await ctl(host, `vm update late --image ${join(host.directory, 'third.raw')}`)).stderr, 'sends no new disk');
  t.notMatch(await ok(host, 'image list'), 'third');
});

await t.test('a disk grows before the first start, and gets a smaller successor', async (t) => {
  await follow('vm update late --volume root:8M');
  await ok(host, 'vm update late --volume root:8M');
  await follow('vm update late --volume root:2M');
  t.same([(await volumeOf('late', 'root'))?.sizeMib, (await volumeOf('late', 'root-new'))?.sizeMib], [8, 2]);
  await ok(host, 'vm delete late --yes --wait');
});

await t.test('a guest that Nix builds gets another file system, and gives a disk to an image-based VM', async (t) => {
  await ok(host, 'vm create db --memory 128M --volume state:16M:/state --stop-timeout 1s --ready process --wait');
  const { uid } = (await volumeOf('db', 'state')) ?? {};
  await follow('vm update db --volume name=state,size=16M,mount=/state,fs=vfat');
  t.has(await volumeOf('db', 'state-new'), { fsType: 'vfat' });
  await ok(host, 'vm stop db --wait');
  await ok(host, 'volume detach db/state-new');
  await ok(host, `vm create next ${FIRST} --no-start`);
  await follow('vm update db --image first', { NEW: 'next' });
  t.equal((await volumeOf('next', 'state'))?.uid, uid);
  await ok(host, 'vm delete db next --yes --wait');
});

await t.test('a set gets another image, and another failover with its old disk', async (t) => {
  await ok(host, `vm create api ${FIRST} --replicas 1 --wait`);
  const { uid = '' } = (await volumeOf('api-0', 'root')) ?? {};
  const { stderr } = await ctl(host, 'vm update api --image second');
  await run(stderr.slice(0, stderr.indexOf('Then')), { NEW: 'other', N: '1', '...': '--image second' });
  await ok(host, 'vm start other --wait');
  t.equal(await contentOf(await volumeOf('other-0', 'root')), 'second');
  await follow('vm update api --failover restart', { NEW: 'safe', N: '1', VOLUME: uid });
  t.equal((await volumeOf('safe-0', 'root'))?.uid, uid);
  t.equal((await host.vm('safe-0')).spec.failover, 'restart');
  await ok(host, 'vm delete other safe --yes --wait');
});

await t.test('the VMs of a network get another subnet, or another MTU', async (t) => {
  await ok(host, 'network create lan --ipv4 10.7.0.0/24 --vxlan auto');
  await ok(host, `vm create app ${FIRST} --net lan --no-start`);
  const { uid } = (await volumeOf('app', 'root')) ?? {};
  const address = async () => (await host.vm('app')).allocation.addresses?.[0];
  await ok(host, 'network set lan --mtu 1300');
  await ok(host, 'vm update app --rebuild');
  t.has(await address(), { network: 'lan', mtu: 1300 });
  await follow('network set lan --ipv4 10.8.0.0/24', { VM: 'app', NEW: 'wide', '...': '--ipv4 10.8.0.0/24' });
  t.match((await address())?.ipv4?.address, /^10\.8\./);
  t.equal((await volumeOf('app', 'root'))?.uid, uid);
});

await t.test('a restore that has left out a network names the way back', async (t) => {
  const file = join(host.directory, 'app.n3x');
  await ok(host, 'vm update app --net wide,address=10.8.0.9 --net user --wait');
  await ok(host, 'vm start app --wait');
  const { macs } = (await host.vm('app')).allocation;
  await ok(host, `vm export app ${file}`);
  await ok(host, 'vm delete app --yes --wait');
  await ok(host, 'network set wide --hold 0');
  await ok(host, 'network delete wide');
  const { stderr } = await ctl(host, `vm import ${file}`);
  await ok(host, 'network create wide --ipv4 10.8.0.0/24');
  t.equal(await run(/To put it back: `[^`]+`/.exec(stderr)?.[0] ?? stderr), 1);
  const { allocation } = await host.vm('app');
  t.equal(allocation.addresses?.[0]?.ipv4?.address, '10.8.0.9');
  t.match(stderr, 'gets a new MAC');
  t.notOk(allocation.macs.some((mac) => macs.includes(mac)));
  t.equal(await contentOf(await volumeOf('app', 'root')), 'first');
});

await t.test('a schedule gets another repository, by flags and by a file', async (t) => {
  const key = `--key-file ${await keyFile(host.directory)}`;
  const repository = (name: string) => `${join(host.directory, name)} ${key}`;
  const target = async () => /Target: +(\w+)/.exec(await ok(host, 'backup schedule show nightly'))?.[1];
  await ok(host, `backup target create nas ${repository('old')}`);
  const file = join(host.directory, 'schedule.yaml');
  const schedule = 'kind: backupschedule\nname: nightly\ntarget: nas\nat: ["02:30"]\ntimeZone: UTC\nkeep: { days: 7 }';
  await writeFile(file, `collection: home\n---\n${schedule}\n`);
  await ok(host, `apply -f ${file} --yes`);
  await follow(`backup target create nas ${repository('new')}`, {
    NEW: 'usb',
    SCHEDULE: 'nightly',
    '...': repository('new'),
  });
  t.equal(await target(), 'usb');
  await ok(host, `apply -f ${file} --yes`);
  t.equal(await target(), 'nas');
});
