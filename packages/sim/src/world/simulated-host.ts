/**
 * One machine with its daemon. It has a disk, clocks and VMs. While the daemon runs, it also has the same loop as in
 * production, flushed after every input. Disk, clocks and VMs outlive the daemon.
 */

import { describeError, ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { expendableParts, mustVacate } from '@n3x/core/host/volumes/own-data';
import { HostLoop } from '@n3x/core/loop/host-loop';
import type { LoopInput } from '@n3x/core/loop/input';
import { DEFAULT_LOOP_OPTIONS, type LoopOptions } from '@n3x/core/loop/options';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import type { FormatRange } from '@n3x/core/machine/format-range';
import type { HostFacts } from '@n3x/core/model/host/host';
import { RESET_SECONDS } from '@n3x/core/model/host/kernel-watchdog';
import type { PeerAddress } from '@n3x/core/ports/transport';
import type { NodeId } from '@n3x/core/raft/types';
import { HostClock } from './clock.ts';
import { type CrashKind, SimulatedDisk } from './disk.ts';
import { type AskedCommand, type CommandDone, HostClients, type ReadDone, type Requester } from './host-clients.ts';
import { factsOf } from './host-facts.ts';
import type { HostParts } from './host-parts.ts';
import { Inbox } from './inbox.ts';
import { type ObservedHost, Violation } from './observer.ts';
import { OrderlyStop } from './orderly-stop.ts';
import { NO_CRASH } from './rule.ts';
import { SimulatedDriver } from './simulated-driver.ts';
import { SimulatedFence } from './simulated-fence.ts';
import { SimulatedNetworks } from './simulated-networks.ts';
import { SimulatedPlaces } from './simulated-places.ts';
import { SimulatedSnapshots } from './simulated-snapshots.ts';
import { SimulatedSystem } from './simulated-system.ts';
import { SimulatedVolumes } from './simulated-volumes.ts';
import type { Tenant } from './tenant.ts';

/** Time in ms until the supervisor restarts a daemon that has ended on its own. */
const RESTART_MS = 2_000;
/** Wall clock at the start of every world: 2026-01-01. */
const WALL_START_MS = 1_767_225_600_000;

/** One machine. */
export class SimulatedHost implements ObservedHost {
  readonly name: string;
  readonly clock: HostClock;
  readonly disk: SimulatedDisk;
  readonly driver: SimulatedDriver;
  readonly fence: SimulatedFence;
  readonly volumes: SimulatedVolumes;
  readonly networks: SimulatedNetworks;
  readonly system: SimulatedSystem;
  /** The orderly stops of its daemon. */
  readonly orderly: OrderlyStop;
  readonly #parts: HostParts<SimulatedHost>;
  /** Latency of the disk, changed in place by {@link SimulatedHost.slowDisk}. */
  readonly #latency: { minMs: number; maxMs: number; slowPermille: number; slowMs: number };
  readonly #snapshots: SimulatedSnapshots | undefined;
  readonly #clients: HostClients;
  readonly #inbox: Inbox;
  #id: NodeId = 0;
  #bootstrapPeers: readonly PeerAddress[] = [];
  #loop: HostLoop | undefined;
  /** The loop with a scheduled wake-up. */
  #loopAwaitingWake: HostLoop | undefined;
  /** The scheduled tick, with its time on the host's clock. */
  #nextTick: { readonly atMs: number } | undefined;
  #isDaemonRunning = false;
  #boots = 0;
  /** The fatal event that the loop has reported, if any. */
  #fatal: string | undefined;
  stalledAtMs: number | undefined;
  #resumedAtMs = Number.NEGATIVE_INFINITY;
  #mustStayDown = false;
  #isRetired = false;
  #isDiscarded = false;
  #keepsDisks = false;
  #formats: FormatRange;
  #wasDowngraded = false;
  /** Whether the running NixOS system starts no daemon. */
  #isDisabled = false;

  constructor(parts: HostParts<SimulatedHost>) {
    const { name, timeline, random } = parts;
    this.name = name;
    this.#parts = parts;
    this.#latency = { ...parts.latency };
    this.#formats = parts.formats;
    this.#clients = new HostClients(
      name,
      (input) => this.input(input),
      (requestId, outcome) => parts.observer.answered?.(this, requestId, outcome),
    );
    this.#inbox = new Inbox(
      (input) => this.#handleInput(input),
      (input) => parts.tampering.input?.(this, input),
    );
    const clocks = random.fork('clock');
    const bootMs = 1_000 + clocks.below(10_000_000);
    // The wall clock is the monotonic clock plus this offset. Subtracting the random boot time makes the wall clocks
    // agree within half a second.
    const offsetMs = parts.clocksAgree ? clocks.below(500) - bootMs : clocks.below(2_000);
    this.clock = new HostClock(timeline, bootMs, WALL_START_MS + offsetMs);
    this.disk = new SimulatedDisk({ clock: timeline, random: random.fork('disk'), latency: this.#latency });
    this.volumes = new SimulatedVolumes(
      timeline,
      random.fork('volumes'),
      (uid, event, content) => parts.observer.volume?.(this, uid, event, content),
      (sourceId, uid, move, base) => parts.read(this, sourceId, { uid, move }, base),
    );
    this.volumes.places = new SimulatedPlaces({
      onEvent: (event) => parts.observer.place?.(this, event),
      contentOf: (uid) => this.volumes.contentOf(uid),
      write: (uid) => this.volumes.writeTo(uid),
      vacates: (uid) =>
        this.loop !== undefined && this.volumes.image(uid)?.released === undefined && mustVacate(this.loop.state, uid),
    });
    this.driver = new SimulatedDriver(
      ...([timeline, random.fork('driver'), () => this.clock.nowMs, parts.driver] as const),
      {
        onProcess: (uid, runs) => parts.observer.vm?.(this, uid, runs),
        onCourse: (course) => parts.observer.course?.(this, course),
        onFrozen: (uid, isFrozen) => parts.observer.frozen?.(this, uid, isFrozen),
        mayStart: () => this.fence.holds,
        isStalled: () => this.isStalled,
        disks: this.volumes,
      },
    );
    this.volumes.poolMoves.processOf = (name) => this.driver.processOf(name);
    if (parts.snapshots !== undefined) {
      this.volumes.isFull = () => this.driver.isFull;
      this.volumes.isCopyPool = parts.snapshots === 'copy';
      this.volumes.onUnborrow = (uid) => {
        for (const { snapshot } of this.loop ? expendableParts(this.loop.state, this.id, uid) : [])
          this.#snapshots?.useUp(snapshot);
      };
      this.#snapshots = new SimulatedSnapshots({
        time: timeline,
        random: random.fork('snapshots'),
        volumes: this.volumes,
        can: parts.snapshots,
        wallMs: () => this.clock.wallMs,
        runs: (vm) => this.driver.runs(vm),
        viewer: (vm) => (parts.hasViews ? this.driver.processOf(vm) : undefined),
        read: (sourceId, part, base) => parts.read(this, sourceId, part, base),
        happened: (event) => parts.observer.snapshot?.(this, event),
      });
    }
    const tenant: Tenant = {
      mark: { cluster: parts.clusterId, host: name },
      touched: (what, owner) => parts.observer.touched?.(this, what, owner),
    };
    this.driver.tenant = tenant;
    this.volumes.tenant = tenant;
    if (parts.former !== undefined) {
      this.driver.inherit(parts.former.driver);
      this.volumes.inherit(parts.former.volumes);
    }
    this.fence = new SimulatedFence(timeline, this.clock, random.fork('fence'), parts.driver.failPermille, (lateMs) => {
      this.orderly.fenced();
      return this.driver.fence(lateMs);
    });
    if (parts.driver.hasKernelWatchdog === true)
      this.fence.resetIfOverdue = (lateMs) => this.driver.isOverdue(lateMs) && this.#reboot();
    this.networks = new SimulatedNetworks(
      ...([timeline, random.fork('networks'), () => this.clock.nowMs] as const),
      (has) => parts.observer.address?.(this, has),
    );
    this.system = new SimulatedSystem(timeline, random.fork('system'), this.clock, name, {
      reboot: () => this.#reboot(),
      driver: this.driver,
      daemon: (runs) => this.#enable(runs),
      network: (works) => parts.network.plug(this.#id, works),
      changed: (event, token) => parts.observer.system?.(this, event, token),
    });
    this.orderly = new OrderlyStop(this, (delayMs, run) => timeline.after(delayMs, run), parts.onViolation);
  }

  /** Tells the observers that an orderly shutdown begins. */
  goesDown(): void {
    this.#parts.observer.goesDown?.(this);
  }

  /** 0 until it has joined. */
  get id(): NodeId {
    return this.#id;
  }

  get loop(): HostLoop | undefined {
    return this.#loop;
  }

  /** Whether its daemon runs, even if it is stalled. */
  get isUp(): boolean {
    return this.#isDaemonRunning;
  }

  get isStalled(): boolean {
    return this.#inbox.isStalled;
  }

  /** Whether its daemon will never start again. A host that has lost its data may still be a member. */
  get isRetired(): boolean {
    return this.#isRetired;
  }

  /** Command formats that its build reads. */
  get formats(): FormatRange {
    return this.#formats;
  }

  /** What it reports about itself. */
  get facts(): HostFacts {
    const usual = factsOf(this.#formats, this.#parts.snapshots, this.#parts.hasViews);
    const facts = this.fence.resetIfOverdue === undefined ? usual : { ...usual, resetSeconds: RESET_SECONDS };
    return this.#parts.sources?.facts(facts) ?? facts;
  }

  /**
   * Upgrades to the current build of n3x, or from there to a later build with one more command format. A running daemon
   * restarts, as under a supervisor.
   */
  upgrade(): void {
    const [lowest, highest] = this.#formats;
    this.replaceBuild([lowest, Math.max(highest + 1, COMMAND_FORMATS[1])]);
  }

  /** Restores the previous build, if there was one. */
  downgrade(): void {
    const [lowest, highest] = this.#formats;
    if (highest <= lowest) return;
    this.#wasDowngraded = true;
    this.replaceBuild([lowest, highest - 1]);
  }

  /** Whether an older build ever replaced a newer one here. */
  get wasDowngraded(): boolean {
    return this.#wasDowngraded;
  }

  /** Replaces the build. Restarts a running daemon. */
  replaceBuild(formats: FormatRange): void {
    this.#formats = formats;
    if (!this.#isDaemonRunning) return;
    this.crash('process');
    this.#startLater();
  }

  /**
   * Loses its data directory permanently: the machine goes down and never starts under this id again. Checkers still
   * see the old disk, because its acknowledgements may count later.
   */
  wipe(): void {
    this.retire();
    this.keepDown('power');
  }

  /**
   * Loses the data directory like {@link SimulatedHost.wipe}. But the crash is only of the given `kind`, and the disks
   * of the VMs remain for a new host.
   */
  reinstall(kind: CrashKind): void {
    this.#keepsDisks = true;
    this.retire();
    this.keepDown(kind);
  }

  /** Whether it has released everything. */
  get isDiscarded(): boolean {
    return this.#isDiscarded;
  }

  /** Releases everything after it has retired and is down. */
  discard(): void {
    this.#isDiscarded = true;
    this.disk.reset();
    if (this.#keepsDisks) return;
    this.driver.discard();
    this.volumes.discard();
  }

  /** Keeps its daemon from starting again, because the host has left the cluster or has lost its data. */
  retire(): void {
    this.#isRetired = true;
  }

  /** Makes its daemon a member, as the answer to a join does. */
  becomeMember(id: NodeId, peers: readonly PeerAddress[]): void {
    this.#id = id;
    this.#bootstrapPeers = peers;
  }

  /** Starts the daemon unless it is running. */
  start(): void {
    this.#mustStayDown = false;
    if (this.#isDaemonRunning || this.#isRetired || this.#isDisabled) return;
    this.orderly.forget();
    const { stateCodec, observer, tampering } = this.#parts;
    const loaded = this.disk.load();
    if (!loaded.ok) {
      this.#parts.onRefused(this, loaded.error);
      return;
    }
    const boot = ++this.#boots;
    this.#isDaemonRunning = true;
    this.#fatal = undefined;
    const stored = tampering.stored?.(this, loaded.state) ?? loaded.state;
    observer.started?.(this, stored);
    const alive = (): boolean => this.#boots === boot && this.#isDaemonRunning;
    const deliver = (input: LoopInput): void => {
      if (alive()) this.input(input);
    };
    const fatal = (event: string): void => {
      this.#fatal ??= event;
    };
    const ports = this.#parts.attachPorts(this, this.#parts, {
      boot,
      deliver,
      fatal,
      client: this.#clients,
      snapshots: this.#snapshots,
    });
    const fencedUntilMs = this.fence.deadlineMs;
    const options: LoopOptions = {
      ...DEFAULT_LOOP_OPTIONS,
      checksSkips: true,
      ...(fencedUntilMs === undefined ? {} : { fencedUntilMs }),
      ...this.#parts.loop,
      hostId: this.#id,
      bootId: `b${boot}`,
      bootstrapPeers: this.#bootstrapPeers,
      commandFormats: this.#formats,
    };
    try {
      this.#loop = new HostLoop(tampering.options?.(options) ?? options, ports, stored, stateCodec);
    } catch (error) {
      this.#handleLoopError(error);
      return;
    }
    this.#exitIfFatal();
    if (this.#loop === undefined) return;
    const addresses = [`/memory/${this.name}`];
    deliver({ type: 'hostInfo', addresses, settings: this.#parts.settings, facts: this.facts });
    if (alive()) this.#onTickTimer();
  }

  #onTickTimer(): void {
    // A tick that is stalled or dropped is tried again. Otherwise the loop says when it wants the next.
    this.#scheduleTick(this.clock.nowMs + DEFAULT_LOOP_OPTIONS.tickMs);
    if (!this.isStalled) this.input(this.#tick());
  }

  #tick(): LoopInput {
    this.stalledAtMs = undefined;
    return { type: 'tick', nowMs: this.clock.nowMs, wallMs: this.clock.wallMs };
  }

  /** Replaces the scheduled tick. `atMs` is on the host's clock. */
  #scheduleTick(atMs: number): void {
    if (this.#nextTick?.atMs === atMs) return;
    const tick = { atMs };
    this.#nextTick = tick;
    this.#parts.timeline.after(this.clock.trueMs(atMs - this.clock.nowMs), () => {
      if (this.#nextTick === tick) this.#onTickTimer();
    });
  }

  /** Restarts the machine at once, with the effects of a power cut. Its VMs end. */
  #reboot(): void {
    this.crash('power');
    this.#startLater();
  }

  /** The supervisor starts the daemon, unless it must stay down. */
  #startLater(): void {
    this.#parts.timeline.after(RESTART_MS, () => {
      if (!this.#mustStayDown) this.start();
    });
  }

  /** Enables or disables the daemon, depending on whether the machine's NixOS system starts it. */
  #enable(runs: boolean): void {
    // Do nothing if the daemon is already in the wanted state.
    if (runs !== this.#isDisabled) return;
    this.#isDisabled = !runs;
    if (runs) this.#startLater();
    else this.crash('process');
  }

  /** Ends the daemon. With `power`, ends everything on this machine. */
  crash(kind: CrashKind): void {
    this.fence.detach(kind);
    this.#snapshots?.detach();
    if (kind === 'power') {
      this.orderly.forget();
      this.driver.detach('power');
      this.volumes.detach('power');
      this.networks.detach('power');
      this.system.detach();
      this.system.reboot();
    }
    if (!this.#isDaemonRunning) {
      if (kind === 'power') this.disk.crash('power');
      return;
    }
    this.#isDaemonRunning = false;
    this.#loop = undefined;
    this.#nextTick = undefined;
    this.#inbox.clear();
    this.disk.crash(kind);
    this.#parts.network.detach(this.#id, kind);
    if (kind === 'process') {
      this.driver.detach('process');
      this.volumes.detach('process');
      this.networks.detach('process');
      this.system.detach();
    }
    this.#parts.observer.stopped?.(this, kind);
    this.#clients.lose();
  }

  /**
   * Like {@link SimulatedHost.crash}, but the supervisor does not restart the daemon until {@link SimulatedHost.start}.
   */
  keepDown(kind: CrashKind): void {
    this.#mustStayDown = true;
    this.crash(kind);
  }

  /** Freezes the process. Time and network continue. */
  stall(): void {
    if (!this.#isDaemonRunning) return;
    this.stalledAtMs ??= this.#parts.timeline.nowMs;
    this.#inbox.stall();
  }

  /** Continues a stalled process. */
  resume(): void {
    if (this.isStalled) this.#resumedAtMs = this.clock.nowMs;
    this.#inbox.resume();
  }

  /** When a stalled process last continued, on the host's clock. */
  get resumedAtMs(): number {
    return this.#resumedAtMs;
  }

  /** Makes the disk `factor` times slower than normal. 1 restores it. */
  slowDisk(factor: number): void {
    const { minMs, maxMs, slowMs } = this.#parts.latency;
    Object.assign(this.#latency, { minMs: minMs * factor, maxMs: maxMs * factor, slowMs: slowMs * factor });
  }

  /**
   * Sends a command through this host. `done` gets undefined when the daemon ends first. Returns a function with which
   * the client stops waiting, or undefined when no daemon accepts the command.
   */
  command(
    requestId: string,
    command: AskedCommand,
    timeoutMs: number,
    done: CommandDone,
    by?: Requester,
  ): (() => void) | undefined {
    if (!this.#isDaemonRunning || this.isStalled) return undefined;
    return this.#clients.command(requestId, command, this.clock.nowMs + timeoutMs, done, by);
  }

  /**
   * Requests a linearizable read, like {@link SimulatedHost.command}. During `done`, the state is the one that was
   * read.
   */
  read(timeoutMs: number, done: ReadDone): (() => void) | undefined {
    if (!this.#isDaemonRunning || this.isStalled) return undefined;
    return this.#clients.read(this.clock.nowMs + timeoutMs, done);
  }

  /** Passes an input to the loop and runs its consequences. A stalled process takes it later. */
  input(input: LoopInput): void {
    if (this.#isDaemonRunning) this.#inbox.put(input);
  }

  #scheduleWake(loop: HostLoop, wakeMs: number): void {
    this.#loopAwaitingWake = loop;
    this.#parts.timeline.after(this.clock.trueMs(wakeMs), () => {
      if (this.#loopAwaitingWake !== loop) return;
      this.#loopAwaitingWake = undefined;
      if (this.#loop === loop) this.input({ type: 'wake' });
    });
  }

  /** Lets the loop handle one input, and then runs the checks and observers. */
  #handleInput(input: LoopInput): void {
    if (input.type !== 'tick' && this.#loop?.needsTick(this.clock.nowMs) === true) this.#handleInput(this.#tick());
    const loop = this.#loop;
    if (loop === undefined) return;
    try {
      const wantedMs = loop.nextTickMs;
      loop.clock(this.clock.nowMs);
      loop.handle(input);
      loop.flush();
      if (input.type === 'tick') {
        this.#clients.checkDeadlines(input.nowMs);
        this.#parts.observer.ticked?.(this);
      }
      const { wakeMs, nextTickMs } = loop;
      if (nextTickMs !== wantedMs) this.#scheduleTick(nextTickMs);
      if (wakeMs !== null && this.#loopAwaitingWake !== loop) this.#scheduleWake(loop, wakeMs);
      if (this.#fatal === undefined) this.#parts.observer.settled?.(this, loop.status);
    } catch (error) {
      this.#handleLoopError(error);
      return;
    }
    this.#exitIfFatal();
  }

  /**
   * Handles an error from the loop. After a version error the daemon stays down for an operator. Any other error is a
   * violation.
   */
  #handleLoopError(error: unknown): void {
    if (error instanceof N3xError && error.code === ERROR_CODES.version) {
      this.keepDown('process');
      this.#parts.onRefused(this, error);
      return;
    }
    this.#parts.onViolation(
      error instanceof Violation
        ? error
        : new Violation(NO_CRASH, `${this.name}: ${describeError(error)}`, { cause: error }),
    );
  }

  /** Ends and restarts the daemon if the loop has reported a fatal event. */
  #exitIfFatal(): void {
    if (this.#fatal === undefined) return;
    this.crash('process');
    this.#startLater();
  }
}
