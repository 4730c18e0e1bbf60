import { chmod, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ObservedVm } from '@n3x/core/ports/driver';
import t from 'tap';
import { FenceDirectory } from '../drivers/fence/fence-directory.ts';
import { Layout } from '../drivers/microvm/layout.ts';
import { FrozenVms } from '../drivers/vm/frozen-vms.ts';
import { Observer } from '../drivers/vm/observer.ts';
import { DirectSupervisor } from '../drivers/vm/supervise/direct-supervisor.ts';
import { bootedAtMs, loadOrStoreBootTime } from './boot-wall.ts';
import { exec } from './exec.ts';
import { ticksMs } from './process-identity.ts';
import { scratch } from './test-scratch.ts';

const journal = { log: () => undefined, fatal: () => process.exit(1) };

t.test('all daemons of one boot count from the same wall time, and the next boot has another', async (t) => {
  const path = join(await scratch(t), 'clock.json');
  await loadOrStoreBootTime(path, journal);
  const kept = JSON.parse(await readFile(path, 'utf8'));
  await writeFile(path, JSON.stringify({ ...kept, bootedAtMs: 5 }));
  t.equal(await loadOrStoreBootTime(path, journal), 5, 'whatever the clock says by now');
  await writeFile(path, JSON.stringify({ bootId: 'another', bootedAtMs: 5 }));
  t.not(await loadOrStoreBootTime(path, journal), 5);
  await writeFile(path, 'damaged');
  t.not(await loadOrStoreBootTime(path, journal), 5);
});

t.test('the start of a process is told by the kernel, whatever wall time its marker has', async (t) => {
  const directory = await scratch(t);
  const runner = join(directory, 'runner');
  await mkdir(join(runner, 'bin'), { recursive: true });
  await writeFile(join(runner, 'bin/microvm-run'), '#!/bin/sh\nexec sleep 600\n');
  await chmod(join(runner, 'bin/microvm-run'), 0o755);
  const stateDir = join(directory, 'vms');
  const layout = new Layout({ stateDir, gcrootsDir: join(directory, 'roots'), owner: undefined, bootedAtMs: 1e12 });
  await layout.create('vm', { format: 1, uid: 'u', epoch: 1, builtGeneration: 1, restarts: 0, volumes: [], run: null });
  const fence = await FenceDirectory.open(join(directory, 'run'), stateDir);
  const supervisor = new DirectSupervisor({
    layout,
    fence,
    environment: () => ({}),
    log: () => undefined,
    onExit: () => undefined,
  });
  t.teardown(() => supervisor.stop('vm', 0));
  await supervisor.start('vm', runner, { restarts: 0, generation: 1, again: true, fenced: false });
  const { run, again = [] } = await layout.updateMarker('vm', (marker) => ({
    ...marker,
    // As an earlier n3xd wrote it, before the clock was set.
    run: marker.run === null ? null : { ...marker.run, startedAtMs: bootedAtMs() - 1e10 },
  }));
  let seen: readonly ObservedVm[] = [];
  const observer = new Observer({
    layout,
    exec,
    supervisor,
    supervisorOf: () => supervisor,
    frozen: new FrozenVms(() => fence),
    onObserved: (vms) => {
      seen = vms;
    },
    onError: (error) => t.fail(String(error)),
  });
  await observer.observe();
  observer.stop();
  t.match(seen, [
    { process: { startedAtMs: ticksMs(run?.startTicks ?? '') }, managed: { again: [(again[0] ?? 0) - 1e12] } },
  ]);
});
