/**
 * Simulates a fleet: three servers and up to a thousand agents in virtual time, whose work takes time on their
 * processors. Each agent has a VM that needs the agent's lease. The checkers of the other simulations would be too slow
 * for so many hosts.
 */
import { assert } from '@n3x/core/base/assert';
import { type Random, SeededRandom } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { SampleCluster } from '@n3x/core/machine/sample';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { StoredState } from '@n3x/core/ports/storage';
import type { NodeId } from '@n3x/core/raft/types';
import { VM_ONCE } from '../checkers/vm-once.ts';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import { SharedCodec } from '../world/shared-codec.ts';
import { Timeline } from '../world/timeline.ts';
import { COSTS } from './costs.ts';
import { FleetHost } from './host.ts';
import { FleetNetwork } from './network.ts';
import { type Cores, Processor } from './processor.ts';
import type { FleetTransport } from './transport.ts';

const SERVER_IDS = [1, 2, 3];
const COMMAND_TIMEOUT_MS = 30_000;
const NO_BYTES = new Uint8Array();

export const INFORMED = rule('S3 lease-informed', {
  summary: 'an agent of a fleet that gets a new lease knows of every VM that was taken from it',
  broken: 'It could thaw a guest that runs elsewhere. Look at the index in its grant.',
  shows: [],
});

/** The size and the processors of a fleet. */
export interface FleetOptions {
  readonly hosts: number;
  readonly seed: number;
  /** Set if the agents share two threads, and these share two cores with the servers, as in `npm run bench`. */
  readonly oneMachine?: boolean | undefined;
}

/**
 * Builds the initial cluster state, with one VM on each agent. Hosts dial only agents that have an address, and the
 * agents in the benchmarks have none.
 */
function firstState(
  ids: readonly NodeId[],
  haveAddresses: boolean,
): { readonly state: ClusterState; readonly stored: StoredState } {
  const sample = new SampleCluster();
  const { state } = sample;
  const learners = ids.slice(SERVER_IDS.length);
  for (const id of ids.slice(1))
    sample.join(`n${id}`, { settings: { role: SERVER_IDS.includes(id) ? 'server' : 'agent' } });
  sample.members(SERVER_IDS, learners);
  for (const host of [...state.hosts()])
    state.put({ ...host, reachable: true, addresses: haveAddresses ? [`/memory/${host.id}`] : [] });
  for (const id of learners) {
    sample.create(`vm${id}`, { source: { kind: 'inline' } });
    assert(sample.assign(`vm${id}`, id).ok, `host ${id} takes a VM`);
  }
  const confState = { voters: SERVER_IDS, learners, votersOutgoing: [], learnersNext: [], autoLeave: false };
  const meta = { index: state.index, term: 1, confState };
  const records = new Map([...state.records()].filter(([key]) => !/^(event|request|token)\//.test(key)));
  const hardState = { term: 1, vote: 0, commit: meta.index };
  return { state, stored: { hardState, compacted: meta, applied: meta, entries: [], records } };
}

/** One cluster. Its daemons start immediately. */
export class Fleet {
  readonly time = new Timeline();
  readonly network = new FleetNetwork<FleetTransport>(this.time);
  readonly random: Random;
  readonly servers: readonly FleetHost[];
  readonly agents: readonly FleetHost[];
  /** The host on which each guest executes, by the uid of its VM. */
  readonly #guests = new Map<string, NodeId>();
  readonly #callbacksByCommand = new Map<number, () => void>();
  #lastCommandId = 0;

  constructor({ hosts, seed, oneMachine = false }: FleetOptions) {
    const { time, network } = this;
    this.random = new SeededRandom(seed);
    const ids = Array.from({ length: hosts }, (_, at) => at + 1);
    const { state, stored } = firstState(ids, !oneMachine);
    // The simulated disks do not store state records, so encoding is skipped.
    const codec = Object.assign(new SharedCodec(), { encode: () => NO_BYTES });
    const cores: Cores | undefined = oneMachine ? { count: 2, threads: [] } : undefined;
    const sharedProcessors = cores && [new Processor(time, cores), new Processor(time, cores)];
    const all = ids.map((id) => {
      const isServer = SERVER_IDS.includes(id);
      const host = new FleetHost({
        id,
        isServer,
        applying: oneMachine && !isServer ? COSTS.bare : COSTS,
        time,
        network,
        codec,
        stored,
        processor: isServer ? new Processor(time, cores) : (sharedProcessors?.[id % 2] ?? new Processor(time)),
        random: this.random.fork(`host ${id}`),
        commandDone: (number) => this.#answered(number),
        onLease: (known) => this.#checkInformed(id, known),
        onGuest: (uid, executes) => this.#guestChanged(id, uid, executes),
      });
      for (const vm of state.vmsOnHost(id)) host.keep(vm);
      host.start();
      return host;
    });
    this.servers = all.slice(0, SERVER_IDS.length);
    this.agents = all.slice(SERVER_IDS.length);
  }

  /** The running server with the highest term among those that consider themselves leader. */
  get leader(): FleetHost | undefined {
    const termOf = ({ loop }: FleetHost): number => loop?.status.term ?? 0;
    const leaders = this.servers.filter(({ loop }) => loop?.status.role === 'leader');
    return leaders.toSorted((a, b) => termOf(b) - termOf(a))[0];
  }

  /** The newest state of a running server. */
  get state(): ClusterState {
    const [state] = this.servers.flatMap(({ loop }) => loop?.state ?? []).toSorted((a, b) => b.index - a.index);
    assert(state !== undefined, 'a server runs');
    return state;
  }

  /** The running agents that have no lease now. */
  get unleased(): FleetHost[] {
    return this.agents.filter(({ loop, lease }) => loop !== undefined && lease.untilMs < this.time.nowMs);
  }

  /** Sends a command to the servers in turn. `done` is called with any answer. */
  command(command: Command, done?: () => void): void {
    const id = ++this.#lastCommandId;
    if (done !== undefined) this.#callbacksByCommand.set(id, done);
    const deadlineMs = this.time.nowMs + COMMAND_TIMEOUT_MS;
    const input = { type: 'command', id, requestId: `test${id}`, command, principal: 'root', deadlineMs } as const;
    this.servers[id % SERVER_IDS.length]?.deliver(input);
  }

  /** Lets time pass. Throws a {@link Violation} when a guest executes twice, or could. */
  run(ms: number): void {
    this.time.run(this.time.nowMs + ms, () => undefined);
  }

  #answered(id: number): void {
    const done = this.#callbacksByCommand.get(id);
    this.#callbacksByCommand.delete(id);
    done?.();
  }

  /**
   * Checks that a host that has just regained its lease knows about every VM that it has lost. `known` is the host's
   * own state.
   */
  #checkInformed(hostId: NodeId, known: ClusterState): void {
    const newest = this.servers.some(({ loop }) => loop !== undefined) ? this.state : known;
    const lost = [...known.vmsOnHost(hostId)].find(({ name }) => newest.vm(name)?.assignment?.hostId !== hostId);
    if (lost !== undefined)
      throw new Violation(INFORMED, `n${hostId} has a lease, and does not know that it has lost ${lost.name}`);
  }

  #guestChanged(hostId: NodeId, uid: string, executes: boolean): void {
    const other = this.#guests.get(uid) ?? hostId;
    if (executes && other !== hostId) throw new Violation(VM_ONCE, `${uid} executes on n${other} and on n${hostId}`);
    if (executes) this.#guests.set(uid, hostId);
    else if (other === hostId) this.#guests.delete(uid);
  }
}
