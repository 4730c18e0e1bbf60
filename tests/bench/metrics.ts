/**
 * What a scrape costs the event loop of a leader with 200 VMs, in CPU time of its thread. The state is simulated. The usage
 * comes from the kernel, for 200 real processes. Each has a runner with a tap.
 */
import { spawn } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { UsageMeter } from '@n3x/agent/drivers/usage/usage-meter';
import { EVERYTHING } from '@n3x/agent/observe/metrics/scope';
import { assert } from '@n3x/core/base/assert';
import { SIMULATED_FACTS, SIMULATED_SETTINGS } from '@n3x/sim/world/host-facts';
import { MeteredWorld } from '../monitoring/simulated.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const VMS = 200;
const ROUNDS = 15;
/** Longer than a sample of the usage stays fresh. */
const PAUSE_MS = 550;

function cpuMs(): number {
  // This call makes the kernel count the current time slice.
  process.cpuUsage();
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

async function longestTurnMs(work: () => Promise<unknown>): Promise<number> {
  let isDone = false;
  let longest = 0;
  let last = cpuMs();
  const done = work().finally(() => {
    isDone = true;
  });
  while (!isDone) {
    await nextTurn();
    const now = cpuMs();
    longest = Math.max(longest, now - last);
    last = now;
  }
  await done;
  return longest;
}

/** Watching the turns costs time itself, so the total comes from separate scrapes. */
async function measure(
  name: string,
  work: () => Promise<unknown>,
  before: () => Promise<unknown>,
): Promise<[Figure, ...Figure[]]> {
  const totals: number[] = [];
  const turns: number[] = [];
  for (let number = -5; number < ROUNDS; number++) {
    await before();
    const began = cpuMs();
    await work();
    const total = cpuMs() - began;
    await before();
    const turn = await longestTurnMs(work);
    if (number < 0) continue;
    totals.push(total);
    turns.push(turn);
  }
  return [
    { name, value: round(median(totals)), unit: 'ms' },
    { name: `${name}: longest hold-up of n3xd, median`, value: round(median(turns)), unit: 'ms' },
    { name: `${name}: longest hold-up of n3xd, worst`, value: round(Math.max(...turns)), unit: 'ms' },
  ];
}

function enlarge(cluster: MeteredWorld, name: string, vcpu: number): void {
  const settings = { ...SIMULATED_SETTINGS, capacity: { vcpu } };
  cluster.host(name).input({ type: 'hostInfo', addresses: [`/memory/${name}`], settings, facts: SIMULATED_FACTS });
  cluster.run(2);
}

/** Three large hosts. All VMs run on the first. */
function crowded(names: readonly string[]): MeteredWorld {
  const cluster = new MeteredWorld(3);
  enlarge(cluster, 'n1', VMS);
  for (const other of ['n2', 'n3']) enlarge(cluster, other, 0);
  for (const name of names) cluster.create(name);
  cluster.run(60);
  for (const other of ['n2', 'n3']) enlarge(cluster, other, VMS);
  return cluster;
}

export async function benchMetrics(): Promise<Figure[]> {
  const names = Array.from({ length: VMS }, (_, number) => `web-${number}`);
  const cluster = crowded(names);
  const guests = names.map((name) => ({ name, child: spawn('sleep', ['900'], { stdio: 'ignore' }) }));
  const runners = await mkdtemp(join(tmpdir(), 'n3x-runners-'));
  const processes = guests.map(({ name, child }) => ({
    name,
    uid: `uid-${name}`,
    pid: child.pid ?? 0,
    runner: join(runners, name),
  }));
  const usage = new UsageMeter(() => processes);
  try {
    for (const { name, runner } of processes) {
      await mkdir(join(runner, 'share/microvm'), { recursive: true });
      await writeFile(join(runner, 'share/microvm/tap-interfaces'), `${name}\n`);
    }
    const exporter = () =>
      cluster.exporter(cluster.host('n1'), {
        usage,
        pools: [{ name: 'default', path: import.meta.dirname }],
      });
    let whole = exporter();
    const sample = await usage.sample();
    const sampled = cluster.exporter(cluster.host('n1'), { usage: { sample: async () => sample } });
    const write = () => sampled.text({ ...EVERYTHING, host: false });
    const text = String(await write());
    assert(text.match(/^n3x_vm_memory_bytes/gm)?.length === VMS, 'all VMs are measured');
    const writing = await measure('writing the metrics of the VMs', write, () => sleep(20));
    const change = (): Promise<void> => {
      cluster.send({ type: 'vmRestart', name: 'web-0' });
      cluster.run(15);
      whole = exporter();
      return sleep(3 * PAUSE_MS);
    };
    const forget = (): Promise<void> => {
      usage.close();
      return sleep(PAUSE_MS);
    };
    const shrink = (): Promise<void> => {
      for (const other of ['n2', 'n3']) enlarge(cluster, other, VMS / 4);
      return change();
    };
    // A measurement that takes too long is left out, and such a scrape would look cheap.
    const scrape = async () =>
      assert((await whole.text(EVERYTHING)).includes('n3x_vm_memory_bytes'), 'it has the usage');
    return [
      ...writing,
      ...(await measure('whole scrape', scrape, () => sleep(PAUSE_MS))),
      ...(await measure('a scrape after a change, which needs a new failover forecast', scrape, change)),
      ...(await measure('a first scrape, which opens the files of all VMs', scrape, forget)),
      ...(await measure('first after a pause, with a new forecast', scrape, () => Promise.all([forget(), change()]))),
      ...(await measure('with a new forecast, and room for half of the VMs', scrape, shrink)),
    ];
  } finally {
    usage.close();
    for (const { child } of guests) child.kill();
    await rm(runners, { recursive: true });
  }
}
