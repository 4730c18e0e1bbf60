/**
 * Simulates one host of a fleet (a large cluster in virtual time), with the real host loop, guests and a fencing
 * watchdog. Its disk never fails.
 */
import { assert } from '@n3x/core/base/assert';
import type { Random } from '@n3x/core/base/random';
import { HostLoop } from '@n3x/core/loop/host-loop';
import type { LoopInput } from '@n3x/core/loop/input';
import { DEFAULT_LOOP_OPTIONS } from '@n3x/core/loop/options';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { StateCodec } from '@n3x/core/machine/state-codec';
import type { Vm } from '@n3x/core/model/vm/vm';
import type { Ports } from '@n3x/core/ports/ports';
import type { StorageWrite, StoredState } from '@n3x/core/ports/storage';
import type { NodeId } from '@n3x/core/raft/types';
import { HostClock } from '../world/clock.ts';
import { BARE_MACHINE, type DriverProfile } from '../world/driver-parts.ts';
import { unbuiltVm } from '../world/micro-vm.ts';
import { SimulatedDriver } from '../world/simulated-driver.ts';
import { SimulatedFence } from '../world/simulated-fence.ts';
import { NOBODY } from '../world/tenant.ts';
import type { Timeline } from '../world/timeline.ts';
import { COSTS } from './costs.ts';
import { IDLE_PORTS } from './idle-ports.ts';
import { LeaseWatch } from './lease-watch.ts';
import type { FleetNetwork } from './network.ts';
import type { Processor } from './processor.ts';
import { timedSystem } from './timed-system.ts';
import { FleetTransport } from './transport.ts';

/** Time between an agent's ticks. It is longer than in n3xd, so that a run takes less real time. */
const AGENT_TICK_MS = 200;
/** Duration of a write to the disk. */
const SYNC_MS = 2;
const FAULTLESS_DRIVER: DriverProfile = {
  buildMs: [1_000, 3_000],
  bootMs: [1_000, 3_000],
  stopMs: [100, 500],
  failPermille: 0,
  hangPermille: 0,
  hangMs: 0,
  exitPermille: 0,
  illPermille: 0,
};

/** What a host needs from its fleet. */
export interface FleetHostOptions {
  readonly id: NodeId;
  readonly isServer: boolean;
  /** CPU time in ms for applying a batch of entries, and for each entry in it. */
  readonly applying: { readonly batch: number; readonly entry: number };
  readonly time: Timeline;
  readonly network: FleetNetwork<FleetTransport>;
  readonly processor: Processor;
  readonly random: Random;
  readonly codec: StateCodec;
  readonly stored: StoredState;
  readonly commandDone: Ports['client']['commandDone'];
  /** Called with the host's state when the host gets a lease after a time without one. */
  onLease(state: ClusterState): void;
  /** A guest begins or ceases to execute here. */
  onGuest(uid: string, executes: boolean): void;
}

/** A running daemon. */
interface Daemon {
  readonly loop: HostLoop;
  readonly transport: FleetTransport;
}

export class FleetHost {
  readonly lease = new LeaseWatch();
  /** Number of handshakes that this host has begun for peers that dialled it. */
  handshakes = 0;
  readonly #parts: FleetHostOptions;
  readonly #driver: SimulatedDriver;
  readonly #fence: SimulatedFence;
  /** Only a server keeps its log, because only servers restart. They replay the whole log. */
  #stored: StoredState;
  #daemon: Daemon | undefined;
  #daemonStarts = 0;
  /** The number of the timer that brings the next tick, and the time for which the loop wants it. */
  #tickTimers = 0;
  #wantedTickMs = 0;
  /** The position in the log up to which the CPU cost of applying has been charged. */
  #charged = { index: 0, hostsVersion: 0 };
  /** The index at the last pass of the controllers, and the ticks since that pass. */
  #lastPass = { index: 0, ticks: 0 };
  #isWakeScheduled = false;

  constructor(parts: FleetHostOptions) {
    const { time, random, onGuest } = parts;
    this.#parts = parts;
    this.#stored = parts.stored;
    this.#driver = new SimulatedDriver(time, random.fork('driver'), () => time.nowMs, FAULTLESS_DRIVER, {
      ...BARE_MACHINE,
      onProcess: onGuest,
      onFrozen: (uid, isFrozen) => onGuest(uid, !isFrozen),
      mayStart: () => this.#fence.holds,
    });
    const onFire = (lateMs: number): boolean => this.#driver.fence(lateMs);
    this.#fence = new SimulatedFence(time, new HostClock(time, 0, 0), random.fork('fence'), 0, onFire);
  }

  get id(): NodeId {
    return this.#parts.id;
  }

  get processor(): Processor {
    return this.#parts.processor;
  }

  /** Undefined while no daemon runs. */
  get loop(): HostLoop | undefined {
    return this.#daemon?.loop;
  }

  /**
   * Gives the host the frozen guest of a VM, before its daemon starts. This skips the first builds, for which each host
   * would have to apply thousands of entries.
   */
  keep({ name, uid, generation, assignment }: Vm): void {
    this.#driver.vms.set(name, {
      ...unbuiltVm(name, uid, NOBODY),
      epoch: assignment?.epoch ?? 0,
      builtGeneration: generation,
      startedGeneration: generation,
      process: { pid: 1, startedAtMs: 0 },
      ready: true,
      fenced: true,
      freezes: true,
    });
  }

  /** Starts the daemon. */
  start(): void {
    const { id, isServer, time, network, processor, codec, commandDone } = this.#parts;
    const random = this.#parts.random.fork(`run ${++this.#daemonStarts}`);
    const onHandshake = (): void => void this.handshakes++;
    const transport = new FleetTransport({ id, network, processor, random, handle: this.#handle, onHandshake });
    const deliver = (input: LoopInput): void =>
      processor.post(() => this.#daemon?.transport === transport && this.#handle(input));
    const tickMs = isServer ? DEFAULT_LOOP_OPTIONS.tickMs : AGENT_TICK_MS;
    const ports: Ports = {
      ...IDLE_PORTS,
      random,
      client: { ...IDLE_PORTS.client, commandDone },
      driver: this.#driver.attach({
        observed: (vms) => deliver({ type: 'observed', vms }),
        done: (token, outcome) => deliver({ type: 'driverDone', token, outcome }),
      }),
      fence: this.#fence.attach((deadlineMs, outcome) => deliver({ type: 'fenceArmed', deadlineMs, outcome })),
      system: timedSystem(deliver, (then, ms) => time.after(ms, then)),
      transport: {
        send: (to, message) => {
          this.lease.sent(message, processor.nowMs);
          transport.send(to, message);
        },
        setPeers: (peers, dialling) => transport.setPeers(peers, dialling),
      },
      storage: {
        write: (write) => {
          if (isServer) this.#store(write);
          time.at(processor.nowMs + SYNC_MS, () =>
            deliver({ type: 'stored', token: write.token, outcome: { ok: true } }),
          );
        },
      },
    };
    const options = {
      ...DEFAULT_LOOP_OPTIONS,
      tickMs,
      hostId: id,
      bootId: `run${this.#daemonStarts}`,
      bootstrapPeers: [],
    };
    const daemon = { loop: new HostLoop(options, ports, this.#stored, codec), transport };
    this.#daemon = daemon;
    // A real server has stored its state, and would not apply these entries again.
    this.#charged = { index: this.#stored.hardState.commit, hostsVersion: daemon.loop.state.hostsVersion };
    this.#wantedTickMs = daemon.loop.nextTickMs;
    this.#scheduleTick(daemon.loop, 1 + random.below(isServer ? tickMs : 1_400));
  }

  /** Replaces the scheduled tick. */
  #scheduleTick(loop: HostLoop, delayMs: number): void {
    const timer = ++this.#tickTimers;
    this.processor.after(delayMs, () => {
      if (this.loop === loop && timer === this.#tickTimers) this.#tick(loop);
    });
  }

  /** Kills the daemon. With `power`, the host also drops off the network, so its peers see no closed connections. */
  kill(kind: 'process' | 'power'): void {
    if (kind === 'power') this.#parts.network.cutOff.add(this.id);
    this.#daemon?.transport.kill();
    this.#daemon = undefined;
    this.#driver.detach(kind);
    this.#fence.detach(kind);
  }

  /** Passes an input to the loop, in the next turn. */
  deliver(input: LoopInput): void {
    this.processor.post(() => this.#handle(input));
  }

  readonly #handle = (input: LoopInput): void => {
    const { loop, processor } = this;
    if (loop === undefined) return;
    if (input.type !== 'tick' && loop.needsTick(processor.nowMs)) this.#tick(loop);
    if (input.type === 'received') this.lease.received(input.message);
    loop.clock(processor.nowMs);
    loop.handle(input);
    processor.defer(this.#flush);
  };

  /** Ticks the loop, and charges a server for the tick and a leader for each pass of its controllers. */
  #tick(loop: HostLoop): void {
    const { processor } = this;
    const { state } = loop;
    this.#handle({ type: 'tick', nowMs: processor.nowMs, wallMs: Math.round(processor.nowMs) });
    if (this.#parts.isServer) processor.spend(COSTS.tick);
    const isPassDue =
      state.index !== this.#lastPass.index || ++this.#lastPass.ticks >= DEFAULT_LOOP_OPTIONS.controlTicks;
    if (!this.#parts.isServer || !isPassDue || loop.status.role !== 'leader') return;
    this.#lastPass = { index: state.index, ticks: 0 };
    processor.spend(COSTS.pass * state.hostCount);
  }

  /**
   * Lets the loop process its inputs, charges the CPU time for the applied entries, and schedules the next flush or
   * wake-up.
   */
  readonly #flush = (): void => {
    const { loop, processor } = this;
    if (loop === undefined) return;
    const before = loop.state.index;
    loop.flush();
    const { index, hostsVersion, hostCount } = loop.state;
    if (index > this.#charged.index) {
      const hostsMs = hostsVersion === this.#charged.hostsVersion ? 0 : COSTS.hostsChanged * hostCount;
      const { batch, entry } = this.#parts.applying;
      processor.spend(batch + entry * (index - this.#charged.index) + hostsMs);
      this.#charged = { index, hostsVersion };
    }
    this.lease.applied(index, processor.nowMs);
    if (this.lease.sinceMs === processor.nowMs) this.#parts.onLease(loop.state);
    if (index !== before && !loop.isUnderLoad) processor.defer(this.#flush);
    const { wakeMs, nextTickMs } = loop;
    if (nextTickMs !== this.#wantedTickMs) this.#scheduleTick(loop, Math.max(0, nextTickMs - processor.nowMs));
    this.#wantedTickMs = nextTickMs;
    if (wakeMs === null || this.#isWakeScheduled) return;
    this.#isWakeScheduled = true;
    processor.after(wakeMs, () => {
      this.#isWakeScheduled = false;
      this.#handle({ type: 'wake' });
    });
  };

  /** Adds a write to the stored log. New entries replace those at the same and later indexes. */
  #store({ snapshot, entries = [], hardState = this.#stored.hardState }: StorageWrite): void {
    assert(snapshot === undefined, 'no server of a fleet falls behind the log');
    const kept = this.#stored.entries;
    const [first] = entries;
    const log =
      first === undefined ? kept : kept.slice(0, first.index - this.#stored.compacted.index - 1).concat(entries);
    this.#stored = { ...this.#stored, hardState, entries: log };
  }
}
