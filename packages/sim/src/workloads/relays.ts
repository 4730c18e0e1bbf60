/** Simulates a cluster whose agents use relays. If agents are confined, one of them also pretends to be a relay. */

import { NONE } from '@n3x/core/base/none';
import type { Random } from '@n3x/core/base/random';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isGuarded } from '@n3x/core/machine/user/guarded';
import { RelayChecker } from '../checkers/relays.ts';
import type { World } from '../world/world.ts';
import type { WorkloadFeature } from './parts.ts';
import { RecurringActivity } from './recurring.ts';

/**
 * Mean time in ms between two forged feeds. A feed is the message in which a relay sends committed entries to an agent.
 */
const PAUSE_MS = 500;

/**
 * Sends entries that were never committed. They bypass the network and go straight to a host's loop, because a broken
 * agent may connect to any host.
 */
class FalseRelay extends RecurringActivity {
  readonly #checker: RelayChecker;
  /** The id of the agent that lies. It is the last host of the setup, which is an agent for the whole run. */
  readonly #liarId: number;

  constructor(world: World, random: Random, checker: RelayChecker) {
    super(world, random, PAUSE_MS);
    this.#checker = checker;
    this.#liarId = world.hosts.at(-1)?.id ?? NONE;
  }

  protected step(): void {
    const to = this.world.hosts[this.random.below(this.world.hosts.length)];
    // Agents are confined only once the cluster has something to protect (`isGuarded`).
    if (to?.loop === undefined || to.isStalled || to.id === this.#liarId || !isGuarded(to.loop.state)) return;
    const { term, commitIndex: after } = to.loop.status;
    const entries = [{ type: 'normal', term, index: after + 1, data: new Uint8Array() } as const];
    this.#checker.counts.forgedFeeds++;
    to.input({ type: 'received', from: this.#liarId, message: { type: 'feed', term, after, entries } });
  }
}

/** The feature for a cluster whose agents use relays once it has more than `directHosts` hosts. */
export function relayFeature(
  world: () => World,
  agreedState: () => ClusterState | undefined,
  random: Random,
  directHosts: number,
): WorkloadFeature {
  const checker = new RelayChecker(directHosts);
  let liar: FalseRelay | undefined;
  return {
    checker: {
      counts: checker.counts,
      applied: (changes) => checker.applied(changes, agreedState(), world().timeline.nowMs),
    },
    observer: checker,
    around: (inner) => ({
      ...inner,
      options: (options) => ({ ...(inner.options?.(options) ?? options), directHosts }),
    }),
    start: () => {
      liar = new FalseRelay(world(), random, checker);
      liar.start();
    },
    finish: () => {
      liar?.finish();
      checker.faultsEnded();
    },
    whyNotSettled: (state) => checker.whyNotSettled(world(), state),
  };
}
