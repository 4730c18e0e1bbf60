/** Three real n3xd as the servers of a large cluster, and its agents in ten further processes. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Command } from '@n3x/core/machine/command';
import { Cluster, until } from '../../e2e/cluster.ts';
import { addAgents } from './first-state.ts';
import { type AgentCounts, type FleetOrder, machineMs, type Question } from './messages.ts';

/** The size of the cluster. Its faults should leave about half of the machine free, so a slow one needs fewer hosts. */
export const HOSTS = Number(process.env['BENCH_HOSTS'] ?? 500);
/** The agents among them. */
export const AGENTS = HOSTS - 3;
const PROCESSES = 10;
/** Long enough for two reviews of each agent's relay, and for the end of unused connections. */
const SETTLE_MS = 20_000 + HOSTS * 105;
const LIMIT_MS = 120_000;
/**
 * A full garbage collection stops all agents of a process. On a busy machine that takes seconds, which no single host would
 * need. So these processes get room for a whole trial, and collect between the trials.
 */
const AGENT_FLAGS = ['--expose-gc', '--initial-old-space-size=1024', '--no-memory-reducer'];

/** The resident memory of a process. */
export function residentKib(pid: number): number {
  return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);
}

async function ask(child: ChildProcess, message: FleetOrder | Question): Promise<AgentCounts> {
  child.send(message);
  return (await once(child, 'message', { signal: AbortSignal.timeout(LIMIT_MS) }))[0];
}

/** The counts of the agents in these processes. */
export async function countsOf(racks: readonly ChildProcess[], question: Question): Promise<AgentCounts> {
  const answers = await Promise.all(racks.map((rack) => ask(rack, question)));
  return {
    unleased: answers.reduce((sum, { unleased }) => sum + unleased, 0),
    sinceMs: Math.max(0, ...answers.map(({ sinceMs }) => sinceMs)),
    lapses: answers.reduce((sum, { lapses }) => sum + lapses, 0),
  };
}

/** A running cluster. */
export class Fleet implements AsyncDisposable {
  readonly cluster: Cluster;
  /** Each process has a tenth of the agents. */
  readonly racks: readonly ChildProcess[];
  /** Resident memory of the leader before it had agents. */
  smallKib = 0;
  /** When a server or lost agents have last come back. */
  returnedMs = 0;

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
    const script = join(import.meta.dirname, 'agents.ts');
    this.racks = Array.from({ length: PROCESSES }, () =>
      fork(script, { serialization: 'advanced', execArgv: AGENT_FLAGS }),
    );
  }

  /** Resolves when the cluster is at rest. `command` is the last part of its first state. */
  static async start(command?: Command): Promise<Fleet> {
    const fleet = new Fleet(await Cluster.formed(3));
    try {
      await fleet.#fill(command);
      await fleet.settle();
      return fleet;
    } catch (error) {
      await fleet[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Starts the servers that do not run. */
  async startServers(): Promise<void> {
    this.returnedMs = machineMs();
    await Promise.all(this.cluster.hosts.map((host) => (host.running ? undefined : host.start())));
  }

  /** Waits until all agents have their leases and their final relays. */
  async settle(): Promise<void> {
    await until('every agent has a lease', LIMIT_MS, async () => {
      await pause(1_000);
      const { unleased } = await countsOf(this.racks, { fromMs: 0 });
      if (unleased > 0) throw new Error(`${unleased} of ${AGENTS} have none`);
      return true;
    });
    await pause(Math.max(0, this.returnedMs + SETTLE_MS - machineMs()));
    for (const rack of this.racks) await ask(rack, { fromMs: 0, collectsGarbage: true });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const rack of this.racks) rack.kill('SIGKILL');
    await this.cluster.destroy();
  }

  async #fill(command: Command | undefined): Promise<void> {
    const { cluster, racks } = this;
    // The servers must not start the agents' VMs.
    for (const { name } of cluster.hosts) await cluster.host(0).json(['host', 'cordon', name]);
    // The applied state reaches the stores after a second.
    await pause(3_000);
    this.smallKib = residentKib((await cluster.leader()).pid);
    await Promise.all(cluster.hosts.map((host) => host.kill('SIGKILL')));
    const order = await addAgents(cluster, AGENTS, command);
    const partOf = (at: number) => order.agents.filter(({ hostId }) => hostId % PROCESSES === at);
    await Promise.all(racks.map((rack, at) => ask(rack, { ...order, agents: partOf(at) })));
    await this.startServers();
  }
}
