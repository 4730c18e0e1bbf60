/** The kernel's DRBD on two machines. */
import t from 'tap';
import { until } from '../../../e2e/until.ts';
import { MirrorTrial, PATIENCE_MS, startMirrorLab } from './mirror-lab.ts';

t.setTimeout(6 * PATIENCE_MS);
const options = { timeout: 2 * PATIENCE_MS };
const lab = await startMirrorLab();
const trial = new MirrorTrial(lab, { type: 'drbd' });
const { cluster, n1, n2 } = trial;
t.teardown(async () => {
  trial.close();
  await lab.destroy();
});

await t.test('a new volume gets a file system on both machines', options, async (t) => {
  await Promise.all([n1.start(), n2.start()]);
  await n1.startGuest();
  await trial.inSync();
  t.match(await n1.machine.must(['blkid', '--probe', `${n1.device}`]), /LABEL="data".*TYPE="ext4"/);
  t.ok(await n1.write(0, 'both'));
  const second = await n2.machine.run(['sh', '-c', `echo x >${n1.device}`]);
  t.not(second.code, 0, 'the peer cannot write');
});

await t.test('a primary without its peer acknowledges nothing until the log knows', options, async (t) => {
  n1.isHeard = false;
  await n2.machine.cable(false);
  const written = n1.write(1, 'alone').then((ok) => ({ ok, inSync: cluster.volume.mirror?.peer?.inSync }));
  await until('the handler asks', PATIENCE_MS, async () => n1.found?.drbd?.ask);
  t.match(await n1.machine.must(['drbdsetup', 'status']), /suspended:fencing/);
  n1.isHeard = true;
  t.same(await written, { ok: true, inSync: false });
  t.equal(cluster.migrate(2).ok, false, 'the VM cannot go to the peer');
  await n2.machine.cable(true);
  await trial.inSync();
});

await t.test(
  'the peer takes over from a primary that is cut off, which then loses the split brain',
  options,
  async (t) => {
    n1.isHeard = false;
    await n1.machine.cable(false);
    const hanging = n1.write(2, 'unacknowledged');
    await until('the handler asks', PATIENCE_MS, async () => n1.found?.drbd?.ask);
    trial.failOver(n1);
    await n2.startGuest();
    t.same(await n2.read(), ['both', 'alone']);
    t.ok(await n2.write(3, 'second'));
    await n1.machine.cable(true);
    trial.hear(n1);
    await Promise.all([hanging, trial.inSync()]);
    t.ok(cluster.migrate(1).ok, 'the VM moves back');
    await n1.startGuest();
    t.same(await n1.read(), ['both', 'alone', 'second']);
    await trial.inSync();
  },
);

await t.test('the peer takes over after a power cut, and the first machine catches up', options, async (t) => {
  t.ok(await n1.write(4, 'last'));
  n1.stop();
  await n1.machine.crash();
  trial.failOver(n1);
  await n2.startGuest();
  t.same(await n2.read(), ['both', 'alone', 'second', 'last']);
  t.ok(await n2.write(5, 'after'));
  await n1.machine.boot();
  await n1.start();
  trial.hear(n1);
  await trial.inSync();
  t.ok(cluster.migrate(1).ok, 'the VM moves back');
  await n1.startGuest();
  t.same(await n1.read(), ['both', 'alone', 'second', 'last', 'after']);
});

await t.test('a deleted volume leaves nothing behind', options, async (t) => {
  await trial.delete();
  for (const { machine } of [n1, n2]) {
    t.equal(await machine.must(['sh', '-c', 'ls /srv/drbd; ls /run/n3x-drbd; losetup; drbdsetup show']), '');
  }
});
