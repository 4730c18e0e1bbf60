/**
 * What only a real systemd and real addresses can show, on three hosts with n3xd's unit and its defaults: the service, joining,
 * and what becomes of VMs when n3xd is restarted, stopped or hangs. Faults at random: `node tests/hosts/run.ts faults`.
 */
import t from 'tap';
import { until } from '../../e2e/until.ts';
import type { Host } from '../host.ts';
import { Lab } from '../lab.ts';
import { createVm } from '../vm.ts';

const MOVED_MS = 120_000;

const lab = await Lab.start();
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');

/** Waits until the VM runs on another host than `from`, and is reported to; gives its new host. */
async function movedFrom(from: Host, vm: string): Promise<Host> {
  return until(`${vm} runs on another host than ${from.name}`, MOVED_MS, async () => {
    const [seen, ...others] = lab.watch.running(vm);
    return seen !== undefined && others.length === 0 && seen.host !== from.name && lab.host(seen.host);
  });
}

function hostOf(vm: string): Host {
  const [seen] = lab.watch.running(vm);
  if (seen === undefined) throw new Error(`${vm} runs nowhere`);
  return lab.host(seen.host);
}

await t.test('each host joins with a token, and systemd knows n3xd to be ready', async (t) => {
  await lab.form();
  for (const host of lab.hosts) {
    t.match(await host.unit('n3xd.service', ['ActiveState', 'NRestarts']), { ActiveState: /^active$/, NRestarts: '0' });
  }
});

await t.test('a VM whose console ends in a login prompt gets ready under its unit', async (t) => {
  await createVm(lab, 'web', { hasLogin: true });
  const host = hostOf('web');
  t.match(await host.unit('microvm@web.service', ['ActiveState']), { ActiveState: /^active$/ });
});

await t.test('all cables are out for longer than a lease: the VM goes on with the same process', async (t) => {
  const [before] = lab.watch.running('web');
  for (const host of lab.hosts) await host.cable(false);
  await until('web is frozen', MOVED_MS, async () => lab.watch.running('web').length === 0);
  for (const host of lab.hosts) await host.cable(true);
  await until('web goes on', MOVED_MS, async () => lab.watch.running('web').length > 0);
  t.match(lab.watch.running('web'), [{ pid: before?.pid, startTicks: before?.startTicks }]);
});

await t.test('systemctl restart n3xd leaves its process alone', async (t) => {
  const [before] = lab.watch.running('web');
  const host = hostOf('web');
  await host.daemon('restart');
  await until('n3xd reports the VM again', MOVED_MS, async () => {
    const { phase, hostName } = await host.ask<{ phase: string; hostName: string }>('/v1/vms/web');
    return phase === 'running' && hostName === host.name;
  });
  t.same(lab.watch.running('web'), [before]);
});

await t.test('n3xd hangs: its VM is frozen there before it runs elsewhere', async (t) => {
  const host = hostOf('web');
  await host.signalDaemon('SIGSTOP');
  // As each `nixos-rebuild switch` does: the switch must go off with what systemd then reads anew.
  await host.must(['systemctl', 'daemon-reload']);
  await movedFrom(host, 'web');
  await host.signalDaemon('SIGCONT');
  t.same(lab.watch.violations, []);
});

await t.test(
  'n3xd is stopped for longer than a restart takes: its VM is frozen there before it runs elsewhere',
  async (t) => {
    await n1.must(['n3xctl', 'cluster', 'set', 'restart-lease=0']);
    const host = hostOf('web');
    await host.daemon('stop');
    await movedFrom(host, 'web');
    await host.daemon('start');
    t.same(lab.watch.violations, []);
  },
);

await t.test('the directory of the switch is removed while n3xd is down: the VM ends there all the same', async (t) => {
  const host = hostOf('web');
  // Adopted anew: only then is it listed by what n3xd finds, and by nothing that it did itself.
  await host.daemon('restart');
  await host.daemon('stop');
  await host.must(['rm', '-rf', '/run/n3x']);
  await movedFrom(host, 'web');
  await host.daemon('start');
  t.same(lab.watch.violations, []);
});

await t.test('systemd never had to start n3xd again', async (t) => {
  for (const host of lab.hosts) {
    t.match(await host.unit('n3xd.service', ['ActiveState', 'NRestarts']), { ActiveState: /^active$/, NRestarts: '0' });
  }
});
