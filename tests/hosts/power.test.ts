/** `host reboot`, `host run-alone` and `cluster shutdown` on three hosts with a real systemd. */
import t from 'tap';
import { until } from '../e2e/until.ts';
import { Lab } from './lab.ts';
import { createVm } from './vm.ts';

const timeoutMs = 300_000;
const BOOT_ID = ['cat', '/proc/sys/kernel/random/boot_id'] as const;

const lab = await Lab.start();
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');
const n2 = lab.host('n2');
await lab.form();

await t.test('a reboot returns when the host is back', async (t) => {
  const before = await n2.must(BOOT_ID);
  t.match(await n1.ctl(['host', 'reboot', 'n2'], { timeoutMs }), { code: 0, stdout: 'host n2: rebooted\n' });
  t.not(await n2.must(BOOT_ID), before);
  t.match(await n1.must(['n3xctl', 'host', 'list']), /^n2 +up /m);
});

await t.test('a frozen VM goes on when its host runs alone', async (t) => {
  await lab.isWhole();
  await createVm(lab, 'web');
  const last = lab.host(lab.watch.running('web')[0]?.host ?? '');
  const others = lab.hosts.filter((host) => host !== last);
  const look = () => last.ask<{ phase: string; status: { reason: string } }>('/v1/vms/web?consistency=stale');
  t.match(await last.ctl(['host', 'run-alone', '--yes']), { code: 7, stderr: /has a quorum/ });
  await Promise.all(others.map((host) => host.crash()));
  await until('web is frozen', timeoutMs, async () => (await look()).status.reason === 'Frozen');
  t.match(await last.must(['n3xctl', 'cluster', 'status', '--stale']), /host run-alone/);
  t.match(await last.ctl(['host', 'run-alone', '--yes']), { code: 0, stdout: /runs alone now/ });
  await until('web goes on', timeoutMs, async () => (await look()).phase === 'running');
  t.match(await last.must(['n3xctl', 'cluster', 'status', '--stale']), /runs alone/);
  await Promise.all(others.map((host) => host.boot()));
  await lab.isWhole();
  t.notMatch(await last.must(['n3xctl', 'cluster', 'status']), /runs alone/);
});

await t.test('a reboot with --drain moves what can move, and the other VMs wait', async (t) => {
  await lab.isWhole();
  const hostOf = (vm: string) => lab.watch.running(vm)[0]?.host;
  await until('web runs', timeoutMs, async () => hostOf('web') !== undefined);
  const name = hostOf('web') ?? '';
  const other = name === 'n1' ? n2 : n1;
  await createVm(lab, 'db', { args: ['--failover', 'stay', '--host', name] });
  t.match(await other.ctl(['host', 'reboot', name, '--drain'], { timeoutMs }), {
    code: 0,
    stdout: `host ${name}: rebooted and undrained\n`,
    stderr: `wait for ${name}: db\n`,
  });
  await until('both run', timeoutMs, async () => hostOf('db') === name && hostOf('web') !== undefined);
  t.not(hostOf('web'), name);
});

await t.test('a shutdown leaves out a host that has just died, and the cluster comes back with its VM', async (t) => {
  await lab.isWhole();
  await n2.crash();
  // The shutdown may end n3xctl before it prints, so only the hosts tell the result.
  await n1.ctl(['cluster', 'shutdown', '--yes'], { timeoutMs });
  await Promise.all(lab.hosts.map((host) => host.isOff()));
  await until('web is off', timeoutMs, async () => lab.watch.running('web').length === 0);
  await Promise.all(lab.hosts.map((host) => host.boot()));
  await lab.isWhole();
  await until('web runs', timeoutMs, async () => lab.watch.running('web').length === 1);
  await until('all hosts are up', timeoutMs, async () => {
    return (await n1.must(['n3xctl', 'host', 'list'])).match(/^n\d +up /gm)?.length === 3;
  });
  t.same(lab.watch.violations, []);
});
