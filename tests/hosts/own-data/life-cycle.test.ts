/** A guest with its own image and share keeps both, from its adoption to its release. With real systemd, QEMU and virtiofsd. */
import t from 'tap';
import { bootsOn, createMicrovm, ctl, DIRECTORY, pidOn, sh, startLab, untilRunning } from './wiki.ts';

const lab = await startLab();
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');

await t.test('it runs without n3x', async (t) => {
  await createMicrovm(n1);
  t.has(await bootsOn(n1), { image: 1, share: 1 });
});

await t.test('it is adopted at its login prompt, without a restart', async (t) => {
  const pid = await pidOn(n1);
  await ctl(n1, 'vm adopt wiki --host n1');
  t.match(await sh(n1, `cat ${DIRECTORY}/n3x.json`), /"readySeen": true/, 'it needs no proof of its boot');
  t.equal((await untilRunning(n1)).status.pid, pid);
  t.has(await bootsOn(n1), { image: 1, share: 1 });
});

await t.test('n3x restarts it with its data', async (t) => {
  await ctl(n1, 'vm restart wiki --wait');
  t.has(await bootsOn(n1), { image: 2, share: 2 });
  t.equal((await untilRunning(n1)).status.killed, undefined, 'the guest has shut down in order');
});

await t.test('after its release, systemd restarts it with its data', async (t) => {
  const pid = await pidOn(n1);
  await ctl(n1, 'vm release wiki');
  t.equal(await pidOn(n1), pid);
  t.has(await bootsOn(n1), { image: 2, share: 2 });
  await sh(n1, 'systemctl restart microvm@wiki');
  t.has(await bootsOn(n1), { image: 3, share: 3 });
});
