/** The servers of a fleet lose their link to all agents, which then return one after the other. The leader may change meanwhile. */

import type { Random } from '@n3x/core/base/random';
import { UNDISTURBED } from '../checkers/single-faults.ts';
import { Violation } from '../world/observer.ts';
import type { World } from '../world/world.ts';
import type { Parts } from './parts.ts';

/** Times in ms. Each gets a random part of up to the same length. */
const BEGINS_MS = 5_000;
const LASTS_MS = 7_000;
const BETWEEN_AGENTS_MS = 3_000;

/** Returns the parts that cut the agents off. Without other faults (`isCalm`), they check that no VM fails over. */
export function uplinkParts(world: () => World, random: Random, isCalm: boolean): Parts {
  const counts = { frozenByUplink: 0 };
  const cut = new Set<number>();
  const withJitter = (ms: number): number => ms + random.below(ms);
  const cutOffAgents = (): void => {
    const { hosts, network, timeline, leader } = world();
    let backMs = withJitter(LASTS_MS);
    // The first hosts have most VMs, so they return last.
    for (const { id } of hosts.toReversed()) {
      if (leader?.loop?.state.host(id)?.settings.role !== 'agent') continue;
      const repair = network.block((from, to) => from === id || to === id);
      cut.add(id);
      backMs += withJitter(BETWEEN_AGENTS_MS);
      timeline.after(backMs, () => {
        cut.delete(id);
        repair();
        if (cut.size === 2 && random.below(2) === 0) world().leader?.input({ type: 'handOver' });
      });
    }
  };
  return {
    rules: {
      counts,
      applied: (changes, applied) => {
        const command = applied?.proposal.command;
        if (isCalm && command?.type === 'vmFailover' && changes.length > 0)
          throw new Violation(UNDISTURBED, `VM ${command.name} fails over, although only the servers' link has failed`);
      },
    },
    observer: {
      frozen: (host, _uid, isFrozen) => {
        if (isFrozen && cut.has(host.id)) counts.frozenByUplink++;
      },
    },
    around: (inner) => inner,
    start: () => void world().timeline.after(withJitter(BEGINS_MS), cutOffAgents),
    finish: () => undefined,
    whyNotSettled: () => (cut.size > 0 ? `${cut.size} agents are still cut off` : undefined),
  };
}
