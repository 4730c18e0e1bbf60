/**
 * Kills machines permanently, one after the other, as long as other hosts can replace them. This tests that the set of
 * voters recovers. Nobody removes the failed hosts, and new machines join.
 */
import type { Random } from '@n3x/core/base/random';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Trace } from '../trace/trace.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';
import { RecurringActivity } from './recurring.ts';

/** Mean time between two failures, in ms. */
const PAUSE_MS = 12_000;
/** How many of ten failed machines are voters. */
const VOTERS_IN_TEN = 8;

/** Options for the failures of one run. */
export interface HostDeathOptions {
  readonly world: World;
  readonly random: Random;
  readonly trace: Trace;
  /** The agreed state of the cluster. */
  readonly state: () => ClusterState | undefined;
  /** Whether the cluster can permanently lose the data of a host. */
  readonly mayLose: (host: SimulatedHost) => boolean;
  readonly join: () => void;
}

/** Kills machines until it must stop. */
export class HostDeathWorkload extends RecurringActivity {
  readonly #options: HostDeathOptions;
  #deadCount = 0;

  constructor(options: HostDeathOptions) {
    super(options.world, options.random, PAUSE_MS);
    this.#options = options;
  }

  /** Number of killed machines. */
  get dead(): number {
    return this.#deadCount;
  }

  protected step(): void {
    const { world, random, trace, state, mayLose, join } = this.#options;
    const members = [...(state()?.hosts() ?? [])];
    const victimMembership = random.below(10) < VOTERS_IN_TEN ? 'voter' : 'learner';
    const living = members.flatMap((member) => {
      const host = world.hostById(member.id);
      // Agents never vote, so they need no replacement.
      if (host === undefined || host.isRetired || member.settings.role === 'agent') return [];
      return [{ host, membership: member.membership }];
    });
    // The voters must have recovered from the last failure. If no host can take over, a new machine must join.
    const wantedVoters = state()?.cluster?.settings.voters ?? 0;
    const voterIsDead = members.some(({ id, membership }) => membership === 'voter' && world.hostById(id)?.isRetired);
    if (living.length < wantedVoters) join();
    if (voterIsDead || living.length < wantedVoters) return;
    const candidates = living.filter(({ membership }) => membership === victimMembership);
    const victim = candidates[random.below(Math.max(1, candidates.length))]?.host;
    if (victim === undefined || !mayLose(victim)) return;
    this.#deadCount++;
    trace.record({ type: 'note', text: `${victim.name} dies for good` });
    victim.wipe();
    if (living.length <= wantedVoters + 1 || random.below(2) === 0) join();
  }
}
