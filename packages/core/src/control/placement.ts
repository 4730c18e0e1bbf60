/** Finds hosts for pending VMs. */

import { automaticFailover } from '../machine/snapshot/failover.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { searchesPerPass } from '../scheduler/effort.ts';
import { type PlacementCommand, SCHEDULE_LIMITS, type ScheduleLimits, schedule } from '../scheduler/schedule.ts';
import type { Decision, LeaderView } from './decision.ts';

const PREFIX = 'place/';
/** A search for VMs to preempt also examines VMs, so it costs about as much as this many searches for a host. */
const PREEMPTION_SEARCHES = 10;

/**
 * One pass of the scheduler. Does nothing while decisions of the last pass are in flight, because a pass only knows the
 * applied ones and its own.
 */
export function planPlacement(
  state: ClusterState,
  view: Pick<LeaderView, 'selfId' | 'inFlight' | 'wallMs' | 'awaitsHost'>,
  limits: ScheduleLimits = SCHEDULE_LIMITS,
): Decision[] {
  for (const key of view.inFlight) if (key.startsWith(PREFIX)) return [];
  // Drop `vmUnplaceable` for a VM that will fail over to its replica. Such a VM does not wait for its data, so the
  // warning would be needless.
  const isNeedless = ({ type, name }: PlacementCommand): boolean => {
    const vm = type === 'vmUnplaceable' ? state.vm(name) : undefined;
    return vm !== undefined && automaticFailover(state, vm, view.wallMs) !== undefined;
  };
  const preemptions = Math.min(limits.preemptions, Math.ceil(searchesPerPass(state) / PREEMPTION_SEARCHES));
  return schedule(state, view.selfId, { ...limits, preemptions }, view.wallMs, view.awaitsHost)
    .filter((command) => !isNeedless(command))
    .map((command) => ({ type: 'command', key: PREFIX + command.name, command }));
}
