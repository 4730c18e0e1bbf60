/**
 * The real loops of three servers and many agents, in virtual time. Each agent has a VM that needs its lease. Links and
 * disks take a millisecond and lose nothing. The simulator's checkers would be too slow for so many hosts.
 */
import { SeededRandom } from '@n3x/core/base/random';
import { HostLoop } from '@n3x/core/loop/host-loop';
import type { LoopInput } from '@n3x/core/loop/input';
import { DEFAULT_LOOP_OPTIONS } from '@n3x/core/loop/options';
import type { Command } from '@n3x/core/machine/command';
import { SampleCluster } from '@n3x/core/machine/sample';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { StoredState } from '@n3x/core/ports/storage';
import { SharedCodec } from '@n3x/sim/world/shared-codec';
import { Timeline } from '@n3x/sim/world/timeline';
import { IDLE_PORTS } from '../bench/idle-ports.ts';
import { timedSystem } from '../bench/timed-system.ts';

const SERVERS = [1, 2, 3];
const AGENT_TICK_MS = 200;
const NOTHING = new Uint8Array();

function firstState(ids: readonly number[]): StoredState {
  const sample = new SampleCluster();
  const learners = ids.slice(SERVERS.length);
  for (const id of ids.slice(1))
    sample.join(`n${id}`, { settings: { role: SERVERS.includes(id) ? 'server' : 'agent' } });
  sample.members(SERVERS, learners);
  for (const hostId of ids) sample.apply({ type: 'hostReachable', hostId, reachable: true });
  for (const id of learners) {
    sample.create(`vm${id}`, { source: { kind: 'inline' } });
    if (!sample.assign(`vm${id}`, id).ok) throw new Error(`host ${id} takes no VM`);
  }
  const confState = { voters: SERVERS, learners, votersOutgoing: [], learnersNext: [], autoLeave: false };
  const meta = { index: sample.state.index, term: 1, confState };
  const records = new Map([...sample.state.records()].filter(([key]) => !/^(event|request|token)\//.test(key)));
  return { hardState: { term: 1, vote: 0, commit: meta.index }, compacted: meta, applied: meta, entries: [], records };
}

/** One cluster. */
export class LoopFleet {
  readonly time = new Timeline();
  /** The end of each agent's lease. */
  readonly leases = new Map<number, number>();
  /** Hosts whose lease had ended when they got the next one. */
  readonly lapses: number[] = [];
  /** Delete a host here to switch it off. */
  readonly loops = new Map<number, HostLoop>();
  /** Hosts that neither send nor receive. */
  readonly cutOff = new Set<number>();
  /** No disk keeps a record. */
  readonly #codec = Object.assign(new SharedCodec(), { encode: () => NOTHING });
  #commands = 0;

  constructor(hosts: number) {
    const ids = Array.from({ length: hosts }, (_, at) => at + 1);
    const stored = firstState(ids);
    for (const id of ids) this.#start(id, stored);
  }

  /** The state of the first server. */
  get state(): ClusterState {
    const state = this.loops.get(1)?.state;
    if (state === undefined) throw new Error('the first server is off');
    return state;
  }

  /** Sends a command to the first server. */
  command(command: Command): void {
    const id = ++this.#commands;
    this.#tell(1, {
      type: 'command',
      id,
      requestId: `test${id}`,
      command,
      principal: 'root',
      deadlineMs: this.time.nowMs + 60_000,
    });
  }

  /** Runs until the condition holds, and returns the virtual seconds. Throws after `limitSeconds`. */
  until(limitSeconds: number, holds: () => boolean): number {
    for (let seconds = 1; seconds <= limitSeconds; seconds++) {
      this.time.run(this.time.nowMs + 1_000, () => undefined);
      if (holds()) return seconds;
    }
    throw new Error(`not within ${limitSeconds} s: ${holds}`);
  }

  #tell(id: number, input: LoopInput): void {
    this.time.after(1, () => this.#take(id, input));
  }

  #take(id: number, input: LoopInput): void {
    const loop = this.loops.get(id);
    loop?.clock(this.time.nowMs);
    loop?.handle(input);
    loop?.flush();
  }

  #start(hostId: number, stored: StoredState): void {
    const { time } = this;
    const tickMs = SERVERS.includes(hostId) ? DEFAULT_LOOP_OPTIONS.tickMs : AGENT_TICK_MS;
    const tell = (input: LoopInput): void => this.#tell(hostId, input);
    const arm = (deadlineMs: number): void => {
      if ((this.leases.get(hostId) ?? deadlineMs) < time.nowMs) this.lapses.push(hostId);
      this.leases.set(hostId, deadlineMs);
      tell({ type: 'fenceArmed', deadlineMs, outcome: { ok: true } });
    };
    const linked = new Set<number>();
    const dial = (wanted?: ReadonlySet<number>): void => {
      for (const id of SERVERS) {
        const connected = wanted?.has(id) !== false;
        if (id >= hostId || connected === linked.has(id)) continue;
        if (!linked.delete(id)) linked.add(id);
        tell({ type: 'peer', id, connected });
        this.#tell(id, { type: 'peer', id: hostId, connected });
      }
    };
    const loop = new HostLoop(
      { ...DEFAULT_LOOP_OPTIONS, tickMs, hostId, bootId: 'boot', bootstrapPeers: [] },
      {
        ...IDLE_PORTS,
        fence: { arm },
        random: new SeededRandom(hostId),
        transport: {
          send: (to, message) => {
            if (!this.cutOff.has(to) && !this.cutOff.has(hostId))
              this.#tell(to, { type: 'received', from: hostId, message });
          },
          setPeers: (_peers, dialling) => dial(dialling?.only),
        },
        system: timedSystem(tell, (then, ms) => time.after(ms, then)),
        storage: { write: ({ token }) => tell({ type: 'stored', token, outcome: { ok: true } }) },
      },
      stored,
      this.#codec,
    );
    this.loops.set(hostId, loop);
    const tick = (): void => {
      if (loop.wakeMs !== null) tell({ type: 'wake' });
      this.#take(hostId, { type: 'tick', nowMs: time.nowMs, wallMs: time.nowMs });
      time.after(tickMs, tick);
    };
    time.after(1 + ((hostId * 7) % 1_400), tick);
  }
}
