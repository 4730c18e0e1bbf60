/**
 * Simulates the Nix stores of all machines. Each has runners, roots and a garbage collector, and some have little
 * space. A store sits between a host's loop and its driver: a build checks the store, then asks other hosts, and only
 * then builds.
 */
import type { Random } from '@n3x/core/base/random';
import type { LoopInput } from '@n3x/core/loop/input';
import { isConfined } from '@n3x/core/machine/user/guarded';
import { CANCELLED, type DriverOutcome, type DriverVm, type ObservedVm } from '@n3x/core/ports/driver';
import type { Ports } from '@n3x/core/ports/ports';
import { NOT_COPIED, OVER_LIMIT, type StandbyAction, type StandbyPort } from '@n3x/core/ports/standby';
import { refusal } from './driver-failures.ts';
import type { ObservedHost } from './observer.ts';
import type { Tampering } from './tampering.ts';
import type { World } from './world.ts';

/** Longest time in ms between two garbage collections of a machine. */
const COLLECT_MS = 1_500;
/** Maximum time in ms for a copy. */
const COPY_MS = 600;
/** Time in ms after which a silent peer is given up. */
const SILENCE_MS = 5_000;
/** Maximum time in ms between the order to build and the check of the store. */
const STORE_CHECK_MS = 1_500;

/** The store of one machine. It outlasts daemons and power cuts. */
export interface Store {
  readonly paths: Set<string>;
  /** Runners that are held in advance, by the name of their VM. */
  readonly held: Map<string, string>;
  /** Every runner that was ever held. */
  readonly everHeld: Set<string>;
  /** Maximum number of runners that may be held. */
  readonly limit: number;
}

/** Where a host found the runner of a VM that had been built before. */
export type RunnerSource = 'store' | 'peer' | 'build';

export class SimulatedStores {
  /** Whether copies fail and hang at random. */
  isFlaky = true;
  readonly #world: () => World;
  readonly #random: Random;
  readonly #onRunner: (host: ObservedHost, vm: DriverVm, source: RunnerSource) => void;
  readonly #stores = new WeakMap<ObservedHost, Store>();

  constructor(
    world: () => World,
    random: Random,
    onRunner: (host: ObservedHost, vm: DriverVm, source: RunnerSource) => void,
  ) {
    this.#world = world;
    this.#random = random;
    this.#onRunner = onRunner;
  }

  /** The store of a machine. */
  of(host: ObservedHost): Store {
    const known = this.#stores.get(host);
    if (known !== undefined) return known;
    // One store in three may hold only up to two runners.
    const limit = this.#random.below(3) === 0 ? this.#random.below(3) : Number.POSITIVE_INFINITY;
    const store: Store = { paths: new Set(), held: new Map(), everHeld: new Set(), limit };
    this.#stores.set(host, store);
    this.#collectLater(host, store);
    return store;
  }

  /** Gives each machine its store. The hooks in `planted`, such as a planted bug, then wrap the ports and inputs. */
  around(planted: Tampering): Tampering {
    return {
      ...planted,
      ports: (host, ports, deliver) => {
        const withStore = {
          ...ports,
          driver: this.#wrapDriver(host, ports),
          standby: this.#standbyPort(host, deliver),
        };
        return planted.ports?.(host, withStore, deliver) ?? withStore;
      },
      input: (host, original) => {
        const input =
          original.type === 'observed'
            ? { ...original, vms: original.vms.map((vm) => this.#recordRunner(host, vm)) }
            : original;
        return planted.input?.(host, input) ?? [input];
      },
    };
  }

  /** Adds the VM's runner to the host's store, and reports it as built. */
  #recordRunner(host: ObservedHost, vm: ObservedVm): ObservedVm {
    if (vm.currentRunner === undefined) return vm;
    this.of(host).paths.add(vm.currentRunner);
    return { ...vm, built: { runner: vm.currentRunner, pins: [] } };
  }

  #collectLater(host: ObservedHost, store: Store): void {
    this.#world().timeline.after(1 + this.#random.below(COLLECT_MS), () => {
      const machine = this.#world().hosts.find((one) => one === host);
      if (machine?.isRetired === true) return;
      const roots = new Set([
        ...store.held.values(),
        ...[...(machine?.driver.vms.values() ?? [])].map((vm) => vm.runner),
      ]);
      for (const path of store.paths) if (!roots.has(path)) store.paths.delete(path);
      this.#collectLater(host, store);
    });
  }

  /** Whether a trusted daemon that the host can reach has the runner. */
  #isOffered(to: ObservedHost, runner: string): boolean {
    const { hosts, network } = this.#world();
    return hosts.some(
      (peer) =>
        peer !== to &&
        peer.isUp &&
        !(to.loop && isConfined(to.loop.state, peer.id)) &&
        !peer.isStalled &&
        network.isOpen(peer.id, to.id) &&
        this.of(peer).paths.has(runner),
    );
  }

  /**
   * Wraps the VM driver. For a build whose runner is already known, it first reports where the host finds that runner.
   */
  #wrapDriver(host: ObservedHost, { driver }: Ports): Ports['driver'] {
    // The builds that wait for the check of the store, and whether each was cancelled meanwhile.
    const cancels = new Map<number, boolean>();
    return {
      thaw: (name, untilMs) => driver.thaw(name, untilMs),
      watch: (vms) => driver.watch(vms),
      keepSources: (sources) => driver.keepSources(sources),
      orderShutdown: (order) => driver.orderShutdown(order),
      cancel: (token) => (cancels.has(token) ? cancels.set(token, true) : driver.cancel(token)),
      perform: (token, action) => {
        const runner = action.type === 'build' ? (action.vm.made ?? action.vm.claimed)?.runner : undefined;
        if (action.type !== 'build' || runner === undefined) return driver.perform(token, action);
        const { loop } = host;
        cancels.set(token, false);
        this.#world().timeline.after(this.#random.below(STORE_CHECK_MS), () => {
          if (host.loop !== loop) return;
          const source = this.of(host).paths.has(runner) ? 'store' : this.#isOffered(host, runner) ? 'peer' : 'build';
          this.#onRunner(host, action.vm, source);
          driver.perform(token, action);
          if (cancels.get(token) === true) driver.cancel(token);
          cancels.delete(token);
        });
      },
    };
  }

  #standbyPort(host: ObservedHost, deliver: (input: LoopInput) => void): StandbyPort {
    const store = this.of(host);
    const { timeline } = this.#world();
    const running = new Set<number>();
    const report = (): void =>
      deliver({ type: 'standbyObserved', held: [...store.held].map(([name, runner]) => ({ name, runner })) });
    timeline.after(0, report);
    return {
      perform: (token, action) => {
        const { loop } = host;
        const hangs = action.type === 'hold' && this.isFlaky && this.#random.below(20) === 0;
        running.add(token);
        timeline.after(hangs ? SILENCE_MS : 1 + this.#random.below(action.type === 'hold' ? COPY_MS : 10), () => {
          if (host.loop !== loop || !running.delete(token)) return;
          if (action.type === 'release') store.held.delete(action.name);
          const outcome: DriverOutcome = action.type === 'hold' ? this.#hold(host, action, hangs) : { ok: true };
          if (outcome.ok) report();
          deliver({ type: 'standbyDone', token, outcome });
        });
      },
      cancel: (token) => {
        const outcome = refusal(CANCELLED, 'it is no longer needed');
        if (running.delete(token)) timeline.after(1, () => deliver({ type: 'standbyDone', token, outcome }));
      },
    };
  }

  #hold(
    host: ObservedHost,
    { name, runner, vm }: Extract<StandbyAction, { type: 'hold' }>,
    hasHung: boolean,
  ): DriverOutcome {
    const { paths, held, everHeld, limit } = this.of(host);
    // A missing runner must be copied from a peer, unless the action names a `vm` to build.
    if (!paths.has(runner) && (hasHung || (vm === undefined && !this.#isOffered(host, runner))))
      return refusal(NOT_COPIED, 'got no runner');
    // The real message also contains a number that changes.
    const message = `is full at ${this.#world().timeline.nowMs}`;
    if (held.size - Number(held.has(name)) >= limit) return refusal(OVER_LIMIT, message);
    paths.add(runner);
    everHeld.add(runner);
    held.set(name, runner);
    return { ok: true };
  }
}
