/** Three hosts that were set up alone become one cluster, while their guests run. */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { consoleOf, ctl, GUEST_FLAGS, inGuest, items, keyFile, ok, SLOW_MS } from './backup-tools.ts';
import { Cluster, type Host, until } from './cluster.ts';

const cluster = await Cluster.create(3, 'linux');
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const n3 = cluster.host(2);
const key = await keyFile(cluster.directory);
const repository = join(cluster.directory, 'nas');

const guestOf = ({ name }: Host): string => `app-${name}`;
/** The boot of a guest's kernel, and a hash of its files as its disk has them. */
const PROOF =
  'sync; echo 3 >/proc/sys/vm/drop_caches; cat /proc/sys/kernel/random/boot_id /data/*.bin | md5sum | cut -c1-32';
const hashIn = (vm: string): Promise<string> => inGuest(n1, vm, 'cat /data/*.bin | md5sum | cut -c1-32');
const write = (host: Host, file: string): Promise<string> =>
  inGuest(
    host,
    guestOf(host),
    `head -c 300000 /dev/urandom >/data/${file}.bin; sync; cat /data/*.bin | md5sum | cut -c1-32`,
  );

/** What each guest had before the joins. */
const before = new Map<Host, { pid: number | undefined; proof: string; saved: string; uid: string | undefined }>();

async function requireUntouched(host: Host): Promise<void> {
  const vm = await n1.vm(guestOf(host));
  const { pid, proof } = before.get(host) ?? {};
  t.same(
    [vm.hostName, vm.status.pid, await inGuest(n1, vm.name, PROOF)],
    [host.name, pid, proof],
    `${vm.name} is as it was`,
  );
}

await t.test('each host is set up alone, in the same way', async (t) => {
  for (const host of cluster.hosts) {
    const vm = guestOf(host);
    await host.start();
    await ok(host, 'cluster init');
    await ok(host, `secret set shared --file ${key}`);
    await ok(host, `secret set of-${host.name} --file ${await keyFile(host.directory)}`);
    await ok(host, `backup target create nas ${repository} --key-file ${key}`);
    await ok(host, 'backup schedule create nightly --at 03:00 --keep 3');
    await ok(host, `vm create ${vm} ${GUEST_FLAGS} --volume name=data,size=64M,mount=/data --secret of-${host.name}`);
    const saved = await write(host, 'first');
    await ok(host, `backup create ${vm}`);
    await ok(host, `vm snapshot ${vm} early`);
    await write(host, 'second');
    const { status, volumes } = await host.vm(vm);
    before.set(host, { pid: status.pid, proof: await inGuest(host, vm, PROOF), saved, uid: volumes?.[0]?.uid });
    t.match(before.get(host), { pid: Number, proof: /^[0-9a-f]{32}$/, saved: /^[0-9a-f]{32}$/ });
  }
});

await t.test('a token for an agent brings nothing, and changes nothing', async (t) => {
  const refused = await ctl(n2, `cluster join ${await n1.token('--role', 'agent')}`);
  t.match(refused, { code: 7, stderr: /would join as an agent, which may bring nothing/ });
  t.same([(await n1.hosts()).length, (await n2.vm(guestOf(n2))).volumes?.[0]?.uid], [1, before.get(n2)?.uid]);
});

await t.test('a host joins by command', async (t) => {
  await ok(n2, 'user create alice');
  const joined = await ctl(n2, `cluster join ${await n1.token()}`);
  t.match(joined, { code: 0, stdout: /^host n2 joined cluster/, stderr: /brought 1 VM and.*not brought user alice/s });
  await requireUntouched(n2);
  t.same(await items(n1, 'user list'), []);
});

await t.test(
  'a host with a token in its configuration says what is in the way, and joins once that is gone',
  async (t) => {
    await ok(n3, `vm create ${guestOf(n1)} --no-start`);
    await writeFile(join(n3.directory, 'token'), await n1.token());
    await n3.configure('[cluster]\ntoken_file = "token"\n');
    await n3.kill('SIGTERM');
    await n3.start();
    const warns = async () =>
      /cannot bring VM app-n1: the cluster has a VM with that name/.test(await ok(n3, 'cluster status'));
    await until('n3 warns', SLOW_MS, warns);
    t.equal((await n1.hosts()).length, 2);
    await ok(n3, `vm delete ${guestOf(n1)} --yes --wait`);
    const votes = async () => (await n1.hosts()).filter(({ membership }) => membership === 'voter').length === 3;
    await until('three hosts vote', SLOW_MS, votes);
    t.notMatch(await ok(n3, 'cluster status'), /cannot bring/);
  },
);

await t.test('the cluster has all guests, and one of each equal declaration', async (t) => {
  for (const host of cluster.hosts) await requireUntouched(host);
  const names = async (noun: string) => (await items<{ name: string }>(n3, `${noun} list`)).map(({ name }) => name);
  t.same([await names('backup target'), await names('backup schedule')], [['nas'], ['nightly']]);
  t.same(await names('secret'), ['of-n1', 'of-n2', 'of-n3', 'shared']);
  const value = await readFile(join(n3.directory, 'key'), 'utf8');
  await until(
    'n1 reads the secret of n3',
    SLOW_MS,
    async () => (await ctl(n1, 'secret get of-n3')).stdout.trim() === value,
  );
  for (const { name, facts } of await n1.hosts()) t.equal(facts?.others, undefined, `${name} owns all that it has`);
  const uids = (await items<{ uid: string }>(n1, 'volume list')).map(({ uid }) => uid);
  t.equal(new Set(uids).size, 3);
  const [uid = ''] = (await n1.vm(guestOf(n2))).volumes?.map((one) => one.uid) ?? [];
  t.ok((await readdir(join(n2.stateDirectory, '.volumes'))).includes(uid), 'the directory has the new uid');
});

await t.test('a running guest is backed up, and its old backup restores on another host', async (t) => {
  const vm = guestOf(n2);
  const [old] = await items<{ id: string; clusterId: string }>(n1, `backup list ${vm}`);
  await ok(n1, `backup create ${vm}`);
  const all = await items<{ id: string; clusterId: string }>(n1, `backup list ${vm}`);
  t.same(
    [all.length, all[1]?.id, all[0]?.clusterId],
    [2, old?.id, old?.clusterId],
    'it is the older one of this cluster',
  );
  await ok(n1, `backup restore ${old?.id} --as again --to n3`);
  t.equal(await hashIn('again'), before.get(n2)?.saved);
  await ok(n1, 'vm delete again --yes --wait');
});

await t.test('a guest moves with its data, and another returns to its old snapshot', async (t) => {
  const present = await hashIn(guestOf(n2));
  await ok(n1, `vm migrate ${guestOf(n2)} --to n1 --wait`);
  t.match(await consoleOf(n1, guestOf(n2)), /boot 2 of this volume/);
  t.equal(await hashIn(guestOf(n2)), present);
  await ok(n1, `vm stop ${guestOf(n3)} --wait`);
  await ok(n1, `snapshot restore ${guestOf(n3)} early`);
  await ok(n1, `vm start ${guestOf(n3)} --wait`);
  t.equal(await hashIn(guestOf(n3)), before.get(n3)?.saved);
});
