/** What a backup and a replica read after their VM has rebooted, migrated or crashed. */
import { readFile } from 'node:fs/promises';
import { signalProcess } from '@n3x/agent/base/exec';
import { keyFile } from '../e2e/backup-tools.ts';
import { backUp } from '../e2e/disk-faults/known-disk.ts';
import { MIB, Scene } from '../e2e/disk-faults/scene.ts';
import type { Figure } from './figure.ts';
import { round } from './statistics.ts';

const SIZES_MIB = [50, 500];
/** Each event has a write before it and one after it, in two chunks of a backup. */
const CHANGED_MIB = 8;

async function measure(sizeMib: number): Promise<Figure[]> {
  await using stack = new AsyncDisposableStack();
  const teardown = (work: () => unknown) => stack.defer(async () => void (await work()));
  const scene = await Scene.start({ teardown }, 'ext4');
  const { cluster } = scene;
  await scene.create('db', sizeMib, '--failover stay');
  const write = async (offsetMib: number, kib: number) =>
    scene.io(await scene.settled('db'), 'db', [`write -q -P ${1 + (offsetMib % 250)} ${offsetMib}M ${kib}k`, 'flush']);
  for (let at = 0; at < sizeMib; at += 10) await write(at, 10_240);
  await scene.ctl('volume set db/data replicate=5s');
  await scene.ctl(
    `backup target create vault ${cluster.directory}/vault --key-file ${await keyFile(cluster.directory)}`,
  );
  const replicated = async (): Promise<void> => {
    const sinceMs = Date.now();
    await scene.vmWhen('db', 'has a replica', ({ replicas }) => (replicas?.newest?.atMs ?? 0) > sinceMs);
  };
  const readMib = (): Promise<number[]> =>
    Promise.all(
      [0, 1].map(async (at) => {
        const text = await readFile(`/proc/${cluster.host(at).pid}/io`, 'utf8');
        return Number(/^rchar: (\d+)/m.exec(text)?.[1]) / MIB;
      }),
    );
  const replaced = async (end: (pid: number) => Promise<unknown>): Promise<void> => {
    const { pid = 0 } = (await cluster.host(2).vm('db')).status;
    await end(pid);
    await scene.vmWhen('db', 'restarts', (vm) => vm.phase === 'running' && vm.status.pid !== pid);
  };
  const reset = async (): Promise<void> => {
    using monitor = await scene.monitor(await scene.settled('db'), 'db');
    await monitor.runMonitorLine('system_reset').catch(() => undefined);
  };
  const events = {
    'a reboot': () => replaced(reset),
    'a live migration': () => scene.ctl('vm migrate db --to n2 --live --wait'),
    'a crash': () => replaced(async (pid) => signalProcess(pid, 'SIGKILL')),
  };
  await replicated();
  await backUp(scene);
  const figures: Figure[] = [];
  for (const [at, [event, happen]] of Object.entries(events).entries()) {
    const before = await readMib();
    await write(at, 4);
    await happen();
    await write(32 + at, 4);
    await replicated();
    const name = `${sizeMib} MiB, after ${event}`;
    const [first = 0, second = 0] = (await readMib()).map((mib, host) => mib - (before[host] ?? 0));
    const read = `${name}: read by both daemons until the next replica`;
    figures.push(
      { name: read, value: round(first + second), unit: 'MiB' },
      { name: `${read}: by the first host`, value: round(first), unit: 'MiB' },
    );
    const value = round((await backUp(scene)) / CHANGED_MIB);
    const aim = event !== 'a crash' && { aim: 'at most 1' };
    figures.push({ name: `${name}: read by the backup, relative to the changed chunks`, value, unit: '', ...aim });
  }
  return figures;
}

/** Needs root. */
export async function benchChanges(): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const sizeMib of SIZES_MIB) figures.push(...(await measure(sizeMib)));
  return figures;
}
