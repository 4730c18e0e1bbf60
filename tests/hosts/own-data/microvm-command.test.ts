/** An adopted guest whose owner still uses the tools of microvm.nix. */
import t from 'tap';
import { until } from '../../e2e/until.ts';
import {
  bootsOn,
  createMicrovm,
  ctl,
  DIRECTORY,
  FLAKE,
  STEP_MS,
  sh,
  startLab,
  untilRunning,
  updateMicrovm,
} from './wiki.ts';

const lab = await startLab({ hosts: 2 });
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');
const n2 = lab.host('n2');
const warnings = async () => JSON.stringify(await n1.ask('/v1/warnings'));

await t.test('a guest whose journal is gone is ready for the VMs that start after it', async (t) => {
  await createMicrovm(n1);
  await bootsOn(n1);
  await sh(n1, 'journalctl --rotate --vacuum-size=1');
  await ctl(n1, 'vm adopt wiki --host n1 --failover restart');
  await ctl(n1, 'vm create web --memory 128M --no-ssh --host n1 --after wiki --wait');
  t.notMatch(await ctl(n1, 'vm show web -o json'), /"skipped"/);
  await ctl(n1, 'vm delete web --yes --wait');
});

await t.test('after `microvm -u`, n3x warns, and does not move it', async (t) => {
  await updateMicrovm(lab, n1, 2);
  await until('the warning', STEP_MS, async () => (await warnings()).includes('ForeignRunner'));
  await ctl(n1, 'vm restart wiki --wait');
  t.same(await bootsOn(n1), { image: 2, share: 2, version: 2 });
  t.equal((await untilRunning(n1)).status.evaluated?.disks, undefined);
  t.match(await ctl(n1, 'vm show wiki'), /did not build.*vm update wiki --rebuild/s);
  await ctl(n1, 'vm update wiki --disposable');
  t.match(await n1.ctl(['vm', 'migrate', 'wiki', '--to', 'n2']), { code: 7, stderr: /vm update wiki --rebuild/ });
});

await t.test('after a rebuild, it moves with the update and with its file `flake`', async (t) => {
  await ctl(n1, 'vm update wiki --rebuild --wait');
  await until('the warning ends', STEP_MS, async () => !(await warnings()).includes('ForeignRunner'));
  await sh(n2, `mkdir -p ${DIRECTORY}/persist`);
  await ctl(n1, 'vm migrate wiki --to n2 --wait');
  t.equal((await bootsOn(n2)).version, 2);
  t.equal(await sh(n2, `cat ${DIRECTORY}/flake`), `path:${FLAKE}\n`);
});

await t.test('its deletion sets aside the image and the share, and nothing else', async (t) => {
  await ctl(n1, 'vm delete wiki --yes --wait');
  t.equal(await sh(n2, 'ls -A /var/lib/microvms/.wiki@*.kept'), 'persist\nvar.img\n');
  t.notMatch(await ctl(n1, 'host orphans'), /web@/);
});
