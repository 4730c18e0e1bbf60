/**
 * The hooks around a host's turn in a rollout. A change begins only after `before` has succeeded. Once `before` has begun,
 * `after` runs too, however the turn ends. The cluster hears of the end only then, so the next host waits for it.
 */

import type { RolloutReport } from '../../machine/rollout/commands.ts';
import { whyNeeded } from '../../machine/rollout/guard.ts';
import { rebootBlocker } from '../../machine/rollout/vms.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { RolloutHost } from '../../model/rollout/rollout-host.ts';
import type { ObservedSystem, ObservedTurn, SystemAction, SystemChange } from '../../ports/system.ts';

type Ended = Extract<RolloutReport, { type: 'ended' }>;

/** What must happen before a change is armed: an action, or why the turn ends. Undefined when the change may begin. */
export function beforeChange(
  state: ClusterState,
  one: RolloutHost,
  change: SystemChange,
  { hasHooks, turn }: ObservedSystem,
): SystemAction | string | undefined {
  const { hostId, back, mayStop } = one;
  if (hasHooks !== true) return undefined;
  if (turn?.before === undefined) return { type: 'hook', hook: 'before', turn: change };
  // A broken hook must not hold a host on the system that has brought it.
  if (!turn.before.ok && back !== true) return turn.before.message;
  // The hook may have taken minutes, and the cluster gave the turn before it.
  const host = state.host(hostId);
  const need = host && (whyNeeded(state, host, []) ?? (mayStop ? undefined : rebootBlocker(state, one, host)));
  if (need === undefined && turn.after === undefined) return undefined;
  return 'another voter or a VM of a set became unavailable while the hook ran, so the host was not changed';
}

/** What must happen before the end of a turn is reported, and then the report with the outcome of the hook. */
export function afterChange(report: Ended, { turn }: ObservedSystem): SystemAction | Ended {
  if (turn === undefined || turn.after?.ok === true) return report;
  if (turn.after === undefined) return { type: 'hook', hook: 'after', turn };
  const message = [turn.after.message, report.message]
    .filter((text) => text !== '')
    .join('; ')
    .slice(0, 1024);
  return { ...report, message, ...(report.kept && { ill: true }) };
}

/** Ends a turn that is over for the cluster. */
export function leaveTurn(turn: ObservedTurn): SystemAction {
  return turn.after === undefined ? { type: 'hook', hook: 'after', turn } : { type: 'forgetTurn' };
}
