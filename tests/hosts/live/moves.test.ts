/** Live migrations with the real QEMU under a real systemd. `tests/nightly/live-migrations.test.ts` has many more. */
import { UNITS_MARK } from '@n3x/core/model/vm/console-signs';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { type Strike, strike } from './faults.ts';
import { PATIENCE_MS, startScene } from './scene.ts';

const scene = await startScene(t, true);
const { lab, ctl, tries } = scene;
let login = await scene.login('db');

await t.test('a guest keeps its login, its writes and its failed units, all the way round', async (t) => {
  t.match(await ctl('vm show db'), /Live migration: +possible/);
  await login.ask(`echo '${UNITS_MARK} [app.service]' | tee /dev/console`);
  await until('the unit is reported', PATIENCE_MS, async () => /app\.service/.test(await ctl('vm show db')));
  for (let moves = 0; moves < 3; moves += 1) {
    const line = await ctl(`vm migrate db --to ${await scene.next('db')} --wait`);
    t.match(line, /^vm db: moved live, with a pause of \d+ ms/, line);
    t.same([await login.goesOn(), await login.lost()], [true, 0]);
    t.same((await scene.settled('db')).status.failedUnits, ['app.service']);
  }
  await ctl('vm snapshot db --wait');
});

await t.test('a guest sees the CPU that its user chose, and moves with it', async (t) => {
  await ctl('vm update db --cpu x86-64-v2-AES,-popcnt --wait');
  login = await scene.login('db');
  t.match(await ctl('vm show db'), /CPU model: +x86-64-v2-AES,-popcnt, emulated without KVM/);
  t.match((await tries('vm update db --cpu host,+avx512f')).stderr, /^.* lacks the CPU flag avx512f: .*\n$/);
  await ctl(`vm migrate db --to ${await scene.next('db')} --live --wait`);
  t.equal(await login.ask(`echo $(grep -owE 'sse4_2|popcnt|aes|avx' /proc/cpuinfo)`), 'sse4_2 aes');
});

await t.test('a second move is refused, and a cancelled one leaves the guest as it was', async (t) => {
  const { status } = await scene.settled('db');
  const to = await scene.next('db');
  await ctl(`vm migrate db --to ${to} --bandwidth 1M`);
  await until('it copies', PATIENCE_MS, async () => /Move: +live, copies its/.test(await ctl('vm show db')));
  t.match((await tries(`vm migrate db --to ${to} --cold`)).stderr, `moves to ${to} already`);
  await ctl('vm migrate db --cancel');
  t.same([await login.goesOn(), (await scene.settled('db')).status.pid], [true, status.pid]);
});

const STRIKES: readonly Strike[] = [
  ['disks', 'kill QEMU', 'target'],
  ['disks', 'freeze n3xd', 'target'],
  ['switchover', 'cut', 'target'],
  ['completed', 'kill n3xd', 'source'],
];
for (const one of STRIKES) {
  await t.test(one.join(', '), async (t) => {
    login = await strike(t, scene, login, one);
  });
}

await t.test('on a VXLAN, its name, its published port and its gateway follow', async (t) => {
  await ctl('network create lan --ipv4 10.7.0.0/24 --vxlan auto --wait');
  const { hostName } = await scene.create('web', '--net network=lan --publish 8080:80 --memory 128M');
  const from = lab.host(hostName ?? '');
  const to = lab.host(await scene.next('web'));
  const page = (asker: typeof to, place: string) =>
    until(`${place} answers`, PATIENCE_MS, () =>
      asker.must(['timeout', '3', 'busybox', 'wget', '-Y', 'off', '-qO-', `http://${place}/metadata.json`]),
    );
  const before = await page(to, `${await from.address()}:8080`);
  await ctl(`vm migrate web --live --to ${to.name} --wait`);
  t.equal(await page(from, `${await to.address()}:8080`), before, 'it has not booted again');
  const [address = ''] =
    /10\.7\.0\.\d+\s*$/.exec(await from.must(['busybox', 'nslookup', '-type=a', 'web.lan.n3x.internal', '10.7.0.1'])) ??
    [];
  t.equal(await page(from, address.trim()), before);
  t.notMatch(await to.must(['journalctl', '-u', 'n3xd']), 'notAnnounced');
  await ctl('vm delete web --yes --wait');
});

await t.test('the lab sees no second boot beside a running guest', async (t) => {
  t.same(scene.lab.watch.violations, []);
});
