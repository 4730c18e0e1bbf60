/** Simulates a cluster whose agents use relays. If agents are confined, one of them also pretends to be a relay. */

import type { Random } from '@n3x/core/base/random';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isGuarded } from '@n3x/core/machine/user/guarded';
import { RelayRules } from '../checkers/relays.ts';
import type { World } from '../world/world.ts';
import type { Parts } from './parts.ts';
import { Recurring } from './recurring.ts';

/** Mean time between two forged feeds, in ms. */
const PAUSE_MS = 500;

/**
 * Sends entries that were never committed. They bypass the network and go straight to a host's loop, because a broken
 * agent may connect to any host.
 */
class FalseRelay extends Recurring {
  readonly #rules: RelayRules;
  /** The last host of the setup is an agent for the whole run. */
  readonly #from: number;

  constructor(world: World, random: Random, rules: RelayRules) {
    super(world, random, PAUSE_MS);
    this.#rules = rules;
    this.#from = world.hosts.at(-1)?.id ?? 0;
  }

  protected step(): void {
    const to = this.world.hosts[this.random.below(this.world.hosts.length)];
    if (to?.loop === undefined || to.isStalled || to.id === this.#from || !isGuarded(to.loop.state)) return;
    const { term, commitIndex: after } = to.loop.status;
    const entries = [{ type: 'normal', term, index: after + 1, data: new Uint8Array() } as const];
    this.#rules.counts.forgedFeeds++;
    to.input({ type: 'received', from: this.#from, message: { type: 'feed', term, after, entries } });
  }
}

/** The parts of a cluster whose agents use relays once it has more than `directHosts` hosts. */
export function relayParts(
  world: () => World,
  agreed: () => ClusterState | undefined,
  random: Random,
  directHosts: number,
): Parts {
  const rules = new RelayRules(directHosts);
  let liar: FalseRelay | undefined;
  return {
    rules: { counts: rules.counts, applied: (changes) => rules.applied(changes, agreed(), world().timeline.nowMs) },
    observer: rules,
    around: (inner) => ({
      ...inner,
      options: (options) => ({ ...(inner.options?.(options) ?? options), directHosts }),
    }),
    start: () => {
      liar = new FalseRelay(world(), random, rules);
      liar.start();
    },
    finish: () => {
      liar?.finish();
      rules.relent();
    },
    whyNotSettled: (state) => rules.whyNotSettled(world(), state),
  };
}
