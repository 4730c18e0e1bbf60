/** A VM with data on XFS goes to another host and back. Then it migrates while it runs, and only the rest of its data is sent after its stop. */
import { createHash } from 'node:crypto';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { loopDisk } from '../compliance/pools/loop-disk.ts';
import { Cluster, type Host, until } from '../e2e/cluster.ts';

/** How long a guest may take to boot on a machine that is busy and emulates it, in ms. */
const BOOT_MS = 300_000;
const WAIT = ['--wait', '--timeout', '300s'];
const DATA_MIB = 8;
const MIB = 1_048_576;

const disk = await loopDisk('xfs');
const cluster = await Cluster.create(2, 'linux');
t.teardown(() => cluster.destroy().finally(() => disk.remove()));
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const poolOf = (host: Host): string => join(disk.path, host.name);
for (const host of cluster.hosts) {
  await host.configure(`[[pools]]\nname = "default"\npath = "${poolOf(host)}"\nreserve = "1M"\ncapacity = "200M"\n`);
}

const ok = (...args: string[]) => n2.json(args, { timeoutMs: BOOT_MS });
const isOn = (host: Host) => async () => (await n2.vm('db')).hostName === host.name;

async function digestOn(host: Host): Promise<string> {
  const uid = await until('it has the volume', BOOT_MS, async () => {
    return (await readdir(poolOf(host))).find((name) => name.startsWith('v')) ?? false;
  });
  const image = await readFile(join(poolOf(host), uid, 'volume.img'));
  return createHash('sha256').update(image).digest('hex');
}

await t.test('a copy goes to the other host, and comes back from it', async (t) => {
  for (const host of cluster.hosts) await host.start();
  await n1.json(['cluster', 'init']);
  await n2.json(['cluster', 'join', await n1.token()]);
  const module = join(cluster.directory, 'guest.nix');
  await writeFile(module, `{ microvm.kernelParams = [ "tiny.bytes=${DATA_MIB}" ]; }\n`);
  await ok('host', 'cordon', n1.name);
  const guest = ['--memory', '128M', '--module', module, '--ready-timeout', '300s'];
  await ok('vm', 'create', 'db', ...guest, '--volume', 'name=data,size=32M,mount=/data', ...WAIT);
  await ok('host', 'uncordon', n1.name);
  await ok('vm', 'stop', 'db', ...WAIT);
  const written = await digestOn(n2);
  for (const host of [n1, n2]) {
    await ok('vm', 'migrate', 'db', '--to', host.name, ...WAIT);
    await until(`db is on ${host.name}`, BOOT_MS, isOn(host));
    t.equal(await digestOn(host), written);
  }
});

await t.test('a running VM sends its data ahead, and only the rest after its stop', async (t) => {
  await ok('vm', 'start', 'db', ...WAIT);
  await ok('vm', 'migrate', 'db', '--to', n1.name, ...WAIT);
  await until('the guest finds what it wrote', BOOT_MS, async () => {
    return /boot 3 of this volume/.test((await n2.call(['vm', 'logs', 'db', '--lines', '1000'])).stdout);
  });
  // The first copy was that of the stopped VM.
  const lines = (await n1.log())
    .split('\n')
    .filter((line) => line.includes('"copy.received"'))
    .slice(1);
  const [ahead, rest] = lines.map((line): { sentBytes: number } => JSON.parse(line));
  t.match([ahead, rest], [{ snapshot: /^s\d+$/, way: 'full' }, { way: 'changes' }]);
  t.ok((ahead?.sentBytes ?? 0) >= DATA_MIB * MIB, `${ahead?.sentBytes} bytes were sent ahead`);
  t.ok((rest?.sentBytes ?? Infinity) < MIB, `${rest?.sentBytes} bytes were sent after the stop`);
  t.notMatch(await n1.log(), /baseDiffered/);
  await until('the snapshot of the move is gone', BOOT_MS, async () => {
    const left = await Promise.all(cluster.hosts.map((host) => readdir(join(poolOf(host), 'snapshots'))));
    return left.flat().length === 0;
  });
});
