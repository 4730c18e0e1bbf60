/** The records of a real fencing watchdog about the VMs that it has ended. */
import { join } from 'node:path';
import { signalGroup } from '@n3x/agent/base/exec';
import { readProcess } from '@n3x/agent/base/process-identity';
import { FenceDirectory } from '@n3x/agent/drivers/fence/fence-directory';
import t from 'tap';
import type { RealHost } from './real-host.ts';

/** Long enough to end a VM by hand first. */
const SOON_MS = 5_000;
const LATER_MS = 600_000;

/** Runs the test on hosts from `make`. */
export function endedProcesses(name: string, make: () => Promise<RealHost>): void {
  t.test(`${name}: it says which VMs it has ended, and no others`, { buffered: true }, async (t) => {
    const host = await make();
    t.teardown(() => host.stop());
    t.same(await host.arm(host.now() + LATER_MS), { ok: true });
    const started = new Map<string, { pid: number; startTicks: string }>();
    for (const [vm, fenced] of [
      ['a', true],
      ['b', true],
      ['bystander', false],
      ['taken', false],
    ] as const) {
      await host.startVm(vm, fenced);
      if (vm === 'taken') await host.pass(vm, 'adopt');
      const pid = await host.pid(vm);
      started.set(vm, { pid, startTicks: (await readProcess(pid))?.startTicks ?? '' });
    }
    t.same(await host.arm(host.now() + SOON_MS), { ok: true });
    await host.loseDaemon('killed');
    // Like the kernel when memory runs out, after the daemon has ended. So nobody sees how the process ends.
    signalGroup(started.get('b')?.pid, 'SIGKILL');
    await host.until(async () => !(await host.runs('a')) && !(await host.runs('taken')));
    const { base } = host;
    const directory = await FenceDirectory.open(join(base, 'run'), join(base, 'vms'), join(base, 'units'));
    const ended: string[] = [];
    for (const [vm, { pid, startTicks }] of started) {
      if (await directory.hasKilledProcess(pid, (ticks) => ticks === startTicks)) ended.push(vm);
    }
    t.same(ended, ['a', 'taken']);
  });
}
