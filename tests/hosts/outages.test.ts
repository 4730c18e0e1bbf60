/** Outages of one host and of all three, with guests that count. `N3X_OUTAGE_SECONDS` lists how long the cables are out. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { HostView, VmView } from '@n3x/core/api/schemas';
import t from 'tap';
import { until } from '../e2e/until.ts';
import { monotonicMs } from '../lab/watch-report.ts';
import { countAnew, stageOf } from './fault.ts';
import { Lab } from './lab.ts';
import { createVm, digestOf, writtenBy } from './vm.ts';

const SECONDS = (process.env['N3X_OUTAGE_SECONDS'] ?? '10').split(',').map(Number);
const WAIT_MS = 120_000;
const names = ['web', 'api', 'db'];

const lab = await Lab.start();
t.teardown(() => lab.destroy());
await lab.form();
await createVm(lab, 'web');
await createVm(lab, 'api');
await createVm(lab, 'db', { bytes: 8 });

const hostOf = (vm: string) => lab.host(lab.watch.running(vm)[0]?.host ?? '');
const stage = stageOf(lab, { names, digests: new Map([['db', await digestOf(hostOf('db'), 'db')]]) });
await stage.back();

/** The processes of each VM, and the boot of its guest. */
function lives() {
  return names.map((vm) => ({
    vm,
    processes: lab.watch.running(vm).map(({ host, pid, startTicks }) => ({ host, pid, startTicks })),
    boot: lab.watch.heard(vm)?.boot,
  }));
}

for (const seconds of SECONDS) {
  await t.test(`all cables are out for ${seconds} s: each guest goes on in its process`, async (t) => {
    const before = lives();
    await Promise.all(lab.hosts.map((host) => host.cable(false)));
    const isFrozen = async () => lab.watch.running('web').length + lab.watch.running('api').length === 0;
    await Promise.all([sleep(seconds * 1_000), until('web and api are frozen', WAIT_MS, isFrozen)]);
    t.equal(lab.watch.running('db').length, 1, 'the VM that stays with its host still runs');
    for (const host of lab.hosts) await countAnew(host);
    await Promise.all(lab.hosts.map((host) => host.cable(true)));
    const healedMs = monotonicMs();
    await stage.back();
    await until('all guests count', WAIT_MS, async () =>
      names.every((vm) => (lab.watch.heard(vm)?.atMs ?? 0) > healedMs),
    );
    t.comment(`all count again after ${Math.round(monotonicMs() - healedMs)} ms`);
    t.same(lives(), before);
    t.same(lab.watch.violations, []);
  });
}

await t.test('a guest that is frozen while it writes leaves its volume alone, and then writes on', async (t) => {
  await createVm(lab, 'log', { bytes: 1, writes: true, args: ['--failover', 'restart'] });
  const host = hostOf('log');
  const [before] = lab.watch.running('log');
  await until('it writes', WAIT_MS, async () => (await writtenBy(host, 'log')) > 0);
  await host.cable(false);
  await until('it is frozen', WAIT_MS, async () => lab.watch.running('log').length === 0);
  const written = await writtenBy(host, 'log');
  const other = lab.hosts.find((one) => one !== host) ?? host;
  await until(
    'it has lost its host',
    WAIT_MS,
    async () => (await other.ask<VmView>('/v1/vms/log')).assignment === null,
  );
  t.equal(await writtenBy(host, 'log'), written);
  await host.cable(true);
  await until('it writes on', WAIT_MS, async () => (await writtenBy(host, 'log')) > written);
  t.match(lab.watch.running('log'), [{ pid: before?.pid, startTicks: before?.startTicks }]);
  await host.must(['n3xctl', 'vm', 'delete', 'log', '--yes', '--wait']);
  await stage.back();
});

await t.test('a guest that gets its failover while it runs is frozen before it runs elsewhere', async (t) => {
  await createVm(lab, 'late', { args: ['--failover', 'off'] });
  const host = hostOf('late');
  const [before] = lab.watch.running('late');
  const unit = () => host.unit('microvm@late.service', ['MainPID', 'KillSignal', 'NeedDaemonReload']);
  const { MainPID, KillSignal } = await unit();
  t.equal(KillSignal, '15', 'its unit has started without the fence');
  await host.must(['n3xctl', 'vm', 'update', 'late', '--failover', 'restart', '--wait'], { timeoutMs: WAIT_MS });
  t.same(await unit(), { MainPID, KillSignal: '9', NeedDaemonReload: 'no' });
  t.match(lab.watch.running('late'), [{ pid: before?.pid, startTicks: before?.startTicks }]);
  const firstBoot = await until('it counts', WAIT_MS, async () => lab.watch.heard('late')?.boot);
  // n3xd must have no part in the freeze.
  await host.signalDaemon('SIGSTOP');
  await host.cable(false);
  await until('it runs elsewhere', WAIT_MS, async () =>
    lab.watch.running('late').some((one) => one.host !== host.name),
  );
  t.match(await host.must(['cat', `/proc/${MainPID}/status`]), /^State:\s+T /m, 'the first guest is frozen');
  await until('the second guest counts', WAIT_MS, async () => lab.watch.heard('late')?.boot !== firstBoot);
  await host.signalDaemon('SIGCONT');
  await countAnew(host);
  await host.cable(true);
  await until('the first guest is gone', WAIT_MS, async () => (await unit())['MainPID'] === '0');
  await hostOf('late').must(['n3xctl', 'vm', 'delete', 'late', '--yes', '--wait'], { timeoutMs: WAIT_MS });
  await stage.back();
  t.same(lab.watch.violations, []);
});

await t.test('all hosts lose their power: the VMs come back with them, and the volume is whole', async (t) => {
  const before = lives();
  await Promise.all(lab.hosts.map((host) => host.crash()));
  await Promise.all(lab.hosts.map((host) => host.boot()));
  await stage.back();
  for (const { vm, boot } of before) t.not(lab.watch.heard(vm)?.boot, boot, `${vm} has booted again`);
  t.same(lab.watch.violations, []);
});

await t.test('a host with a full /run cannot arm its watchdog: it loses its VMs, says why, and recovers', async (t) => {
  const host = hostOf('web');
  const fence = async () => (await host.json<HostView>(['host', 'show', host.name])).facts?.fence;
  await host.must(['sh', '-c', 'mount -o remount,size=$(($(df -k --output=used /run | tail -1) + 1024))k /run']);
  // Room that comes free is taken at once.
  const filler = 'while :; do cat /dev/zero >>/run/filler 2>/dev/null; sleep 0.1; done';
  await host.must(['systemd-run', '--unit=filler', 'sh', '-c', filler]);
  // This lasts at least until the failover. The end of the old process then frees room, which the watchdog may get first.
  const broken = await until('its watchdog is broken', WAIT_MS, async () => {
    const found = await fence();
    return found?.works === false && found;
  });
  t.match(broken, { message: /cannot arm.*(no space|ENOSPC)/i });
  await until('web runs elsewhere', WAIT_MS, async () =>
    lab.watch.running('web').some((one) => one.host !== host.name),
  );
  await host.must(['sh', '-c', 'mount -o remount,size=20% /run && systemctl stop filler && rm /run/filler']);
  await until('its watchdog works again', WAIT_MS, async () => (await fence())?.works === true);
  await stage.back();
  t.same(lab.watch.violations, []);
});

await t.test('the only voter passes its vote on before it powers off', async (t) => {
  const asked = hostOf('web');
  const voters = async () => {
    const { items } = await asked.json<{ items: HostView[] }>(['host', 'list']);
    return items.filter(({ membership }) => membership === 'voter').map(({ name }) => name);
  };
  await asked.must(['n3xctl', 'cluster', 'set', 'voters=1']);
  const [name = ''] = await until('one host votes', WAIT_MS, async () => (await voters()).length === 1 && voters());
  const voter = lab.host(name);
  const others = lab.hosts.filter((host) => host.name !== name);
  await voter.powerOff();
  for (const host of others) t.equal((await host.ctl(['cluster', 'set', 'voters=3'])).code, 0, 'there is a quorum');
  await voter.boot();
  await stage.back();
  t.same(lab.watch.violations, []);
});

await t.test('systemd gives a guest its whole time to shut down', async (t) => {
  await hostOf('web').must(['n3xctl', 'vm', 'update', 'web', '--stop-timeout', '10m']);
  const limit = await until('the unit has the new limit', WAIT_MS, async () => {
    if (lab.watch.running('web').length === 0) return false;
    const { TimeoutStopUSec } = await hostOf('web').unit('microvm@web.service', ['TimeoutStopUSec']);
    return TimeoutStopUSec !== '2min 30s' && TimeoutStopUSec;
  });
  t.equal(limit, '10min');
});
