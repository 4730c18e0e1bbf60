/** The trial of the watchdog, by which a host gets fenced VMs or none. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Fencing } from '@n3x/agent/daemon/fencing';
import { FenceDirectory } from '@n3x/agent/drivers/fence/fence-directory';
import { type FenceTrial, tryFence } from '@n3x/agent/drivers/fence/trial';
import { WatchdogUnit } from '@n3x/agent/drivers/fence/watchdog-unit';
import t, { type Test } from 'tap';
import { prepare } from './systemd-scripts.ts';

async function setUp(t: Test): Promise<{ base: string; directory: FenceDirectory }> {
  const base = await mkdtemp(join(tmpdir(), 'n3x-trial-'));
  t.teardown(() => rm(base, { recursive: true, force: true, maxRetries: 5 }));
  const { PATH } = process.env;
  t.teardown(() => {
    process.env.PATH = PATH;
  });
  process.env.PATH = (await prepare(base)).PATH;
  return { base, directory: await FenceDirectory.open(join(base, 'run'), join(base, 'vms'), join(base, 'units')) };
}

t.test('a watchdog that begins to count before systemd-run has answered works', async (t) => {
  const { base, directory } = await setUp(t);
  await writeFile(join(base, 'slow'), '');
  t.match(await tryFence(directory, (where) => new WatchdogUnit(where)), { works: true });
});

t.test('a trial that failed is repeated until it works', async (t) => {
  const { base, directory } = await setUp(t);
  await writeFile(join(base, 'refuse'), '');
  const fencing = new Fencing(directory, 'systemd', { log: () => undefined, fatal: () => undefined }, () => undefined);
  const seen: FenceTrial[] = [];
  await new Promise<void>((resolve) => {
    fencing.try((trial) => {
      seen.push(trial);
      if (trial.works) resolve();
      else void rm(join(base, 'refuse'), { force: true });
    });
  });
  t.match(seen[0], { works: false, message: /Failed to start transient service unit/ });
  await fencing.close();
});
