/** The start order of real guests on three hosts with systemd. The watcher sees their processes, and hears the guests. */
import type { VmView } from '@n3x/core/api/schemas';
import t from 'tap';
import { until } from '../e2e/until.ts';
import { Lab } from './lab.ts';
import { createVm } from './vm.ts';

const timeoutMs = 300_000;
const CHAIN = ['dns', 'db', 'app'];

t.setTimeout(30 * 60_000);
const lab = await Lab.start();
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');
const n2 = lab.host('n2');
const n3 = lab.host('n3');
await lab.form();

const look = (name: string) => n3.ask<VmView>(`/v1/vms/${name}`);
const running = () => lab.watch.running().map(({ vm }) => vm);

async function allRun(names: readonly string[]): Promise<void> {
  await lab.isWhole();
  for (const name of names) {
    await until(`${name} runs`, timeoutMs, async () => {
      const { phase, status } = await look(name);
      return phase === 'running' && status.waitIndex === undefined && isHeard(name);
    });
  }
}

/** Whether the guest of the present process has been heard. */
function isHeard(name: string): boolean {
  const last = lab.watch.events.findLast((event) => 'vm' in event && event.vm === name);
  return last?.type === 'guest';
}

/** Returns a function that lists the processes that have begun or ended from now on, and the guests that were heard. */
function record(): (...types: string[]) => string[] {
  const from = lab.watch.events.length;
  return (...types) =>
    lab.watch.events.slice(from).flatMap((event) => (types.includes(event.type) && 'vm' in event ? event.vm : []));
}

async function cutPower(): Promise<void> {
  await Promise.all(lab.hosts.map((host) => host.crash()));
  await until('no guest runs', timeoutMs, async () => running().length === 0);
}

// db runs under a lease, and the others do not. No restart policy may count a shutdown as an exit.
await createVm(lab, 'dns', { args: ['--host', 'n1'] });
await createVm(lab, 'db', { args: ['--host', 'n2', '--failover', 'restart', '--after', 'dns'] });
await createVm(lab, 'app', { args: ['--host', 'n3', '--after', 'db', '--restart', 'never'] });
for (const name of CHAIN) await n1.must(['n3xctl', 'vm', 'update', name, '--stop-timeout', '1m']);

await t.test('a cycle and an unknown VM are refused', async (t) => {
  t.match(await n1.ctl(['vm', 'update', 'dns', '--after', 'app']), {
    code: 7,
    stderr: /cycle, dns after app after db after dns/,
  });
  t.match(await n1.ctl(['vm', 'update', 'dns', '--after', 'nas']), { stderr: /after nas, which does not exist/ });
  t.match(await n1.must(['n3xctl', 'vm', 'show', 'app']), /^Starts after: +db \(waits at most 300s\)$/m);
});

await t.test('after a power cut the VMs start in order, although the host of the first comes last', async (t) => {
  await cutPower();
  const since = record();
  await Promise.all([n2.boot(), n3.boot()]);
  await until('db and app wait', timeoutMs, async () => {
    const vms = await Promise.all([look('db'), look('app')]).catch(() => []);
    return vms.filter(({ status }) => status.reason === 'WaitsForVm').length === 2;
  });
  t.same(running(), []);
  await n1.boot();
  await allRun(CHAIN);
  t.same([since('begin'), since('guest')], [CHAIN, CHAIN]);
});

await t.test('cluster shutdown stops them in reverse, and they come back in order', async (t) => {
  const since = record();
  // The host that answers gets its order last, so that without a start order app would end last.
  await n3.ctl(['cluster', 'shutdown', '--yes'], { timeoutMs });
  await Promise.all(lab.hosts.map((host) => host.isOff()));
  await until('no guest runs', timeoutMs, async () => running().length === 0);
  t.same(since('end'), CHAIN.toReversed());
  await Promise.all(lab.hosts.map((host) => host.boot()));
  await allRun(CHAIN);
  t.same(since('begin'), CHAIN);
  t.notMatch(await n1.must(['n3xctl', 'events']), /StoppedHard|Frozen|StartedOutOfOrder/);
  for (const host of lab.hosts) t.notMatch(await host.must(['journalctl', '-u', 'n3xd']), /stopOrderFailed/);
});

await t.test('a reboot of one host keeps the order there, and stops no guest elsewhere', async (t) => {
  await createVm(lab, 'cache', { args: ['--host', 'n1', '--after', 'dns'] });
  await n1.daemon('restart');
  await allRun(['dns', 'cache']);
  const since = record();
  await n1.reboot();
  await until('both have started', timeoutMs, async () => since('begin').length === 2);
  t.same(since('end', 'begin'), ['cache', 'dns', 'dns', 'cache']);
  const units = await n1.must(['journalctl', '--output=cat', '--unit=microvm@dns', '--unit=microvm@cache']);
  const stops = units.match(/^Stopp\w+ microvm@\w+/gm)?.slice(-4);
  t.same(stops, ['Stopping microvm@cache', 'Stopped microvm@cache', 'Stopping microvm@dns', 'Stopped microvm@dns']);
  await allRun(['dns', 'cache']);
  await n1.must(['n3xctl', 'vm', 'delete', 'cache', '--wait'], { timeoutMs });
});

await t.test('one command stops and starts them in order, however it names them', async (t) => {
  const since = record();
  await n1.must(['n3xctl', 'vm', 'stop', 'dns', 'db', 'app', '--wait'], { timeoutMs });
  await until('no guest runs', timeoutMs, async () => running().length === 0);
  t.same(since('end'), CHAIN.toReversed());
  await n1.must(['n3xctl', 'vm', 'start', 'app', 'db', 'dns', '--wait'], { timeoutMs });
  await allRun(CHAIN);
  t.same(since('begin'), CHAIN);
});

await t.test('if the first never gets ready, the others start after the limit, and say so', async (t) => {
  await n1.must(['n3xctl', 'vm', 'update', 'dns', '--ready', 'console:never-printed']);
  await n1.must(['n3xctl', 'vm', 'update', 'db', '--after-timeout', '20s']);
  await cutPower();
  const since = record();
  await Promise.all(lab.hosts.map((host) => host.boot()));
  await allRun(['db', 'app']);
  t.same(since('begin'), CHAIN);
  const said = 'started without dns, which was not ready within --after-timeout';
  t.match(await n1.must(['n3xctl', 'vm', 'show', 'db']), new RegExp(`^Last start: +${said}$`, 'm'));
  t.match(await n1.must(['n3xctl', 'events']), new RegExp(`StartedOutOfOrder: ${said}`));
});

await t.test('the hold of a guest that never notifies systemd does not keep n3xd from starting', async (t) => {
  // The start job of its unit never ends, as with a runner of Type=notify whose guest hangs.
  const never = '[Service]\nExecStartPost=/bin/sleep infinity\nTimeoutStartSec=infinity\n';
  await n1.write({ 'etc/systemd/system/microvm@mute.service.d/zz-never.conf': never });
  await n1.reloadUnits();
  await createVm(lab, 'mute', { args: ['--host', 'n1'] });
  const jobs = () => n1.must(['systemctl', 'list-jobs', '--no-legend']);
  await until('systemd waits for mute', timeoutMs, async () => /microvm@mute/.test(await jobs()));
  await n1.must(['n3xctl', 'vm', 'update', 'app', '--after', 'db', '--after', 'mute']);
  await until(
    'mute is held',
    timeoutMs,
    async () => (await n1.run(['systemctl', 'is-active', 'n3x-hold-mute'])).code === 0,
  );
  await n1.daemon('restart');
  t.match(await jobs(), /microvm@mute/);
  await lab.isWhole();
  await n1.must(['n3xctl', 'vm', 'update', 'app', '--after', 'db']);
  await n1.must(['n3xctl', 'vm', 'delete', 'mute', '--wait'], { timeoutMs });
});

await t.test('without a start order, no hold is left', async (t) => {
  const holds = () => n1.must(['systemctl', 'list-units', '--all', '--plain', '--no-legend', 'n3x-hold-*']);
  t.match(await holds(), /^n3x-hold-dns\.service +loaded +active/);
  await n1.must(['n3xctl', 'vm', 'update', 'db', '--after', 'none']);
  await until('the hold is gone', timeoutMs, async () => (await holds()) === '');
  t.same(running().sort(), CHAIN.toSorted());
  t.same(lab.watch.violations, []);
});
