/** Tracks which hosts are reachable: the leader hears them, and they keep up with the log. For display and placement only; safety never depends on it. */

import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host/host.ts';
import type { HostTrouble } from '../model/host/host-trouble.ts';
import { isFenced } from '../model/vm/vm.ts';
import { type ControlOptions, type Decision, type LeaderView, wasHeardWithin } from './decision.ts';

/**
 * Returns true if the host is reachable, false if it is silent, the cause if it is heard but lags, and undefined if the
 * leader cannot tell yet.
 */
function reachabilityOf(
  host: Host,
  view: LeaderView,
  nowMs: number,
  options: ControlOptions,
): boolean | HostTrouble | undefined {
  const behind = view.peers.get(host.id)?.behind;
  if (wasHeardWithin(view, host.id, options.lostAfterMs, nowMs)) {
    if (behind !== undefined) return behind === 'unknown' ? undefined : behind;
    return wasHeardWithin(view, host.id, options.backWithinMs, nowMs) ? true : undefined;
  }
  // A host that is new to this leader gets time to send its first message.
  const isNew = (view.peers.get(host.id)?.lastHeardMs ?? null) === null;
  const sinceMs = isNew ? Math.max(view.leaderSinceMs, view.confSinceMs) : view.leaderSinceMs;
  return nowMs - sinceMs > options.lostAfterMs ? false : undefined;
}

/**
 * Whether a host was already lost outside an outage (a time when most agents are silent at once), and has no fenced VM
 * left. Its silence is not a sign of an outage.
 */
function wasGivenUp(state: ClusterState, { id, reachable, inOutage }: Host): boolean {
  return !reachable && !inOutage && ![...state.vmsOnHost(id)].some(({ spec }) => isFenced(spec));
}

/** Returns `hostReachable` for each host whose reachability has changed. */
export function planReachability(
  state: ClusterState,
  view: LeaderView,
  nowMs: number,
  options: ControlOptions,
): Decision[] {
  const decisions: Decision[] = [];
  const { voters, votersOutgoing, learners, learnersNext } = view.confState;
  const group = new Set([...voters, ...votersOutgoing, ...learners, ...learnersNext]);
  for (const host of state.hosts()) {
    // The leader exchanges no messages with hosts outside the group.
    if (!group.has(host.id)) continue;
    const verdict = reachabilityOf(host, view, nowMs, options);
    const reachable = verdict === true;
    // `trouble` says why a host that is heard still counts as unreachable.
    const trouble = typeof verdict === 'string' ? verdict : undefined;
    const inOutage = (verdict === false && view.isInOutage?.(host.id) && !wasGivenUp(state, host)) || undefined;
    const isRecorded = reachable === host.reachable && trouble === host.trouble && inOutage === host.inOutage;
    if (verdict === undefined || isRecorded) continue;
    decisions.push({
      type: 'command',
      key: `reachable/${host.id}`,
      command: {
        type: 'hostReachable',
        hostId: host.id,
        reachable,
        ...(trouble && { trouble }),
        ...(inOutage && { inOutage }),
      },
    });
  }
  return decisions;
}
