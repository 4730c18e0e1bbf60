/** Writes at the same time, and thaws whose programs fail or hang. `tests/compliance/fence` has those that work. */
import { execFileSync, spawn } from 'node:child_process';
import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { bootMs } from '../../base/boot-clock.ts';
import { readProcess } from '../../base/process-identity.ts';
import { scratch } from '../../base/test-scratch.ts';
import { FenceDirectory } from './fence-directory.ts';
import { hundredths } from './watchdog.ts';

const LATER_MS = 600_000;

/** A stopped process under a watchdog with a lease, on a host where `program` is this script. */
async function stopped(t: Test, program: string, script: string) {
  const base = await scratch(t);
  await mkdir(join(base, 'bin'));
  await writeFile(join(base, 'bin', program), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const { PATH } = process.env;
  process.env['PATH'] = `${base}/bin:${PATH}`;
  const child = spawn('sleep', ['1000'], { detached: true });
  t.teardown(() => {
    process.env['PATH'] = PATH;
    child.kill('SIGKILL');
  });
  const pid = child.pid ?? 0;
  const isStopped = async () => (await readProcess(pid))?.state === 'T';
  child.kill('SIGSTOP');
  while (!(await isStopped())) await sleep(5);
  const directory = await FenceDirectory.open(join(base, 'run'), join(base, 'vms'));
  await directory.write('deadline', String(hundredths(bootMs() + LATER_MS)));
  const thaw = (leaseMs = LATER_MS) => directory.thaw('db', { id: 'its-run', pid }, bootMs() + leaseMs);
  return { base, thaw, isStopped };
}

t.test('nothing goes on after a failed search, which may have missed a helper', async (t) => {
  const { thaw, isStopped } = await stopped(t, 'grep', 'exit 2');
  await t.rejects(thaw(), /grep could not search/);
  t.ok(await isStopped());
});

t.test('nothing goes on if the lease ends during the search', async (t) => {
  const { thaw, isStopped } = await stopped(t, 'grep', 'sleep 1; echo /proc/self/cmdline');
  t.equal(await thaw(500), false);
  t.ok(await isStopped());
});

t.test('a thaw does not wait for the disk with its notes', async (t) => {
  const { base, thaw, isStopped } = await stopped(t, 'rm', 'while [ -e "$0" ]; do sleep 0.1; done');
  t.equal(await thaw(), true);
  t.notOk(await isStopped());
  t.match(execFileSync('pgrep', ['-f', `${base}/run`], { encoding: 'utf8' }), /\d/, 'the script still runs');
});

t.test('a restore beside new entries fails no write, and leaves the newest of each', async (t) => {
  const base = await scratch(t);
  const directory = await FenceDirectory.open(join(base, 'run'), join(base, 'vms'));
  const units = Array.from({ length: 20 }, (_, at) => `microvm@vm${at}.service`);
  const change = async (unit: string, at: number) => {
    await directory.listUnit(unit);
    await (at % 2 === 0 ? directory.unlistUnit(unit) : directory.listUnit(unit, { pid: 7, startTicks: '9' }));
  };
  for (let round = 0; round < 10; round++) {
    for (const unit of units) await directory.unlistUnit(unit);
    await Promise.all(
      units.flatMap((unit, at) => [directory.restore(), change(unit, at), directory.write('deadline', '1')]),
    );
    const kept = units.filter((_, at) => at % 2 === 1);
    t.same((await readdir(join(directory.path, 'units'))).sort(), kept.toSorted());
    t.same(
      await Promise.all(kept.map((unit) => directory.read(join('units', unit)))),
      kept.map(() => '7 9'),
    );
  }
});
