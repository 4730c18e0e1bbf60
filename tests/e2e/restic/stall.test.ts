/** How the backup driver tells a slow prune from one that hangs. */
import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { Stall } from '@n3x/agent/backups/stall';
import t from 'tap';

t.test('a process that moves no bytes is alive while its counters change', async (t) => {
  const idle = spawn('sleep', ['600']);
  t.teardown(() => void idle.kill());
  const stall = new Stall(3000);
  // What it reads at its start does not count.
  stall.printed(1e9);
  const look = async (line: string): Promise<boolean> => {
    await sleep(100);
    stall.noteCounters(line);
    return await stall.isOver(idle.pid ?? 0);
  };
  for (let step = 10; step < 45; step++) t.notOk(await look(`[0:${step}] ${step} / 99 files deleted\n`));
  let looks = 0;
  while (looks < 45 && !(await look(`[1:${10 + looks}] 45 / 99 files deleted\n`))) looks++;
  t.ok(looks < 45, 'its time alone is no progress');
});
