/** Applies faults to a simulated world and reverts them. As in Jepsen, the fault injector is called the nemesis. */
import type { NodeId } from '@n3x/core/raft/types';
import { between, type Obstacle } from '../world/reachability.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';
import type { Fault, FaultTarget, TimedFault } from './fault.ts';
import type { FaultLink, Misbehaviour, NetworkFault } from './fault-kinds.ts';

/** Slowdown factor of a slow disk. */
const SLOW_FACTOR = 100;

/** Actions that the nemesis delegates, because they need a simulated operator or another part of the run. */
export interface NemesisDelegate {
  /** Whether the cluster can permanently lose the data of `host`. */
  mayLose(host: SimulatedHost): boolean;
  /** `host` has lost its data directory. Removes it, and lets its machine join as a new host. */
  wipe(host: SimulatedHost): void;
  /** Asks `host` to leave. */
  remove(host: SimulatedHost): void;
  /** Lets a new machine join. */
  join(): void;
  /** Makes `host` send invalid messages. Returns a function that ends that. */
  misbehave(host: SimulatedHost, how: Misbehaviour): () => void;
}

type HostFault = Extract<Fault, { host: FaultTarget }>;

/** Applies faults to one world. */
export class Nemesis {
  readonly #world: World;
  readonly #onFault: (fault: Fault) => void;
  readonly #delegate: NemesisDelegate;
  /**
   * Functions that revert the lasting faults. Blocked network paths have their own set, because `heal` ends them
   * together.
   */
  readonly #networkUndos = new Set<() => void>();
  readonly #otherUndos = new Set<() => void>();
  /** Functions that revert the `cut` faults, by direction (`from>to`). */
  readonly #cuts = new Map<string, Set<() => void>>();
  /** Increases when everything is reverted, which cancels the later steps of faults. */
  #revertCount = 0;

  /** `onFault` is called with every fault when it happens. */
  constructor(world: World, onFault: (fault: Fault) => void, delegate: NemesisDelegate) {
    this.#world = world;
    this.#onFault = onFault;
    this.#delegate = delegate;
  }

  /** Plans the faults of `schedule`, with times relative to `fromMs`. */
  plan(schedule: readonly TimedFault[], fromMs: number): void {
    const revertCountAtStart = this.#revertCount;
    for (const { atMs, fault } of schedule) {
      this.#world.timeline.at(fromMs + atMs, () => {
        if (revertCountAtStart !== this.#revertCount) return;
        this.#onFault(fault);
        this.inflict(fault);
      });
    }
  }

  /**
   * Ends all faults permanently: every daemon runs, and every disk and link works. Clocks and builds stay as they are.
   */
  endAllFaults(): void {
    this.#revertCount++;
    this.#heal();
    for (const undo of [...this.#otherUndos]) undo();
    for (const host of this.#world.hosts) {
      host.slowDisk(1);
      host.disk.mend();
      host.disk.resume();
      host.resume();
      host.start();
    }
  }

  /** Applies one fault now. A fault that makes no sense at the moment changes nothing. */
  inflict(fault: Fault): void {
    switch (fault.type) {
      case 'partition':
      case 'cut':
      case 'mend':
      case 'flap':
      case 'slow-link':
      case 'heal':
        this.#onNetwork(fault);
        return;
      case 'join':
        this.#delegate.join();
        return;
      default: {
        const isAll = (fault.type === 'shutdown' || fault.type === 'power') && fault.host === 'all';
        for (const host of isAll ? this.#world.hosts : [this.#find(fault.host) ?? []].flat()) this.#onHost(host, fault);
      }
    }
  }

  #onNetwork(fault: NetworkFault): void {
    switch (fault.type) {
      case 'partition': {
        const groups = fault.groups.map((group) => group.flatMap((name) => this.#find(name)?.id ?? []));
        this.#block(between(groups), fault.forMs);
        return;
      }
      case 'cut':
        for (const [from, to] of this.#directions(fault)) {
          const name = `${from}>${to}`;
          const cuts = this.#cuts.get(name) ?? new Set();
          this.#cuts.set(name, cuts);
          cuts.add(this.#block((sender, receiver) => sender === from && receiver === to, fault.forMs));
        }
        return;
      case 'mend':
        for (const [from, to] of this.#directions(fault)) {
          for (const undo of this.#cuts.get(`${from}>${to}`) ?? []) undo();
          this.#cuts.delete(`${from}>${to}`);
        }
        return;
      case 'flap':
        this.#flap(fault);
        return;
      case 'slow-link':
        for (const [from, to] of this.#directions(fault)) {
          this.#revertAfter(this.#otherUndos, this.#world.network.slow(from, to, fault.by), fault.forMs);
        }
        return;
      case 'heal':
        this.#heal();
        return;
    }
  }

  /** Alternately cuts and restores a link. */
  #flap(fault: Extract<NetworkFault, { type: 'flap' }>): void {
    const directions = this.#directions(fault);
    const cut: Obstacle = (sender, receiver) => directions.some(([from, to]) => sender === from && receiver === to);
    let unblock: (() => void) | undefined;
    let ended = false;
    const toggle = (): void => {
      if (ended) return;
      if (unblock === undefined) unblock = this.#world.network.block(cut);
      else {
        unblock();
        unblock = undefined;
      }
      this.#world.timeline.after(fault.everyMs, toggle);
    };
    toggle();
    const end = (): void => {
      ended = true;
      unblock?.();
    };
    this.#revertAfter(this.#networkUndos, end, fault.forMs);
  }

  #onHost(host: SimulatedHost, fault: HostFault): void {
    const { id } = host;
    switch (fault.type) {
      case 'isolate':
        this.#block((from, to) => from === id || to === id, fault.forMs);
        return;
      case 'deaf':
        this.#block((_from, to) => to === id, fault.forMs);
        return;
      case 'mute':
        this.#block((from) => from === id, fault.forMs);
        return;
      case 'crash':
      case 'power':
        host.keepDown(fault.type === 'crash' ? 'process' : 'power');
        if (fault.downMs !== undefined) this.#later(fault.downMs, () => host.start());
        return;
      case 'small-packets':
        this.#revertAfter(this.#networkUndos, this.#world.network.narrow(id), fault.forMs);
        return;
      case 'stop':
      case 'shutdown':
        this.#stop(host, fault.type, fault.downMs);
        return;
      case 'restart':
        host.start();
        return;
      case 'stall':
        host.stall();
        this.#later(fault.forMs, () => host.resume());
        return;
      case 'slow-disk':
        host.slowDisk(SLOW_FACTOR);
        this.#later(fault.forMs, () => host.slowDisk(1));
        return;
      case 'stuck-disk':
        host.disk.stall();
        this.#later(fault.forMs, () => host.disk.resume());
        return;
      case 'full-disk':
      case 'broken-disk':
        host.disk.fail(fault.type === 'full-disk' ? 'full' : 'io');
        this.#later(fault.forMs, () => host.disk.mend());
        return;
      case 'slow-driver':
      case 'failing-driver':
      case 'hanging-driver':
      case 'full-driver':
        this.#revertAfter(this.#otherUndos, host.driver.trouble(fault.type), fault.forMs);
        return;
      case 'broken-switch':
        this.#revertAfter(this.#otherUndos, host.fence.break(), fault.forMs);
        return;
      case 'late-switch':
      case 'dead-switch':
        this.#onHost(host, { ...fault, type: 'isolate' });
        if (fault.type === 'late-switch') this.#revertAfter(this.#otherUndos, host.fence.delay(), fault.forMs);
        // After this delay, the last lease grant has armed the fencing watchdog.
        else this.#later(1_000, () => host.fence.kill());
        return;
      case 'no-fence':
        this.#onHost(host, { ...fault, type: 'stall' });
        // After this delay, the daemon's last order has armed the fencing watchdog.
        this.#later(100, () => host.fence.kill());
        return;
      case 'broken-pool':
        this.#revertAfter(this.#otherUndos, host.volumes.break(), fault.forMs);
        return;
      case 'cut-storage':
        if (host.volumes.mirrors !== undefined)
          this.#revertAfter(this.#otherUndos, host.volumes.mirrors.cut(), fault.forMs);
        return;
      case 'lose-mirrors':
        this.#onHost(host, { type: 'power', host: host.name, downMs: fault.forMs });
        host.volumes.mirrors?.powerOff(true);
        return;
      case 'rot':
        if (this.#delegate.mayLose(host)) host.disk.corrupt();
        return;
      case 'wipe':
        if (this.#delegate.mayLose(host)) this.#delegate.wipe(host);
        return;
      case 'remove':
        this.#delegate.remove(host);
        return;
      case 'upgrade':
        host.upgrade();
        return;
      case 'downgrade':
        host.downgrade();
        return;
      case 'drift':
        host.clock.setRate(fault.ppm);
        return;
      case 'jump':
        host.clock.jumpWall(fault.byMs);
        return;
      case 'misbehave':
        this.#revertAfter(this.#otherUndos, this.#delegate.misbehave(host, fault.how), fault.forMs);
        return;
    }
  }

  /**
   * Stops the daemon or shuts the machine down gracefully, which takes a while. Then restarts the host after `downMs`,
   * or at once if all faults were reverted meanwhile.
   */
  #stop(host: SimulatedHost, what: 'stop' | 'shutdown', downMs: number | undefined): void {
    const revertCountAtStart = this.#revertCount;
    host.orderly[what === 'stop' ? 'begin' : 'shutDown'](() => {
      if (revertCountAtStart !== this.#revertCount) host.start();
      else if (downMs !== undefined) this.#later(downMs, () => host.start());
    });
  }

  /**
   * Returns the directions of a link as pairs of sender and receiver. Returns none unless it joins two different
   * existing hosts.
   */
  #directions({ from, to, both }: FaultLink): (readonly [NodeId, NodeId])[] {
    const one = this.#find(from)?.id;
    const other = this.#find(to)?.id;
    if (one === undefined || other === undefined || one === other) return [];
    return both ? [[one, other] as const, [other, one] as const] : [[one, other]];
  }

  #block(obstacle: Obstacle, forMs: number | undefined): () => void {
    return this.#revertAfter(this.#networkUndos, this.#world.network.block(obstacle), forMs);
  }

  /** Registers the revert of a fault and runs it after `forMs`. Returns a function that runs it earlier. */
  #revertAfter(undos: Set<() => void>, undo: () => void, forMs: number | undefined): () => void {
    const undoOnce = (): void => {
      if (undos.delete(undoOnce)) undo();
    };
    undos.add(undoOnce);
    if (forMs !== undefined) this.#later(forMs, undoOnce);
    return undoOnce;
  }

  #heal(): void {
    for (const undo of [...this.#networkUndos]) undo();
    this.#cuts.clear();
    this.#world.network.heal();
  }

  #find(target: FaultTarget): SimulatedHost | undefined {
    return target === 'leader' ? this.#world.leader : this.#world.host(target);
  }

  /** Runs an action after a delay, unless all faults have been ended meanwhile. */
  #later(delayMs: number, action: () => void): void {
    const revertCountAtStart = this.#revertCount;
    this.#world.timeline.after(delayMs, () => {
      if (revertCountAtStart === this.#revertCount) action();
    });
  }
}
