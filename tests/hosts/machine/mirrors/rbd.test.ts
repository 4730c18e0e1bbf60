/** The kernel's RBD client on two machines, with a real Ceph. */
import { exec } from '@n3x/agent/base/exec';
import { cephRoom } from '@n3x/agent/drivers/storage/mirrors/rbd-engine';
import t from 'tap';
import { until } from '../../../e2e/until.ts';
import { startCeph } from './ceph.ts';
import { MirrorTrial, PATIENCE_MS, startMirrorLab } from './mirror-lab.ts';

t.setTimeout(6 * PATIENCE_MS);
const options = { timeout: 2 * PATIENCE_MS };
const lab = await startMirrorLab();
const ceph = await startCeph(lab);
const keys = { type: 'rbd', ceph_pool: 'vms', ceph_user: 'n3x' } as const;
const trial = new MirrorTrial(lab, keys);
const { cluster, n1, n2 } = trial;
t.teardown(async () => {
  trial.close();
  await ceph.stop();
  await lab.destroy();
});

await t.test('a new volume becomes an image with a file system', options, async (t) => {
  for (const { machine } of [n1, n2]) await machine.write(ceph.clientFiles);
  await Promise.all([n1.start(), n2.start()]);
  await n1.startGuest();
  t.match(await n1.machine.must(['blkid', '--probe', `${n1.device}`]), /LABEL="data".*TYPE="ext4"/);
  t.ok(await n1.write(0, 'first'));
  const inLab: typeof exec = ([program, ...words], how) =>
    exec([...lab.enter(), program, ...words], { ...how, timeoutMs: PATIENCE_MS });
  const room = await until('Ceph knows its size', PATIENCE_MS, () =>
    cephRoom(inLab, { ...keys, ceph_config: ceph.config }),
  );
  t.ok(room.sizeBytes >= room.freeBytes && room.freeBytes > 0, `${room.freeBytes} bytes are free`);
});

await t.test('a takeover shuts out the recorded client, which still reaches Ceph', options, async (t) => {
  const former = `${n1.found?.client}`;
  trial.failOver(n1);
  await n2.startGuest();
  t.ok(await n2.write(1, 'second'));
  t.equal(await n1.write(2, 'late'), false, 'the old host cannot write');
  t.same(await n2.read(), ['first', 'second']);
  const listed = (await ceph.ask('ceph', 'osd blocklist ls')).split('\n').map((line) => line.split(' ')[0]);
  t.ok(listed.includes(former), former);
  t.notOk(listed.includes(n2.found?.client));
});

await t.test('the old host unmaps the image, and can get it back', options, async (t) => {
  trial.hear(n1);
  await until('n1 has let go', PATIENCE_MS, async () => n1.found === undefined);
  t.ok(cluster.migrate(1).ok, 'the VM moves back');
  await n1.startGuest();
  t.ok(await n1.write(2, 'third'));
  t.same(await n1.read(), ['first', 'second', 'third']);
});

await t.test('a live migration has two openings, and shuts out the source after the hand-over', options, async (t) => {
  const source = `${n1.found?.client}`;
  const ofMove = cluster.stream(2);
  await n2.startGuest();
  t.ok(await n1.write(3, 'streaming'), 'the second opening does not stop the source');
  // The source keeps its mapping, as if its n3xd had died.
  n1.isHeard = false;
  cluster.commit({ type: 'vmHandedOver', ...ofMove, pid: 9 });
  cluster.commit({ type: 'vmArrived', ...ofMove });
  await until('the source is shut out', PATIENCE_MS, async () => n2.found?.shutOut === source);
  t.ok(await n2.write(4, 'arrived'), 'the device of the receiver stays valid');
  // An OSD may get the new blocklist later than the monitor answers.
  await until('the source cannot write', PATIENCE_MS, async () => !(await n1.write(3, 'streaming')));
  t.same(await n2.read(), ['first', 'second', 'third', 'streaming', 'arrived']);
  trial.hear(n1);
  await until('n1 has let go', PATIENCE_MS, async () => n1.found === undefined);
});

await t.test('a mapped image grows', options, async (t) => {
  t.ok(cluster.commit({ type: 'volumeGrow', uid: cluster.volume.uid, sizeMib: 32 }).ok);
  await until('the growth is done', PATIENCE_MS, async () => cluster.volume.growing === undefined);
  t.equal(Number(await n2.machine.must(['blockdev', '--getsize64', `${n2.device}`])), 32 * 1_048_576);
  t.same(await n2.read(), ['first', 'second', 'third', 'streaming', 'arrived']);
});

await t.test('a deleted volume leaves nothing behind', options, async (t) => {
  await trial.delete();
  t.equal(await ceph.ask('rbd', 'ls vms'), '');
  for (const { machine } of [n1, n2]) t.equal(await machine.must(['ls', '/sys/bus/rbd/devices']), '');
});
