/** What a large cluster costs at rest, and how it recovers from faults. `BENCH_FAULT` selects those with a word. */
import { cpus } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import type { Figure } from '../figure.ts';
import { processCpuMs } from '../process-cpu.ts';
import { round } from '../statistics.ts';
import { FAULTS, type Fault } from './faults.ts';
import { AGENTS, countsOf, Fleet, HOSTS, residentKib } from './fleet.ts';
import { machineMs } from './messages.ts';

const ROUNDS = Number(process.env['BENCH_ROUNDS'] ?? 3);
const IDLE_MS = 15_000;
/** A cluster has recovered when all leases have held for this long. A trial ends after `LIMIT_MS` in any case. */
const KEPT_MS = 30_000;
const LIMIT_MS = 180_000;

interface Recovery {
  /** From the end of the fault until the last living agent has got the lease that it kept. */
  readonly seconds: number;
  /** Ended leases that began after the fault, or whose agents the fault has not touched. */
  readonly lapses: number;
  /** How busy the machine was from the start of the fault until the end of the trial, in percent. */
  readonly load: number;
}

/** The time for which the machine's cores have been idle, as a mean. */
function idleMs(): number {
  const cores = cpus();
  return cores.reduce((sum, { times }) => sum + times.idle, 0) / cores.length;
}

async function atRest({ cluster, racks, smallKib }: Fleet): Promise<Figure[]> {
  const leader = await cluster.leader();
  const relays = cluster.hosts.filter((host) => host !== leader);
  const pids = [leader, ...relays, ...racks].map(({ pid = 0 }) => pid);
  const before = pids.map(processCpuMs);
  await pause(IDLE_MS);
  const shares = pids.map((pid, at) => ((processCpuMs(pid) - (before[at] ?? 0)) * 100) / IDLE_MS);
  const perHostKib = (residentKib(leader.pid) - smallKib) / AGENTS;
  const relayMib = Math.max(...relays.map(({ pid }) => residentKib(pid))) / 1_024;
  const all = shares.reduce((sum, share) => sum + share, 0) / cpus().length;
  return [
    { name: 'hosts', value: HOSTS, unit: '' },
    { name: 'at rest, all hosts together', value: round(all), unit: '% of the machine' },
    { name: 'at rest, the leader', value: round(shares[0] ?? Number.NaN), unit: '% of a core', aim: 'under 20' },
    { name: "the leader's memory for each further host and its VM", value: round(perHostKib), unit: 'KiB' },
    { name: 'at rest, the busier of two relays', value: round(Math.max(...shares.slice(1, 3))), unit: '% of a core' },
    { name: 'memory of the larger relay', value: round(relayMib), unit: 'MiB' },
  ];
}

async function recoveryFrom(fault: Fault, fleet: Fleet, number: number): Promise<Recovery> {
  const before = await Promise.all(fleet.racks.map((rack) => countsOf([rack], { fromMs: 0 })));
  const began = { atMs: machineMs(), idleMs: idleMs() };
  const { touched = [], lost = [] } = await fault(fleet, number);
  const endedMs = machineMs();
  const living = fleet.racks.filter((rack) => !lost.includes(rack));
  let leasedMs: number;
  do {
    await pause(2_000);
    const { unleased, sinceMs } = await countsOf(living, { fromMs: endedMs });
    leasedMs = unleased > 0 ? machineMs() : Math.max(endedMs, sinceMs);
  } while (machineMs() < Math.min(leasedMs + KEPT_MS, endedMs + LIMIT_MS));
  const load = round(100 - (100 * (idleMs() - began.idleMs)) / (machineMs() - began.atMs));

  let { lapses } = await countsOf(touched, { fromMs: endedMs });
  for (const [at, rack] of fleet.racks.entries()) {
    if (touched.includes(rack) || lost.includes(rack)) continue;
    lapses += (await countsOf([rack], { fromMs: 0 })).lapses - (before[at]?.lapses ?? 0);
  }
  for (const rack of lost) rack.kill('SIGCONT');
  if (lost.length > 0) fleet.returnedMs = machineMs();
  if (fleet.cluster.hosts.some(({ running }) => !running)) await fleet.startServers();
  await fleet.settle();
  return { seconds: (leasedMs - endedMs) / 1_000, lapses, load };
}

/** Inflicts each fault three times on one cluster. */
export async function benchFleet(): Promise<Figure[]> {
  await using fleet = await Fleet.start();
  const figures = await atRest(fleet);
  for (const { name, value, unit } of figures) process.stderr.write(`${name}: ${value} ${unit}\n`);
  for (const [name, fault] of Object.entries(FAULTS)) {
    if (!name.includes(process.env['BENCH_FAULT'] ?? '')) continue;
    const all: Recovery[] = [];
    for (let number = 0; number < ROUNDS; number += 1) {
      all.push(await recoveryFrom(fault, fleet, number));
      process.stderr.write(`${name}: ${JSON.stringify(all.at(-1))}\n`);
    }
    const lapses = all.reduce((sum, one) => sum + one.lapses, 0);
    figures.push(
      { name, value: round(Math.max(...all.map(({ seconds }) => seconds))), unit: 's', aim: 'at most 60' },
      { name: `${name}, needless ends of leases`, value: lapses, unit: '', aim: '0' },
      { name: `${name}, load`, value: Math.max(...all.map(({ load }) => load)), unit: '% of the machine' },
    );
  }
  return figures;
}
