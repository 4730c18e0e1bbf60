/** The faults of `n3x-sim fleet`, on real processes. */
import type { ChildProcess } from 'node:child_process';
import { setTimeout as pause } from 'node:timers/promises';
import { n3xAdapter } from '../adapters/n3x.ts';
import { closedLoad } from '../load.ts';
import type { Fleet } from './fleet.ts';
import { machineMs } from './messages.ts';

/** The agents that a fault has hit. */
export interface Hit {
  /** They may have lost their leases. */
  readonly touched?: readonly ChildProcess[];
  /** They still stand still. */
  readonly lost?: readonly ChildProcess[];
}

/** Resolves when the fault has ended. Each round, from 0, lasts longer or hits other agents. */
export type Fault = (fleet: Fleet, round: number) => Promise<Hit>;

const BURST_MS = 20_000;

/** Stops other processes in each round, because the last round's agents have lost their VMs. */
function stop({ racks }: Fleet, round: number, count: number): ChildProcess[] {
  const first = (round * count) % racks.length;
  const stopped = [...racks, ...racks].slice(first, first + count);
  for (const rack of stopped) rack.kill('SIGSTOP');
  return stopped;
}

/** The faults, by the words in the results. */
export const FAULTS: Readonly<Record<string, Fault>> = {
  async 'all servers are killed for 2 to 30 s'(fleet, round) {
    await Promise.all(fleet.cluster.hosts.map((host) => host.kill('SIGKILL')));
    await pause(2_000 + 14_000 * (round % 3));
    await fleet.startServers();
    return { touched: fleet.racks };
  },

  async 'half of the agents stand still for 5 to 20 s'(fleet, round) {
    const touched = stop(fleet, round, 5);
    await pause(5_000 + 7_500 * (round % 3));
    for (const rack of touched) rack.kill('SIGCONT');
    return { touched };
  },

  async 'three in ten agents are lost'(fleet, round) {
    return { lost: stop(fleet, round, 3) };
  },

  async 'a relay stands still for 5 to 25 s, and the leader is killed 2 s later'(fleet, round) {
    const leader = await fleet.cluster.leader();
    const relay = fleet.cluster.hosts.find((host) => host !== leader);
    await relay?.kill('SIGSTOP');
    await pause(5_000 + 10_000 * (round % 3));
    await relay?.kill('SIGCONT');
    fleet.returnedMs = machineMs();
    await pause(2_000);
    await leader.kill('SIGKILL');
    return {};
  },

  async 'clients keep 64 writes in flight for 20 s'({ cluster }) {
    const adapter = n3xAdapter(cluster.hosts.map(({ socket }) => socket));
    const write = (number: number) => adapter.put(4, String(number).padEnd(256));
    const { perSecond, failed } = await closedLoad(64, BURST_MS, write).finally(() => adapter.close());
    if (failed > 0 || perSecond === 0) throw new Error(`${failed} writes have failed, at ${perSecond} per second`);
    return {};
  },
};
