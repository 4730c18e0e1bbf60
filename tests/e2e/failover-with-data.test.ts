/** A real guest loses its host, and continues from its replica. The pools are on XFS in loop files, which needs root. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { VmView } from '@n3x/core/api/schemas';
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import t from 'tap';
import { type LoopDisk, loopDisk } from '../compliance/pools/loop-disk.ts';
import { Cluster, type Host, outputOf, until } from './cluster.ts';
import { powerOff } from './power-off.ts';

/** Time limit of each step on a busy machine that emulates the guest, in ms. */
const PATIENCE_MS = 150_000;
const DATA_MIB = 12;

const cluster = await Cluster.create(3, 'linux');
const disks = new Map<Host, LoopDisk>();
t.teardown(async () => {
  await cluster.destroy();
  for (const disk of disks.values()) await disk.remove();
});
const n1 = cluster.host(0);
const n2 = cluster.host(1);

function ctl(line: string, host = n2): Promise<string> {
  return outputOf(`n3xctl ${line}`, host.call(line.split(' '), { timeoutMs: PATIENCE_MS }));
}

function vmWhen(what: string, fits: (vm: VmView) => boolean): Promise<VmView> {
  return until(what, PATIENCE_MS, async () => {
    const vm = await n2.vm('db');
    return fits(vm) && vm;
  });
}

/** Waits for a replica that was requested after `atMs`, and until no other one is on its way. */
async function replicated(atMs: number): Promise<VmView> {
  await vmWhen('db has a replica', ({ replicas }) => (replicas?.newest?.atMs ?? 0) > atMs);
  await ctl('volume set db-data replicate=default');
  await until('no replica is on its way', PATIENCE_MS, async () => {
    const items = await n2.items<SnapshotView>(['volume', 'snapshot', 'list', 'db-data', '--all']);
    return items.every(({ hosts }) => hosts.every(({ state }) => state === 'whole'));
  });
  return await vmWhen('db is shown', () => true);
}

/** Lets the guest append a line to a file on its volume. Returns all lines once they are durable. */
async function note(line: string): Promise<string> {
  const session = n2.session(['vm', 'console', 'db']);
  try {
    const answer = new RegExp(`notes: ([a-z -]*${line}) end`);
    session.types(`\necho ${line} >>/data/notes; sync; echo notes: $(cat /data/notes) end\n`);
    await session.prints(answer, PATIENCE_MS);
    return answer.exec(session.printed)?.[1] ?? '';
  } finally {
    session.kill();
    await session.ended();
  }
}

async function sentMib(host: Host): Promise<number> {
  return Number(/^n3x_volume_copy_bytes_total\S* (\S+)/m.exec(await ctl('api GET /v1/metrics', host))?.[1]) / 2 ** 20;
}

t.test('a VM fails over with its data, loses nothing for good, and returns by a small copy', async (t) => {
  for (const host of cluster.hosts) {
    const disk = await loopDisk('xfs');
    disks.set(host, disk);
    await host.configure(`labels = { name = "${host.name}" }
pools = [{ name = "default", path = "${disk.path}", reserve = "1M" }]`);
  }
  await cluster.form();
  const module = join(cluster.directory, 'bytes.nix');
  await writeFile(module, `{ microvm.kernelParams = [ "tiny.bytes=${DATA_MIB}" ]; }`);
  await ctl(
    `vm create db --memory 128M --no-ssh --ready-timeout 150s --volume data:48M:/data --module ${module} --max-loss 1h --prefer name=n1:1000 --wait`,
  );
  await note('before-the-replica');
  const writtenMs = Date.now();
  await ctl('volume set db-data replicate=5s');
  const before = await replicated(writtenMs);
  const old = before.volumes?.[0]?.uid ?? '';
  t.equal(before.hostName, 'n1');
  t.match(await ctl('api GET /v1/metrics', n1), /^n3x_vm_replica_interval_seconds{.*vm="db"} 1200$/m);
  await note('after-the-replica');

  const killedMs = Date.now();
  await powerOff(n1);
  await vmWhen('db waits for n1', ({ replicas }) => replicas?.wait !== undefined);
  t.match(
    await ctl('vm show db'),
    /Situation: +n1 is down\. db starts on n[23] in [12]:\d\d, from its copy of \d\d:\d\d\.\nFail over now: +n3xctl vm failover db\n/,
  );
  await ctl('cluster set replica-wait=1s');
  await vmWhen('db has another host', ({ hostName }) => hostName !== null && hostName !== 'n1');
  const placedMs = Date.now();
  // A busy machine must not cause a second failover.
  await ctl('cluster set lease-ttl=30s');
  const after = await vmWhen('db runs again', ({ phase }) => phase === 'running');
  t.comment(
    `db had another host after ${placedMs - killedMs} ms, and its guest was ready after ${Date.now() - killedMs} ms`,
  );
  t.same([after.hostName], before.replicas?.newest?.hosts);
  t.match(after.replaced, [{ uid: old, host: 'n1', by: 'failover', afterMs: before.replicas?.newest?.atMs }]);
  t.equal(
    await note('on-the-new-host'),
    'before-the-replica on-the-new-host',
    'it has all from before the stated time',
  );

  t.match(await ctl('cluster status'), new RegExp(`Warning: .*db.*lost its writes from .* n1 keeps them in ${old}`));

  await replicated(killedMs);
  const sender = cluster.hosts.find(({ name }) => name === after.hostName) ?? n2;
  const sentBefore = await sentMib(sender);
  t.ok(sentBefore > DATA_MIB, `the first replica from the new host took ${sentBefore} MiB`);
  await n1.start();
  await until('n1 is back', PATIENCE_MS, async () => /State: +up/.test(await ctl('host show n1', n1)));
  t.match(
    await ctl('vm show db'),
    new RegExp(`Replaced ${old}: +data of db, written after .*, is kept on n1\n +to read it:`),
  );

  // n1 takes the VM only after it has tried its fencing watchdog again.
  await until('db may move to n1', PATIENCE_MS, () => ctl('vm migrate db --to n1'));
  await vmWhen('db runs on n1', ({ hostName, phase }) => hostName === 'n1' && phase === 'running');
  const sent = (await sentMib(sender)) - sentBefore;
  t.ok(sent < DATA_MIB / 2, `the way back took ${sent} MiB`);
  t.equal(await note('back-home'), 'before-the-replica on-the-new-host back-home');
  const image = await readFile(join(disks.get(n1)?.path ?? '', old, 'volume.img'));
  t.ok(image.includes('before-the-replica\nafter-the-replica\n'), 'the newer data of the old host is still there');

  const [, wayBack = ''] = /to go back: +(.*)/.exec(await ctl(`volume show ${old}`)) ?? [];
  for (const line of wayBack.replaceAll("'", '').split(' && '))
    await ctl(`${line.replace('n3xctl ', '')}${line.includes('detach') ? ' --yes' : ''}`);
  await vmWhen('db runs with its old volume', ({ phase, volumes }) => phase === 'running' && volumes?.[0]?.uid === old);
  t.equal(await note('once-more'), 'before-the-replica after-the-replica once-more');
  t.notMatch(await ctl('cluster status'), /lost its writes/);
});
