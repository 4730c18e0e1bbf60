import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { readProcess } from '../../base/process-identity.ts';
import { FrozenVms } from './frozen-vms.ts';

/** VMs that share one stopped process, and a watchdog whose thaws last until the test ends them. */
async function host(t: Test) {
  const child = spawn('sleep', ['1000']);
  t.teardown(() => void child.kill('SIGKILL'));
  const pid = child.pid ?? 0;
  child.kill('SIGSTOP');
  while ((await readProcess(pid))?.state !== 'T') await sleep(5);
  const thaws: { name: string; untilMs: number; end(isInTime: boolean): void }[] = [];
  const frozen = new FrozenVms(() => ({
    freezeNotes: '',
    frozenAtMs: async () => 1,
    thaw: (name, _run, untilMs) => new Promise((end) => thaws.push({ name, untilMs, end })),
  }));
  return {
    frozen,
    pid,
    thaws,
    ask: (name: string, untilMs: number) => frozen.thaw(name, async () => ({ id: 'run', pid }), untilMs),
    async started(count: number) {
      while (thaws.length < count) await sleep(5);
    },
  };
}

t.test('renewals during a late thaw make one more attempt, with the newest lease', async (t) => {
  const { thaws, ask, started } = await host(t);
  const first = ask('db', 1);
  await started(1);
  for (const untilMs of [2, 3, 4]) t.equal(await ask('db', untilMs), false);
  thaws[0]?.end(false);
  await started(2);
  thaws[1]?.end(true);
  t.equal(await first, true);
  t.same(
    thaws.map(({ untilMs }) => untilMs),
    [1, 4],
  );
});

t.test('a VM that has waited for its turn uses the newest lease', async (t) => {
  const { frozen, pid, thaws, ask, started } = await host(t);
  const others = ['a', 'b', 'c', 'd'].map((name) => ask(name, 1));
  await started(4);
  const last = ask('e', 1);
  // Without a limit, its thaw would begin after one poll.
  for (let polls = 0; polls < 10; polls++) await frozen.poll('other', pid);
  t.equal(thaws.length, 4);
  await ask('e', 2);
  await ask('e', 3);
  for (const { end } of thaws) end(true);
  await Promise.all(others);
  await started(5);
  thaws[4]?.end(true);
  t.equal(await last, true);
  t.match(thaws.slice(4), [{ name: 'e', untilMs: 3 }]);
  t.equal(thaws.length, 5);
});

t.test('a failed attempt does not keep the next lease from trying', async (t) => {
  const { frozen, thaws, ask, started } = await host(t);
  await t.rejects(frozen.thaw('db', () => Promise.reject(new Error('EIO')), 1));
  const next = ask('db', 2);
  await started(1);
  thaws[0]?.end(true);
  t.equal(await next, true);
});
