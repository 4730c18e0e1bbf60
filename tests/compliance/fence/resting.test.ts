/** Far from its deadline, the watchdog sleeps until a file changes. */
import { readFileSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { signalGroup, signalProcess } from '@n3x/agent/base/exec';
import t, { type Test } from 'tap';
import { RealHost } from './real-host.ts';

/** Far enough for a rest. */
const FAR_MS = 12_000;

t.setTimeout(300_000);

function readProc(path: string): string {
  try {
    return readFileSync(`/proc/${path}`, 'utf8');
  } catch {
    return '';
  }
}

/** A host whose watchdog rests. */
async function restingHost(t: Test) {
  const host = await RealHost.create('direct');
  t.teardown(() => host.stop());
  const deadline = host.now() + FAR_MS;
  t.same(await host.arm(deadline), { ok: true });
  const [watchdog = 0] = await host.watchdogs();
  const child = async (name: string, command: RegExp): Promise<number> => {
    const stat = new RegExp(`\\(${name}\\) . ${watchdog} `);
    const isIt = (pid: string) => stat.test(readProc(`${pid}/stat`)) && command.test(readProc(`${pid}/cmdline`));
    let found: string | undefined;
    await host.until(async () => {
      found = (await readdir('/proc')).find(isIt);
      return found !== undefined;
    });
    return Number(found);
  };
  const waiter = await child('n3x-waiter', /./);
  // Its short sleeps have two decimals.
  const sleeper = await child('sleep', /\.\d(?!\d)/);
  return { host, deadline, watchdog, waiter, sleeper };
}

t.test('the freezer learns of a VM and of a later deadline, also without its watchdog', async (t) => {
  const { host, deadline, watchdog } = await restingHost(t);
  await host.order({ type: 'startFreezable', name: 'a', graceMs: 0 });
  t.same(await host.arm(deadline + 2_000), { ok: true });
  await host.loseDaemon('killed');
  signalProcess(watchdog, 'SIGSTOP');
  await host.until(() => host.isFrozen('a'));
  t.ok(host.now() >= deadline + 2_000, 'not before the later deadline');
});

t.test('a later deadline counts although the directory goes', async (t) => {
  const { host, deadline, watchdog, waiter } = await restingHost(t);
  await host.startVm('a', true);
  t.same(await host.arm(deadline + 2_000), { ok: true });
  // The new file wakes one after the other, so each sleeps again only after it has read that.
  for (const pid of [waiter, watchdog]) await host.until(async () => /\) S /.test(readProc(`${pid}/stat`)));
  await host.loseDaemon('killed');
  await rm(join(host.base, 'run'), { recursive: true });
  await host.until(async () => !(await host.runs('a')));
  t.ok(host.now() >= deadline + 2_000, 'not before the later deadline');
});

for (const signal of ['SIGKILL', 'SIGSTOP'] as const) {
  t.test(`the watchdog does not need its waiter, which gets ${signal}`, async (t) => {
    const { host, deadline, watchdog, waiter } = await restingHost(t);
    await host.startVm('a', true);
    signalProcess(waiter, signal);
    t.same(await host.arm(deadline + 2_000), { ok: true });
    await host.loseDaemon('killed');
    await host.until(async () => !(await host.runs('a')));
    t.ok(host.now() >= deadline + 2_000, 'not before the later deadline');
    signalGroup(watchdog, 'SIGKILL');
  });
}

t.test('the waiter wakes a watchdog whose sleep stands still, as during a suspend', async (t) => {
  const { host, deadline, waiter, sleeper } = await restingHost(t);
  signalProcess(sleeper, 'SIGSTOP');
  await host.startVm('a', true);
  await host.loseDaemon('killed');
  await host.until(async () => !(await host.runs('a')));
  t.ok(host.now() >= deadline, 'not before the deadline');
  await host.until(async () => [waiter, sleeper].every((pid) => readProc(`${pid}/cmdline`) === ''));
  t.pass('both end with the watchdog');
});
