/**
 * Counts and times what passes between a host's loop and its ports: storage, transport and VM driver. The caller
 * provides the clock, so it also runs in the simulator.
 */
import type { HostLoop } from '@n3x/core/loop/host-loop';
import type { LoopInput } from '@n3x/core/loop/input';
import type { ObjectChange } from '@n3x/core/model/object';
import { CANCELLED, type DriverAction, type DriverOutcome, type ObservedVm } from '@n3x/core/ports/driver';
import type { Ports } from '@n3x/core/ports/ports';
import type { StorageWrite } from '@n3x/core/ports/storage';
import type { MsgHeartbeat, MsgHeartbeatResp } from '@n3x/core/raft/types';
import { UNPLACEABLE_REASONS } from '@n3x/core/scheduler/feasible';
import { Histogram, LONG_BOUNDS } from './histogram.ts';

/** Maximum number of writes that are timed at the same time. */
const TIMED_MAX = 1024;
/** Time in ms after which a heartbeat counts as lost. */
const LOST_MS = 10_000;

/** The parts of a loop that metrics read. */
export type MeteredLoop = Pick<HostLoop, 'state' | 'status' | 'lease' | 'raft' | 'relayed'>;

/** Times operations that have rising numbers and finish in that order, such as writes and log entries. */
class OrderedWork {
  readonly durations = new Histogram();
  readonly #open: { readonly number: number; readonly atMs: number }[] = [];

  /**
   * Starts to time an operation. Open operations with the same or a higher number are dropped, as when new entries
   * overwrite the end of a log.
   */
  begin(number: number, atMs: number): void {
    while ((this.#open.at(-1)?.number ?? -1) >= number) this.#open.pop();
    if (this.#open.length < TIMED_MAX) this.#open.push({ number, atMs });
  }

  /** Ends all open operations up to and including `number`, and records their durations. */
  endThrough(number: number, nowMs: number): void {
    for (let first = this.#open[0]; first !== undefined && first.number <= number; first = this.#open[0]) {
      this.durations.add(nowMs - first.atMs);
      this.#open.shift();
    }
  }
}

/**
 * Times one heartbeat to a peer at a time. A heartbeat is identified by its mark (`sentAt`, or else `context`), which
 * the answer repeats. So only a heartbeat with a new mark can be timed.
 */
class RoundTrips {
  readonly durations = new Histogram();
  #lastMark: string | number = '';
  #timed: { readonly mark: string | number; readonly atMs: number } | undefined;

  sent({ sentAt, context }: MsgHeartbeat, atMs: number): void {
    const mark = sentAt ?? context;
    if (mark === '' || mark === this.#lastMark) return;
    this.#lastMark = mark;
    if (this.#timed === undefined || atMs - this.#timed.atMs > LOST_MS) this.#timed = { mark, atMs };
  }

  answered({ sentAt, context }: MsgHeartbeatResp, nowMs: number): void {
    if (this.#timed?.mark !== (sentAt ?? context)) return;
    this.durations.add(nowMs - this.#timed.atMs);
    this.#timed = undefined;
  }
}

/** The counters of one loop. It keeps nothing about former peers and VMs. */
export class LoopMeter {
  readonly counts = { leaderChanges: 0, leaseLosses: 0, fencedStops: 0, failovers: 0 };
  /** VMs that were frozen at the last observation. */
  frozenVms = 0;
  readonly placements = { placed: 0, unplaceable: 0 };
  readonly builds = { ok: 0, failed: 0, cancelled: 0 };
  readonly buildDurations = new Histogram(LONG_BOUNDS);
  /** Durations of the loop's turns, in each of which it acts on its waiting inputs. */
  readonly turns = new Histogram();
  readonly syncs = new OrderedWork();
  readonly commits = new OrderedWork();
  /** By host id. */
  readonly roundTrips = new Map<number, RoundTrips>();
  /** By the uid of a VM. */
  readonly restarts = new Map<string, number>();
  readonly #nowMs: () => number;
  /** The start times of running builds, by the token of their action. */
  readonly #building = new Map<number, number>();
  #fenced: ReadonlySet<string> = new Set();
  /** The last term in which a leader was known. */
  #lastLeaderTerm = 0;
  #hadLease = false;

  /** `nowMs` is a monotonic clock. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Wraps the ports, so that this meter sees their calls. */
  wrapPorts<P extends Pick<Ports, 'storage' | 'transport' | 'driver'>>(ports: P): P {
    const { storage, transport, driver } = ports;
    const metered: Pick<Ports, 'storage' | 'transport' | 'driver'> = {
      storage: {
        write: (write) => {
          this.#onWrite(write);
          storage.write(write);
        },
      },
      transport: {
        send: (to, sent) => {
          if (sent.type === 'raft' && sent.message.type === 'MsgHeartbeat') this.#onHeartbeat(to, sent.message);
          transport.send(to, sent);
        },
        setPeers: (peers, dialling) => {
          keepOnly(this.roundTrips, () => peers.map(({ id }) => id));
          transport.setPeers(peers, dialling);
        },
      },
      driver: {
        perform: (token, action) => {
          this.#onAction(token, action);
          driver.perform(token, action);
        },
        cancel: (token) => driver.cancel(token),
        thaw: (name, untilMs) => driver.thaw(name, untilMs),
        watch: (vms) => driver.watch(vms),
        keepSources: (sources) => driver.keepSources(sources),
        orderShutdown: (order) => driver.orderShutdown(order),
      },
    };
    return { ...ports, ...metered };
  }

  /** Call it with every input of the loop. */
  input(input: LoopInput, loop: MeteredLoop): void {
    if (input.type === 'tick') this.#onTick(loop);
    else if (input.type === 'stored') this.syncs.endThrough(input.token, this.#nowMs());
    else if (input.type === 'driverDone') this.#onActionDone(input.token, input.outcome);
    else if (input.type === 'observed') this.#onObserved(input.vms);
    else if (input.type === 'received' && input.message.type === 'raft') {
      const { message } = input.message;
      if (message.type === 'MsgHeartbeatResp') this.roundTrips.get(input.from)?.answered(message, this.#nowMs());
    }
  }

  /** Call it with all applied changes. Only the leader counts them, so that the sum over all hosts is right. */
  changed(changes: readonly ObjectChange[], loop: MeteredLoop): void {
    this.commits.endThrough(loop.state.index, this.#nowMs());
    if (loop.status.role !== 'leader') return;
    for (const { object, before } of changes) {
      const hadHost = before?.kind === 'vm' && before.assignment !== null;
      if (hadHost && object?.kind === 'vm' && object.leaseEndedAtMs !== undefined) this.counts.failovers++;
      if (object?.kind !== 'event' || object.about.kind !== 'vm') continue;
      if (object.reason === 'Assigned') this.placements.placed++;
      else if (UNPLACEABLE_REASONS.has(object.reason)) this.placements.unplaceable++;
    }
  }

  #onTick({ status, lease }: MeteredLoop): void {
    // Some entries change no object.
    this.commits.endThrough(status.appliedIndex, this.#nowMs());
    if (status.leaderId !== 0 && status.term !== this.#lastLeaderTerm) {
      if (this.#lastLeaderTerm !== 0) this.counts.leaderChanges++;
      this.#lastLeaderTerm = status.term;
    }
    const hasLease = lease !== undefined && lease.untilMs > lease.nowMs;
    if (this.#hadLease && lease !== undefined && !hasLease) this.counts.leaseLosses++;
    this.#hadLease = hasLease;
  }

  #onWrite({ token, sync, entries }: StorageWrite): void {
    const nowMs = this.#nowMs();
    const last = entries?.at(-1);
    if (sync) this.syncs.begin(token, nowMs);
    if (last !== undefined) this.commits.begin(last.index, nowMs);
  }

  #onHeartbeat(to: number, heartbeat: MsgHeartbeat): void {
    if (!this.roundTrips.has(to)) this.roundTrips.set(to, new RoundTrips());
    this.roundTrips.get(to)?.sent(heartbeat, this.#nowMs());
  }

  #onAction(token: number, action: DriverAction): void {
    if (action.type === 'build') this.#building.set(token, this.#nowMs());
    else if (action.type === 'start' && action.again === true) {
      this.restarts.set(action.vm.uid, (this.restarts.get(action.vm.uid) ?? 0) + 1);
    }
  }

  #onActionDone(token: number, outcome: DriverOutcome): void {
    const beganMs = this.#building.get(token);
    if (beganMs === undefined) return;
    this.#building.delete(token);
    if (outcome.ok) {
      this.builds.ok++;
      this.buildDurations.add(this.#nowMs() - beganMs);
    } else this.builds[outcome.reason === CANCELLED ? 'cancelled' : 'failed']++;
  }

  /** Whether the fencing watchdog has frozen or ended the VM's last process. */
  isFenced(name: string): boolean {
    return this.#fenced.has(name);
  }

  #onObserved(vms: readonly ObservedVm[]): void {
    const fenced = new Set(vms.filter((vm) => vm.leaseLost === true || vm.frozen === true).map(({ name }) => name));
    for (const name of fenced) if (!this.#fenced.has(name)) this.counts.fencedStops++;
    this.#fenced = fenced;
    this.frozenVms = vms.filter((vm) => vm.frozen === true).length;
    keepOnly(this.restarts, () => vms.map(({ managed }) => managed?.uid ?? ''));
  }
}

function keepOnly<K>(map: Map<K, unknown>, keys: () => readonly K[]): void {
  if (map.size === 0) return;
  const kept = new Set(keys());
  for (const key of map.keys()) if (!kept.has(key)) map.delete(key);
}
