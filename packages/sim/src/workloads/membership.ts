/** Makes hosts join and leave the cluster under load. */
import type { Random } from '@n3x/core/base/random';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Trace } from '../trace/trace.ts';
import type { World } from '../world/world.ts';
import { RecurringActivity } from './recurring.ts';

/** Mean time between two changes, in ms. */
const PAUSE_MS = 6_000;
/** Time in ms for which the daemon of a removed host keeps running, because nobody tells it of the removal. */
const LINGER_MS = 1_000;
/** Minimum and maximum number of members. */
const MEMBER_LIMITS = [3, 7] as const;

/** Adds and removes members, one at a time, until it must stop. */
export class MembershipWorkload extends RecurringActivity {
  readonly #trace: Trace;
  readonly #state: () => ClusterState | undefined;
  #sequence = 1;
  #joining = 0;
  #changes = 0;

  /** `state` returns the agreed state of the cluster. */
  constructor(world: World, random: Random, trace: Trace, state: () => ClusterState | undefined) {
    super(world, random, PAUSE_MS);
    this.#trace = trace;
    this.#state = state;
  }

  /** Number of joins and departures begun. */
  get changes(): number {
    return this.#changes;
  }

  /** Whether a join is still pending. */
  get busy(): boolean {
    return this.#joining > 0;
  }

  /** Stops the daemons of hosts that have left the cluster. */
  retireDeparted(): void {
    const state = this.#state();
    if (state === undefined) return;
    for (const host of this.world.hosts) {
      if (host.isRetired || state.host(host.id) !== undefined) continue;
      host.retire();
      this.world.timeline.after(LINGER_MS, () => host.keepDown('process'));
      this.#trace.record({ type: 'note', text: `${host.name} is out of the cluster` });
    }
  }

  protected step(): void {
    const members = [...(this.#state()?.hosts() ?? [])];
    const staying = members.filter((host) => host.membership !== 'leaving');
    // Grow or shrink with equal odds, but stay within the limits.
    const grows = this.random.below(2) === 0 ? staying.length < MEMBER_LIMITS[1] : staying.length <= MEMBER_LIMITS[0];
    if (grows) {
      if (this.#joining > 0) return;
      this.#joining++;
      this.#changes++;
      this.#trace.record({ type: 'note', text: 'a host joins' });
      this.world.join(() => {
        this.#joining--;
      });
      return;
    }
    const leaving = staying[this.random.below(staying.length)];
    const up = this.world.hosts.filter((host) => host.isUp && !host.isRetired);
    const through = up[this.random.below(Math.max(1, up.length))];
    if (leaving === undefined || through === undefined) return;
    this.#changes++;
    this.#trace.record({ type: 'note', text: `${leaving.name} is to leave` });
    // A refusal because the host has VMs is a valid answer too.
    const command = { type: 'hostLeave', name: leaving.name } as const;
    through.command(`leave.${this.#sequence++}`, command, 5_000, () => undefined);
  }
}
