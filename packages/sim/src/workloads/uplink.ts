/**
 * The servers lose their link to all agents, which then return one after the other. The leader may change meanwhile.
 */

import type { Random } from '@n3x/core/base/random';
import { UNDISTURBED } from '../checkers/single-faults.ts';
import { Violation } from '../world/observer.ts';
import type { World } from '../world/world.ts';
import type { WorkloadFeature } from './parts.ts';

/** Time in ms until the links fail. Each of these three times gets a random addition of up to its own length. */
const BEGINS_MS = 5_000;
/** Time in ms for which all agents stay cut off. */
const LASTS_MS = 7_000;
/** Further time in ms before each agent returns. */
const BETWEEN_AGENTS_MS = 3_000;

/**
 * Returns the feature that cuts the agents off. Without other faults (`hasNoFaults`), it checks that no VM fails over.
 */
export function uplinkFeature(world: () => World, random: Random, hasNoFaults: boolean): WorkloadFeature {
  const counts = { frozenByUplink: 0 };
  const cutOffIds = new Set<number>();
  const withJitter = (ms: number): number => ms + random.below(ms);
  const cutOffAgents = (): void => {
    const { hosts, network, timeline, leader } = world();
    let returnsAfterMs = withJitter(LASTS_MS);
    // The first hosts have most VMs, so they return last.
    for (const { id } of hosts.toReversed()) {
      if (leader?.loop?.state.host(id)?.settings.role !== 'agent') continue;
      const repair = network.block((from, to) => from === id || to === id);
      cutOffIds.add(id);
      returnsAfterMs += withJitter(BETWEEN_AGENTS_MS);
      timeline.after(returnsAfterMs, () => {
        cutOffIds.delete(id);
        repair();
        // When two agents are still away, the leader sometimes hands its leadership over.
        if (cutOffIds.size === 2 && random.below(2) === 0) world().leader?.input({ type: 'handOver' });
      });
    }
  };
  return {
    checker: {
      counts,
      applied: (changes, applied) => {
        const command = applied?.proposal.command;
        if (hasNoFaults && command?.type === 'vmFailover' && changes.length > 0)
          throw new Violation(UNDISTURBED, `VM ${command.name} fails over, although only the servers' link has failed`);
      },
    },
    observer: {
      frozen: (host, _uid, isFrozen) => {
        if (isFrozen && cutOffIds.has(host.id)) counts.frozenByUplink++;
      },
    },
    around: (inner) => inner,
    start: () => void world().timeline.after(withJitter(BEGINS_MS), cutOffAgents),
    finish: () => undefined,
    whyNotSettled: () => (cutOffIds.size > 0 ? `${cutOffIds.size} agents are still cut off` : undefined),
  };
}
