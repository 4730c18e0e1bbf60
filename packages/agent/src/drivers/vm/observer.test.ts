import { chmod, mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ObservedVm } from '@n3x/core/ports/driver';
import t, { type Test } from 'tap';
import { exec } from '../../base/exec.ts';
import { KernelEvents } from '../../base/kernel-events.ts';
import { scratch } from '../../base/test-scratch.ts';
import { FenceDirectory } from '../fence/fence-directory.ts';
import { Layout } from '../microvm/layout.ts';
import { FrozenVms } from './frozen-vms.ts';
import { Observer } from './observer.ts';
import { DirectSupervisor } from './supervise/direct-supervisor.ts';
import { eventually } from './test-host.ts';
import { QEMU_ON_FULL_DISK } from './test-qemu.ts';

/** A VM named `vm` that a supervisor has started, and an observer for it. */
async function started(t: Test, scripts: Readonly<Record<string, (directory: string) => string>>) {
  const directory = await scratch(t);
  const stateDir = join(directory, 'vms');
  const layout = new Layout({ stateDir, gcrootsDir: join(directory, 'roots'), owner: undefined });
  const runner = join(directory, 'runner');
  await mkdir(join(runner, 'bin'), { recursive: true });
  for (const [name, text] of Object.entries(scripts)) {
    await writeFile(join(runner, 'bin', name), `#!/bin/sh\n${text(directory)}\n`);
    await chmod(join(runner, 'bin', name), 0o755);
  }
  await layout.create('vm', { format: 1, uid: 'u', epoch: 1, builtGeneration: 1, restarts: 0, volumes: [], run: null });
  const fence = await FenceDirectory.open(join(directory, 'run'), stateDir);
  const supervisor = new DirectSupervisor({
    layout,
    fence,
    environment: () => ({}),
    onExit: () => undefined,
    log: () => undefined,
  });
  let seen: ObservedVm | undefined;
  const observer = new Observer({
    layout,
    supervisor,
    supervisorOf: () => supervisor,
    exec,
    frozen: new FrozenVms(() => fence),
    onObserved: ([vm]) => {
      seen = vm;
    },
    onError: (error) => t.fail(String(error)),
  });
  t.teardown(() => observer.stop());
  await supervisor.start('vm', runner, { restarts: 0, generation: 1, again: false, fenced: false });
  const inspect = async (): Promise<ObservedVm | undefined> => {
    await observer.observe();
    return seen;
  };
  return { directory, layout, fence, supervisor, observer, inspect, seen: () => seen };
}

t.test('a VM counts as running until n3xd has recorded how it ended', async (t) => {
  const { directory, layout, supervisor, inspect } = await started(t, {
    'microvm-run': () => 'exec sleep 1000',
    // What undoes the VM's network takes a while, and comes before the record.
    'tap-down': (directory) => `while [ ! -e '${join(directory, 'go')}' ]; do sleep 0.02; done`,
  });
  const pid = (await inspect())?.process?.pid ?? 0;
  process.kill(pid, 'SIGKILL');
  await eventually(async () => (await supervisor.inspect('vm', await layout.managed('vm', 'u'))) === undefined);
  t.match(await inspect(), { process: { pid }, lastExit: undefined });
  await writeFile(join(directory, 'go'), '');
  await eventually(async () => (await inspect())?.process === undefined);
  t.match(await inspect(), { lastExit: { code: null, signal: 'SIGKILL' } });
});

t.test('a guest that is paused on a full disk is unhealthy until there is room', async (t) => {
  const { layout, inspect } = await started(t, {
    'microvm-run': () =>
      `exec '${process.execPath}' -e "$(cat <<'END'\n${QEMU_ON_FULL_DISK}\nEND\n)" -- -qmp unix:vm.sock,server`,
  });
  const { pid } = (await inspect())?.process ?? { pid: 0 };
  t.teardown(() => process.kill(pid, 'SIGKILL'));
  await eventually(async () => (await inspect())?.unhealthy === true);
  t.match(await inspect(), {
    said: /^the guest is paused, because the disk with its volumes is full: free some space/,
  });
  await writeFile(layout.path('vm', 'room'), '');
  await eventually(async () => (await inspect())?.unhealthy !== true);
  t.match(await inspect(), { process: { pid } });
});

t.test('a new entry in the list of VMs causes a look at that VM alone', async (t) => {
  const { observer, inspect } = await started(t, { 'microvm-run': () => 'exec sleep 1000' });
  const pid = (await inspect())?.process?.pid;
  t.teardown(() => pid !== undefined && process.kill(pid, 'SIGKILL'));
  const refreshes = t.capture(observer, 'refresh');
  const list = [{ name: 'vm', uid: 'other' }, { name: 'elsewhere' }] as never;
  observer.watch(list);
  observer.watch(list);
  t.same(
    refreshes().map(({ args }) => args),
    [['vm']],
  );
});

t.test('what happens to a VM is noticed without a request', async (t) => {
  const { layout, fence, observer, seen } = await started(t, { 'microvm-run': () => 'exec sleep 1000' });
  await fence.restore();
  observer.start();
  await eventually(async () => seen()?.process !== undefined);
  const pid = seen()?.process?.pid ?? 0;
  await fence.noteFreeze('vm', pid, 0);
  process.kill(pid, 'SIGSTOP');
  await eventually(async () => seen()?.frozen === true);
  process.kill(pid, 'SIGCONT');
  await eventually(async () => seen()?.frozen === undefined);
  await symlink('/', layout.path('vm', 'current'));
  await eventually(async () => seen()?.currentRunner === '/');
  process.kill(pid, 'SIGKILL');
  await eventually(async () => seen()?.process === undefined);
  t.has(seen(), { lastExit: { signal: 'SIGKILL' } });
});

t.test('a VM that could not be read, or whose end is not recorded yet, needs no sign for its next look', async (t) => {
  t.capture(KernelEvents.prototype, 'changed', () => ({ begun: Promise.resolve(), end: () => undefined }));
  const { directory, layout, observer, seen } = await started(t, {
    'microvm-run': () => 'exec sleep 1000',
    'tap-down': (directory) => `while [ ! -e '${join(directory, 'go')}' ]; do sleep 0.02; done`,
  });
  observer.watch([{ name: 'vm', uid: 'other' } as never]);
  const reads = t.capture(layout, 'claim', async () => ({ kind: 'foreign' }) as const);
  observer.start();
  await eventually(async () => seen() !== undefined);
  t.equal(seen()?.managed, undefined);
  reads.restore();
  await eventually(async () => seen()?.process !== undefined);
  process.kill(seen()?.process?.pid ?? Number.NaN, 'SIGKILL');
  const looks = t.capture(layout, 'readFile', layout.readFile);
  await eventually(async () => looks().length > 0);
  await writeFile(join(directory, 'go'), '');
  await eventually(async () => seen()?.process === undefined);
  t.has(seen(), { lastExit: { signal: 'SIGKILL' } });
});
