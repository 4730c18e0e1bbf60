/** Three real n3xd as the servers of a cluster with 1,000 hosts. Each agent has one VM that needs its lease. */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { openStore } from '@n3x/agent/store/level-store';
import { createIdentity, identityToBytes } from '@n3x/agent/transport/identity';
import type { RolloutView } from '@n3x/core/api/rollout-routes';
import type { Command } from '@n3x/core/machine/command';
import { SampleCluster } from '@n3x/core/machine/sample';
import { sampleRolloutSpec } from '@n3x/core/machine/sample-rollout';
import { STATE_LIMITS } from '@n3x/core/machine/state/history';
import { ClusterState } from '@n3x/core/machine/state/state';
import { Cluster, until } from '../e2e/cluster.ts';
import { n3xAdapter } from './adapters/n3x.ts';
import type { Figure } from './figure.ts';
import type { AgentCounts, FleetOrder } from './fleet-agents.ts';
import { closedLoad } from './load.ts';
import { processCpuMs } from './process-cpu.ts';
import { round } from './statistics.ts';

const HOSTS = Number(process.env['BENCH_HOSTS'] ?? 1_000);
const BURST_HOSTS = Number(process.env['BENCH_HOSTS'] ?? 150);
const PROCESSES = 2;
/** A full collection of a shared heap stops hundreds of hosts together for seconds, and two cores never catch up with that. */
const WITHOUT_FULL_COLLECTIONS = [
  ...['--no-memory-reducer', '--external-memory-accounted-in-global-limit'],
  // V8 limits the initial size to half of the largest.
  ...['--initial-old-space-size=9216', '--max-old-space-size=18432'],
  ...['--min-semi-space-size=256', '--max-semi-space-size=256'],
];
/** Long enough for two reviews of each agent's relay, and for the end of unused connections. */
const settleMs = (hosts: number): number => 20_000 + hosts * 105;
const IDLE_MS = 15_000;
const LIMIT_MS = 120_000;
const ROLLOUT: Command = {
  type: 'rolloutCreate',
  name: 'all',
  plan: false,
  spec: sampleRolloutSpec({ canary: 1, maxUnavailable: 4 }),
};
const BURST_MS = 20_000;
const ROLLOUT_MS = 1_800_000;

function residentKib(pid: number): number {
  return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);
}

/** Adds the agents to the stores of the stopped servers. With real joins, this machine would apply each one 1,000 times. */
async function addAgents(cluster: Cluster, count: number, command?: Command): Promise<FleetOrder> {
  const stores = await Promise.all(
    cluster.hosts.map((host) => openStore(join(host.dataDirectory, 'db'), { onStored: () => undefined })),
  );
  const [first] = await Promise.all(stores.map((store) => store.load()));
  if (first === undefined) throw new Error('there is no server');
  const sample = new SampleCluster(STATE_LIMITS, ClusterState.fromRecords(first.applied.index, first.records));
  const { state } = sample;
  const agents: FleetOrder['agents'][number][] = [];
  for (let number = 0; number < count; number++) {
    sample.join(`a${number}`, { settings: { role: 'agent' } });
    const host = state.hostByName(`a${number}`);
    const identity = await createIdentity();
    if (host === undefined) throw new Error(`agent ${number} was refused`);
    state.put({ ...host, peerId: identity.peerId, reachable: true });
    agents.push({ hostId: host.id, key: identityToBytes(identity) });
  }
  const confState = { ...first.applied.confState, learners: agents.map(({ hostId }) => hostId) };
  sample.members([...confState.voters], confState.learners);
  for (const { hostId } of agents) {
    sample.create(`vm-${hostId}`, { source: { kind: 'inline' } });
    if (!sample.assign(`vm-${hostId}`, hostId).ok) throw new Error(`host ${hostId} takes no VM`);
  }
  if (command !== undefined && !sample.apply(command).ok) throw new Error(`${command.type} was refused`);
  const meta = { index: state.index, term: first.hardState.term + 1, confState };
  const records = [...state.records()].filter(([key]) => !/^(event|request|token)\//.test(key));
  for (const store of stores) {
    await store.wipe();
    await store.initialise({ meta, records });
    await store.close();
  }
  const hardState = { term: meta.term, vote: 0, commit: meta.index };
  const stored = { hardState, compacted: meta, applied: meta, entries: [], records: new Map(records) };
  return { clusterId: state.cluster?.id ?? '', stored, agents };
}

async function ask(
  children: readonly ChildProcess[],
  message: (at: number) => object = () => ({}),
): Promise<AgentCounts> {
  const answers = children.map(async (child, at): Promise<AgentCounts> => {
    child.send(message(at));
    return (await once(child, 'message', { signal: AbortSignal.timeout(LIMIT_MS) }))[0];
  });
  return (await Promise.all(answers)).reduce((a, b) => ({ leased: a.leased + b.leased, lapses: a.lapses + b.lapses }));
}

async function allLeased(children: readonly ChildProcess[], agents: number): Promise<void> {
  await until('every agent has a lease', LIMIT_MS, async () => {
    await pause(500);
    const { leased } = await ask(children);
    if (leased < agents) throw new Error(`${leased} of ${agents} have one`);
    return true;
  });
}

/** A cluster whose agents have their leases and their final relays. */
interface Fleet {
  readonly cluster: Cluster;
  /** Resident memory of the leader before it had agents. */
  readonly smallKib: number;
  /** Time from the start of the servers until all agents had a lease. */
  readonly startSeconds: number;
  /** The number of new leases that ended again before the agents had their final relays. */
  readonly startLapses: number;
  add(name: string, value: number, unit: string, aim?: string): void;
  /** The number of leases that end during this work, or soon after it. */
  lapsesDuring(work: () => Promise<unknown>): Promise<number>;
}

async function withFleet(
  hosts: number,
  measure: (fleet: Fleet) => Promise<void>,
  command?: Command,
): Promise<Figure[]> {
  const cluster = await Cluster.formed(3);
  const children = Array.from({ length: PROCESSES }, () =>
    fork(join(import.meta.dirname, 'fleet-agents.ts'), {
      serialization: 'advanced',
      execArgv: WITHOUT_FULL_COLLECTIONS,
    }),
  );
  const figures: Figure[] = [];
  const add = (name: string, value: number, unit: string, aim?: string): void => {
    figures.push({ name, value: round(value), unit, ...(aim === undefined ? {} : { aim }) });
    process.stderr.write(`${name}: ${round(value)} ${unit}\n`);
  };
  try {
    // The servers must not start the agents' VMs.
    for (const { name } of cluster.hosts) await cluster.host(0).json(['host', 'cordon', name]);
    // The applied state reaches the stores after a second.
    await pause(3_000);
    const smallKib = residentKib((await cluster.leader()).pid);
    await Promise.all(cluster.hosts.map((host) => host.kill('SIGKILL')));
    const order = await addAgents(cluster, hosts - 3, command);
    await ask(children, (at) => ({ ...order, agents: order.agents.filter(({ hostId }) => hostId % PROCESSES === at) }));
    const beganMs = performance.now();
    await Promise.all(cluster.hosts.map((host) => host.start()));
    await allLeased(children, hosts - 3);
    const startSeconds = (performance.now() - beganMs) / 1000;
    await pause(settleMs(hosts));
    const { lapses: startLapses } = await ask(children, () => ({ startsSystems: true }));
    const lapsesDuring = async (work: () => Promise<unknown>): Promise<number> => {
      const { lapses } = await ask(children);
      await work();
      await pause(12_000);
      await allLeased(children, hosts - 3);
      return (await ask(children)).lapses - lapses;
    };
    await measure({ cluster, smallKib, startSeconds, startLapses, add, lapsesDuring });
    return figures;
  } finally {
    for (const child of children) child.kill('SIGKILL');
    await cluster.destroy();
  }
}

/** The return of all agents, the cost at rest, and the loss of the leader and of a relay. */
export function benchFleet(): Promise<Figure[]> {
  return withFleet(HOSTS, async ({ cluster, smallKib, startSeconds, startLapses, add, lapsesDuring }) => {
    add(`start of the servers until all ${HOSTS - 3} agents have a lease`, startSeconds, 's', 'at most 60');
    add('new leases that ended again during that return', startLapses, '', '0');
    const leader = await cluster.leader();
    const pids = [leader, ...cluster.hosts.filter((host) => host !== leader)].map(({ pid }) => pid);
    const before = pids.map(processCpuMs);
    await pause(IDLE_MS);
    const [own = Number.NaN, ...relays] = pids.map(
      (pid, at) => ((processCpuMs(pid) - (before[at] ?? 0)) * 100) / IDLE_MS,
    );
    add('idle leader: share of a core', own, '%', 'under 20');
    add(
      'idle leader: more resident memory per host and its VM',
      (residentKib(leader.pid) - smallKib) / (HOSTS - 3),
      'KiB',
      'under 50',
    );
    add('the busier of two idle relays: share of a core', Math.max(...relays), '%');
    add('the larger of two idle relays: resident memory', Math.max(...pids.slice(1).map(residentKib)) / 1024, 'MiB');

    add('leases that ended after kill -9 of the leader', await lapsesDuring(() => leader.kill('SIGKILL')), '', '0');
    await leader.start();
    await pause(settleMs(HOSTS));
    add('leases that ended after a relay froze', await lapsesDuring(() => leader.kill('SIGSTOP')), '', '0');
  });
}

/** The servers are left out, because this machine has no NixOS. */
async function rollOut({ cluster, add, lapsesDuring }: Fleet): Promise<void> {
  const leader = await cluster.leader();
  const lapses = await lapsesDuring(async () => {
    const beganMs = performance.now();
    const cpuMs = processCpuMs(leader.pid);
    const { steps } = await until('the rollout has ended', ROLLOUT_MS, async () => {
      await pause(10_000);
      const rollout = await leader.json<RolloutView>(['rollout', 'status', 'all']);
      process.stderr.write(`${rollout.state}: ${JSON.stringify(rollout.steps)}\n`);
      return rollout.state !== 'running' && rollout;
    });
    const tookMs = performance.now() - beganMs;
    add('updated agents', steps.updated ?? 0, '', String(HOSTS - 3));
    add('time of the rollout', tookMs / 1000, 's');
    add('leader: share of a core', ((processCpuMs(leader.pid) - cpuMs) * 100) / tookMs, '%');
  });
  add('leases that ended', lapses, '', '0');
}

/** A rollout over all agents. It is in their first state, because its first entry would stop each process for seconds. */
export function benchFleetRollout(): Promise<Figure[]> {
  return withFleet(HOSTS, rollOut, ROLLOUT);
}

/** A burst of writes. */
export function benchFleetBurst(): Promise<Figure[]> {
  return withFleet(BURST_HOSTS, async ({ cluster, add, lapsesDuring }) => {
    const adapter = n3xAdapter(cluster.hosts.map(({ socket }) => socket));
    const lapsesInBurst = await lapsesDuring(async () => {
      const { perSecond, failed } = await closedLoad(64, BURST_MS, (number) =>
        adapter.put(4, String(number).padEnd(256)),
      );
      add('writes at 64 in flight', perSecond, '/s');
      add('writes that failed', failed, '', '0');
    }).finally(() => adapter.close());
    add('leases that ended during these writes', lapsesInBurst, '', '0');
  });
}
