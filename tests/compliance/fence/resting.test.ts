/** Far from its deadline, the watchdog sleeps until a file changes. */
import { readFileSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { signalProcess } from '@n3x/agent/base/exec';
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
  const waiter = async () =>
    (await readdir('/proc')).find((pid) => new RegExp(`\\(n3x-waiter\\) . ${watchdog} `).test(readProc(`${pid}/stat`)));
  await host.until(async () => (await waiter()) !== undefined);
  return { host, deadline, watchdog, waiter };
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
  const { host, deadline, waiter } = await restingHost(t);
  await host.startVm('a', true);
  t.same(await host.arm(deadline + 2_000), { ok: true });
  // The new file has woken it, so it sleeps again only after it has read that.
  await host.until(async () => /\) S /.test(readProc(`${await waiter()}/stat`)));
  await host.loseDaemon('killed');
  await rm(join(host.base, 'run'), { recursive: true });
  await host.until(async () => !(await host.runs('a')));
  t.ok(host.now() >= deadline + 2_000, 'not before the later deadline');
});

t.test('the watchdog does not need its waiter', async (t) => {
  const { host, deadline, waiter } = await restingHost(t);
  await host.startVm('a', true);
  await host.loseDaemon('killed');
  await host.until(async () => {
    signalProcess(Number((await waiter()) ?? 0), 'SIGKILL');
    return !(await host.runs('a'));
  });
  t.ok(host.now() >= deadline, 'not before the deadline');
});
