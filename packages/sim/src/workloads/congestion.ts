/**
 * Simulates congestion: links slow down so gradually that no heartbeat is missed. It affects the leader, one other
 * voter, or all hosts.
 */

import type { Random } from '@n3x/core/base/random';
import { UNDISTURBED } from '../checkers/single-faults.ts';
import { LINK_PROFILES } from '../world/link-profile.ts';
import { Violation } from '../world/observer.ts';
import type { World } from '../world/world.ts';
import type { WorkloadFeature } from './parts.ts';

const EARLIEST_START_MS = 5_000;
/** In each step, a link's latency grows by `byMs` in each direction. */
const STEPS = { count: 72, everyMs: 500, byMs: 12.5 };
const VICTIMS = ['leader', 'leader', 'follower', 'all'] as const;
/** A link between two slow hosts has both delays. A follower gets so slow that no lease lasts through it as a relay. */
const PACES = { leader: 1, follower: 2, all: 0.5 };

/**
 * Adds congestion to a run. Without other faults (`hasNoFaults`), it checks that a slow link freezes no VM on other
 * hosts, and that only a slow leader causes an election.
 */
export function congestionFeature(world: () => World, random: Random, hasNoFaults: boolean): WorkloadFeature {
  const counts = { slowLeadersReplaced: 0, leadersKept: 0 };
  const victim = VICTIMS[random.below(VICTIMS.length)] ?? 'leader';
  let slowHostIds: readonly number[] = [];
  let termAtStart: number | undefined;
  let isFinished = false;
  const end = (): void => {
    for (const id of slowHostIds) world().network.shape(id, undefined);
    slowHostIds = [];
    const leaderWasKept = world().leader?.loop?.status.term === termAtStart;
    if (victim === 'leader') counts.slowLeadersReplaced += Number(!leaderWasKept);
    else if (leaderWasKept) counts.leadersKept++;
    else if (hasNoFaults)
      throw new Violation(UNDISTURBED, 'the leader was deposed, although no other one could do better');
  };
  const grow = (step: number): void => {
    const ms = step * STEPS.byMs * PACES[victim];
    const latency = { minMs: ms, maxMs: ms, slowPermille: 0, slowMs: ms };
    const links = { ...LINK_PROFILES.default, latency, lossPermille: 0, duplicatePermille: 0, reorderPermille: 0 };
    for (const id of slowHostIds) world().network.shape(id, links);
    world().timeline.after(STEPS.everyMs, () => (isFinished || step === STEPS.count ? end() : grow(step + 1)));
  };
  const begin = (): void => {
    const status = world().leader?.loop?.status;
    if (status === undefined || isFinished) return;
    const followers = status.confState.voters.filter((id) => id !== status.leaderId);
    if (followers.length < 2) return;
    termAtStart = status.term;
    slowHostIds = victim === 'leader' ? [status.leaderId] : followers.slice(0, 1);
    if (victim === 'all') slowHostIds = world().hosts.map(({ id }) => id);
    grow(1);
  };
  return {
    checker: { counts, applied: () => undefined },
    observer: {
      frozen: (host, _uid, isFrozen) => {
        if (hasNoFaults && isFrozen && slowHostIds.length > 0 && !slowHostIds.includes(host.id))
          throw new Violation(UNDISTURBED, `a VM on ${host.name} is frozen, although only another host's link is slow`);
      },
    },
    around: (inner) => inner,
    start: () => void world().timeline.after(EARLIEST_START_MS + random.below(EARLIEST_START_MS), begin),
    finish: () => {
      isFinished = true;
    },
    whyNotSettled: () => (slowHostIds.length > 0 ? 'links are still slow' : undefined),
  };
}
