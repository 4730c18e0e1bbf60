/** A real QEMU whose share is on a real pool, as the observer of its host sees it. */
import { mkdir, writeFile } from 'node:fs/promises';
import { machine } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ObservedVm } from '@n3x/core/ports/driver';
import t from 'tap';
import { exec } from '../../../base/exec.ts';
import { FenceDirectory } from '../../fence/fence-directory.ts';
import { withControl } from '../../guests/guest-pause.ts';
import { DataHost, SHARE, wiki } from '../../storage/declared/test-host.ts';
import { FrozenVms } from '../frozen-vms.ts';
import { Observer } from '../observer.ts';
import { DirectSupervisor } from '../supervise/direct-supervisor.ts';

t.setTimeout(300_000);

await t.test('a guest is paused before the pool of its share is full, and loses no write', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4', pool: 'xfs' });
  await host.adopt(SHARE);
  await host.start([SHARE]);
  const { layout } = host.host;
  const runner = join(host.root, 'runner');
  await mkdir(join(runner, 'bin'), { recursive: true });
  const qemu = `qemu-system-${machine()} -M none -nodefaults -display none -qmp unix:qmp.sock,server=on,wait=off`;
  await writeFile(join(runner, 'bin/microvm-run'), `#!/bin/sh\nexec ${qemu}\n`, { mode: 0o755 });
  const fence = await FenceDirectory.open(join(host.root, 'run'), join(host.directory, '..'));
  const nothing = () => undefined;
  const supervisor = new DirectSupervisor({ layout, fence, environment: () => ({}), onExit: nothing, log: nothing });
  let seen: ObservedVm | undefined;
  const startObserver = (): Observer => {
    const observer = new Observer({
      layout,
      exec,
      supervisorOf: () => supervisor,
      supervisor,
      frozen: new FrozenVms(() => fence),
      poolRoom: (pool) => host.store.room(pool),
      onObserved: ([vm]) => {
        seen = vm;
      },
      onError: (error) => t.fail(String(error)),
    });
    observer.watch([wiki([SHARE])]);
    observer.start();
    return observer;
  };
  await layout.setLink('wiki', 'booted', runner);
  await supervisor.start('wiki', runner, { restarts: 0, generation: 1, again: false, fenced: false });
  let observer = startObserver();
  await observer.observe();
  const stop = (): void => {
    // A check that is under way must start no probe.
    observer.watch([]);
    observer.stop();
  };
  const guest = { name: 'wiki', pid: seen?.process?.pid ?? 0, hypervisor: 'qemu' };
  const runState = () => withControl(guest, (control) => control.runState());
  const shows = async (wanted: string | undefined) => {
    while (seen?.process === undefined || seen.runState !== wanted) await sleep(20);
    return seen;
  };
  try {
    // The guest is paused below 8 MiB. It is the host's cache that takes the pool there.
    const { freeBytes } = await host.store.room('default');
    host.sh(`sync -f persist; fallocate -l ${freeBytes - 20 * 1_048_576} ${host.pool}/../filler`);
    await observer.observe();
    t.equal(await runState(), 'running');
    host.sh('head -c 14M /dev/urandom | tee ../new >persist/new');
    await shows('io-error');
    t.equal(await runState(), 'paused');
    t.match(seen, { unhealthy: true, said: /disk with its volumes is full/ });
    stop();
    seen = undefined;
    observer = startObserver();
    await shows('io-error');
    host.sh(`sync -f persist; rm ${host.pool}/../filler`);
    t.notOk((await shows(undefined)).unhealthy);
    t.equal(await runState(), 'running', 'also the next n3xd lets it continue');
  } finally {
    stop();
    process.kill(guest.pid, 'SIGKILL');
  }
  await host.stop();
  await host.start([SHARE]);
  t.equal(host.sh('cmp ../new persist/new'), '');
});
