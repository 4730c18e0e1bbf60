/** Defines the faults that overload a fleet: a simulated cluster of three servers and many agents. */
import { assert } from '@n3x/core/base/assert';
import type { Fleet } from './fleet.ts';
import type { FleetHost } from './host.ts';
import { isThin } from './network.ts';

export interface FleetFault {
  readonly summary: string;
  /** Runs the fleet until the fault has ended. Returns the agents that may have lost their leases. */
  inflict(fleet: Fleet): readonly FleetHost[];
}

/** A burst of writes: its duration, the number of concurrent writes, and their sizes. */
const BURST = { ms: 20_000, inFlight: 64, largeEvery: 10, smallBytes: 200, largeBytes: 4_000 };

function randomBetween(fleet: Fleet, minMs: number, maxMs: number): number {
  return minMs + fleet.random.below(maxMs - minMs);
}

function leaderOf({ leader }: Fleet): FleetHost {
  assert(leader !== undefined, 'the fleet has a leader');
  return leader;
}

/** Stalls the processors of half of the agents for 5 to 20 s. Returns those agents. */
function pauseHalfOfAgents(fleet: Fleet): readonly FleetHost[] {
  const paused = fleet.agents.filter(({ id }) => id % 2 === 1);
  const ms = randomBetween(fleet, 5_000, 20_000);
  for (const processor of new Set(paused.map(({ processor }) => processor))) processor.stall(ms);
  fleet.run(ms);
  return paused;
}

/** Limits the link of every agent to 40 kbit/s. */
function narrowLinks(fleet: Fleet): Fleet {
  for (const { id } of fleet.agents) fleet.network.narrow.add(id);
  return fleet;
}

/**
 * Keeps many writes in flight for 20 s. Every `largeEvery`th write is large, and `vms` limits how many different VMs
 * are written to.
 */
function burst(
  fleet: Fleet,
  { largeEvery = BURST.largeEvery, vms = Number.POSITIVE_INFINITY } = {},
): readonly FleetHost[] {
  const endMs = fleet.time.nowMs + BURST.ms;
  let writes = 0;
  const write = (): void => {
    if (fleet.time.nowMs >= endMs) return;
    const note = String(++writes).padEnd(writes % largeEvery === 0 ? BURST.largeBytes : BURST.smallBytes);
    const name = `vm${fleet.agents[writes % Math.min(vms, fleet.agents.length)]?.id}`;
    fleet.command({ type: 'annotate', kind: 'vm', name, set: { note } }, write);
  };
  for (let client = 0; client < BURST.inFlight; client++) write();
  fleet.run(BURST.ms);
  return [];
}

/** All faults by name. */
export const FLEET_FAULTS: Readonly<Record<string, FleetFault>> = {
  restart: {
    summary: 'all servers are killed, and start again after 2 to 60 s',
    inflict(fleet) {
      for (const server of fleet.servers) server.kill('process');
      fleet.run(randomBetween(fleet, 2_000, 60_000));
      for (const server of fleet.servers) server.start();
      return fleet.agents;
    },
  },
  pause: { summary: 'half of the agents stand still for 5 to 20 s', inflict: pauseHalfOfAgents },
  rack: {
    summary: 'three in ten hosts lose their power, all of them agents',
    inflict(fleet) {
      const lost = fleet.agents.slice(-Math.round((fleet.servers.length + fleet.agents.length) * 0.3));
      for (const host of lost) host.kill('power');
      return lost;
    },
  },
  leader: {
    summary: 'a relay stands still for 5 to 30 s, and the leader is killed within 3 s after that',
    inflict(fleet) {
      const relay = fleet.servers.find((server) => server !== fleet.leader);
      const ms = randomBetween(fleet, 5_000, 30_000);
      relay?.processor.stall(ms);
      fleet.run(ms + randomBetween(fleet, 500, 3_000));
      leaderOf(fleet).kill('process');
      return [];
    },
  },
  burst: { summary: 'clients keep 64 writes in flight for 20 s', inflict: burst },
  'thin-burst': {
    /** Thin links are those of the few agents at remote sites. They normally have 256 kbit/s. */
    summary: 'like burst, while the thin links have 128 kbit/s and so cannot keep up',
    inflict(fleet) {
      fleet.network.slowdown = 2;
      return burst(fleet);
    },
  },
  'narrow-pause': {
    summary: 'like pause, while all agents have 40 kbit/s',
    inflict: (fleet) => pauseHalfOfAgents(narrowLinks(fleet)),
  },
  'narrow-burst': {
    summary: 'like burst with small writes, while all agents have 40 kbit/s',
    inflict: (fleet) => burst(narrowLinks(fleet), { largeEvery: Number.POSITIVE_INFINITY }),
  },
  'missed-burst': {
    summary: 'the agents on thin links stand still during a burst of large writes to one VM',
    inflict(fleet) {
      const paused = fleet.agents.filter(({ id }) => isThin(id));
      const processors = new Set(paused.map(({ processor }) => processor));
      for (const processor of processors) processor.stall(BURST.ms);
      burst(fleet, { largeEvery: 1, vms: 1 });
      return fleet.agents.filter(({ processor }) => processors.has(processor));
    },
  },
};
