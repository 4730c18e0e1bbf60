/**
 * Simulates the standby port, which builds the guests of a follow's commit in advance. A machine keeps a build only
 * while it has a garbage collector root for it.
 */
import type { Random } from '@n3x/core/base/random';
import type { LoopInput } from '@n3x/core/loop/input';
import type { DriverOutcome } from '@n3x/core/ports/driver';
import type { StandbyAction, StandbyPort } from '@n3x/core/ports/standby';
import { BUILD_CANCELLED, refusal } from '../world/driver-failures.ts';
import { BAD_SOURCE, builtFor } from '../world/guest-life.ts';
import type { ObservedHost } from '../world/observer.ts';
import { editionIn, type SimulatedBranch } from '../world/simulated-branch.ts';
import type { World } from '../world/world.ts';

/** Longest time in ms for a build, and for any other action. */
const BUILD_MS = 1_500;
const OTHER_MS = 10;

/**
 * The garbage collector roots of one machine, by VM name. Each has the runner that the daemon asked for, and the store
 * path that the machine really holds.
 */
type Roots = Map<string, { readonly runner: string; readonly path: string }>;

/** Simulates the standby ports of all daemons, and remembers which builds each machine holds. */
export class SimulatedPrebuilds {
  readonly #world: () => World;
  readonly #random: Random;
  readonly #branch: SimulatedBranch;
  readonly #roots = new WeakMap<ObservedHost, Roots>();

  constructor(world: () => World, random: Random, branch: SimulatedBranch) {
    this.#world = world;
    this.#random = random;
    this.#branch = branch;
  }

  /**
   * Whether the machine with this id holds this edition (a named build) of a VM. For an undefined `edition`, whether it
   * holds none.
   */
  has(hostId: number, vm: string, edition: string | undefined): boolean {
    const host = this.#world().hostById(hostId);
    return editionIn((host && this.#roots.get(host)?.get(vm)?.path) ?? '') === edition;
  }

  /** The port of one run of a daemon. */
  port(host: ObservedHost, deliver: (input: LoopInput) => void): StandbyPort {
    const roots: Roots = this.#roots.get(host) ?? new Map();
    this.#roots.set(host, roots);
    const { timeline } = this.#world();
    const running = new Set<number>();
    const reportRoots = (): void =>
      deliver({ type: 'standbyObserved', held: [...roots].map(([name, { runner }]) => ({ name, runner })) });
    timeline.after(0, reportRoots);
    return {
      perform: (token, action) => {
        const { loop } = host;
        running.add(token);
        timeline.after(1 + this.#random.below(action.type === 'build' ? BUILD_MS : OTHER_MS), () => {
          if (host.loop !== loop || !running.delete(token)) return;
          const outcome = this.#execute(host, roots, action);
          if (outcome.ok) reportRoots();
          deliver({ type: 'standbyDone', token, outcome });
        });
      },
      cancel: (token) => {
        if (running.delete(token))
          timeline.after(1, () => deliver({ type: 'standbyDone', token, outcome: BUILD_CANCELLED }));
      },
    };
  }

  #execute(host: ObservedHost, roots: Roots, action: StandbyAction): DriverOutcome {
    if (action.type === 'release') {
      roots.delete(action.name);
      return { ok: true };
    }
    if (action.type === 'build' && !this.#branch.serves(host.name)) return refusal('FlakeNotFound', 'no server');
    const path = action.type === 'build' ? builtFor(action.vm)?.runner : action.runner;
    if (path === undefined) return BAD_SOURCE;
    roots.set(action.name, { runner: action.runner, path });
    return { ok: true };
  }
}
