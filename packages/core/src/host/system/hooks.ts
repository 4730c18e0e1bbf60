/**
 * Decides when a host's hooks run around its turn, which is the part of a rollout in which this host is updated. A
 * change begins only after `before` has succeeded. Once `before` has begun, `after` runs too, however the turn ends.
 * The cluster hears of the end only after that hook, so the next host waits for it.
 */

import type { RolloutReport } from '../../machine/rollout/commands.ts';
import { whyNeeded } from '../../machine/rollout/guard.ts';
import { rebootBlocker } from '../../machine/rollout/vms.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { RolloutHost } from '../../model/rollout/rollout-host.ts';
import type { ObservedSystem, ObservedTurn, SystemAction, SystemChange } from '../../ports/system.ts';

type Ended = Extract<RolloutReport, { type: 'ended' }>;

/**
 * Returns what must happen before a change is armed (given its rollback timer): an action, or the reason why the turn
 * must end. Undefined when the change may begin.
 */
export function beforeChange(
  state: ClusterState,
  one: RolloutHost,
  change: SystemChange,
  { hasHooks, turn }: ObservedSystem,
): SystemAction | string | undefined {
  const { hostId, back, mayStop } = one;
  if (hasHooks !== true) return undefined;
  if (turn?.before === undefined) return { type: 'hook', hook: 'before', turn: change };
  // A rollback (`back`) ignores a failed hook, so that the hook cannot trap the host on the system that installed it.
  if (!turn.before.ok && back !== true) return turn.before.message;
  // Check again that the host can be spared: the cluster granted the turn before the hook, which may have taken
  // minutes. With `mayStop`, its reboot may stop more VMs of a set than the set allows.
  const host = state.host(hostId);
  const whyNotSpared = host && (whyNeeded(state, host, []) ?? (mayStop ? undefined : rebootBlocker(state, one, host)));
  if (whyNotSpared === undefined && turn.after === undefined) return undefined;
  return 'another voter or a VM of a set became unavailable while the hook ran, so the host was not changed';
}

/**
 * Returns the action that runs the `after` hook, if that is still due. Otherwise returns the report, with the hook's
 * failure added.
 */
export function afterChange(report: Ended, { turn }: ObservedSystem): SystemAction | Ended {
  if (turn === undefined || turn.after?.ok === true) return report;
  if (turn.after === undefined) return { type: 'hook', hook: 'after', turn };
  const message = [turn.after.message, report.message]
    .filter((text) => text !== '')
    .join('; ')
    .slice(0, 1024);
  // A host that has kept the new system counts as unhealthy (`ill`) if the hook has failed.
  return { ...report, message, ...(report.kept && { ill: true }) };
}

/**
 * Returns the next clean-up action for a turn that the cluster has ended: run the `after` hook, then forget the turn.
 */
export function leaveTurn(turn: ObservedTurn): SystemAction {
  return turn.after === undefined ? { type: 'hook', hook: 'after', turn } : { type: 'forgetTurn' };
}
