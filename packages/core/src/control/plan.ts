/**
 * The leader's controllers: `plan(state, view, nowMs, options)` returns what the leader should do next. It is pure, and
 * depends only on the present state and not on events, so it may be called at any time and as often as needed, but only
 * on the leader.
 *
 * The caller carries out each decision once. It keeps the key of a `command` in `view.inFlight` until the result of the
 * command was applied, the command was dropped, or this node is no longer leader. A `confChange` shows in
 * `view.confChangePending` instead. After a refusal, the next plan starts from the current state. `loop/refusals.ts`
 * delays repetitions.
 */
import type { ClusterState } from '../machine/state/state.ts';
import { isSafeChange, type SafetyRule } from './change-safety.ts';
import { planCommandFormat } from './command-format.ts';
import { CONTROL_OPTIONS, type ControlOptions, type Decision, type LeaderView } from './decision.ts';
import { planMembership } from './membership.ts';
import { planMoves } from './moves.ts';
import { planNetworkHosts } from './network-hosts.ts';
import { planPlacement } from './placement.ts';
import { planReachability } from './reachability.ts';
import { planSets } from './vm-sets.ts';

export { CONTROL_OPTIONS, type ControlOptions, type Decision, type LeaderView, type PeerView } from './decision.ts';

/** A function that decides what the leader should do. */
export type Planner = typeof plan;

/**
 * The next decisions in the order in which to carry them out, without decisions that are in flight. Tests replace
 * `isSafe` to check that unsafe changes of the group are found.
 */
export function plan(
  state: ClusterState,
  view: LeaderView,
  nowMs: number,
  options: ControlOptions = CONTROL_OPTIONS,
  isSafe: SafetyRule = isSafeChange,
): Decision[] {
  if (state.cluster === undefined) return [];
  const decisions = [
    ...planReachability(state, view, nowMs, options),
    ...planCommandFormat(state, view),
    ...planMembership(state, view, nowMs, options, isSafe),
    ...planSets(state),
    ...planPlacement(state, view),
    ...planMoves(state, view),
    ...planNetworkHosts(state),
  ];
  return decisions.filter((decision) => !view.inFlight.has(decision.key));
}
