/**
 * Decides whether sets can spare members for planned work: a drain, a rebalancing, or the reboot of a rollout. The
 * controllers ask before they propose, `apply` asks again, and users see the same reasons.
 */
import { countText } from '../../base/count-text.ts';
import { firstFew } from '../../base/first-few.ts';
import type { MoveCause } from '../../model/move/move.ts';
import { isMember, memberName, type VmSet } from '../../model/set/vm-set.ts';
import type { Vm, VmPhase } from '../../model/vm/vm.ts';
import { isRebooting } from '../rollout/guard.ts';
import type { ClusterState } from '../state/state.ts';
import { effectivePhase } from '../vm/effective.ts';
import { isAvailable } from './progress.ts';

/** Why a set cannot spare members now. To spare a member is to let it stop without exceeding `maxUnavailable`. */
export interface SpareBlocker {
  readonly set: string;
  /** One line that names the set and its unavailable members. */
  readonly message: string;
  /** Whether an unavailable member is expected to become ready by itself. */
  readonly improves: boolean;
  /** Whether the set could not spare the members even once all the expected ones are ready. */
  readonly isStuck: boolean;
}

/** Phases from which a VM reaches or keeps its wanted state without anybody's help. */
const PROGRESSING_PHASES: ReadonlySet<VmPhase> = new Set<VmPhase>(['building', 'starting', 'running', 'stopping']);

/**
 * Whether moves for this cause respect the `maxUnavailable` of sets. A migration or an evacuation does not, because a
 * user has ordered the move now.
 */
export function respectsSetLimits(cause: MoveCause): boolean {
  return cause === 'drain' || cause === 'rebalance';
}

/** Whether the guest is ready, and its host is not about to reboot. */
export function isServing(state: ClusterState, vm: Vm): boolean {
  return isAvailable(state, vm) && !isRebooting(state, vm.assignment?.hostId);
}

/** Whether an unavailable member is expected to become ready without anybody's help. */
function isBecomingReady(state: ClusterState, vm: Vm | undefined): boolean {
  if (vm === undefined || vm.power !== 'running' || vm.assignment === null) return false;
  const { hostId } = vm.assignment;
  const phase = effectivePhase(vm, state.host(hostId));
  if (isRebooting(state, hostId) || (vm.moving !== undefined && phase !== 'lost')) return true;
  return PROGRESSING_PHASES.has(phase) && vm.revision?.state !== 'failed';
}

/** Returns the set in which this VM is a wanted member, if any. */
function setOf(state: ClusterState, vm: Vm): VmSet | undefined {
  const set = vm.memberOf === undefined ? undefined : state.table('vmset').get(vm.memberOf.set);
  return set !== undefined && !set.deleting && isMember(set, vm) && vm.memberOf.ordinal < set.replicas
    ? set
    : undefined;
}

/** Why a set cannot spare the named members; undefined when it can. */
function blockerOf(state: ClusterState, set: VmSet, stopping: readonly string[], countsAsDown: (vm: Vm) => boolean) {
  const unavailable: string[] = [];
  let recoveringCount = 0;
  for (let ordinal = 0; ordinal < set.replicas; ordinal++) {
    const name = memberName(set.name, ordinal);
    const found = state.vm(name);
    const vm = isMember(set, found) ? found : undefined;
    if (stopping.includes(name) || (vm !== undefined && isServing(state, vm) && !countsAsDown(vm))) continue;
    unavailable.push(name);
    if (isBecomingReady(state, vm)) recoveringCount += 1;
  }
  const overLimit = stopping.length + unavailable.length - set.maxUnavailable;
  if (overLimit <= 0) return undefined;
  const why =
    stopping.length > set.maxUnavailable
      ? `${firstFew(stopping, 3)} would stop together`
      : `${firstFew(unavailable, 3)} ${unavailable.length === 1 ? 'is' : 'are'} moving or not ready`;
  const message = `set ${set.name} may have ${countText(set.maxUnavailable, 'VM')} unavailable, and ${why}`;
  return { set: set.name, message, improves: recoveringCount > 0, isStuck: overLimit > recoveringCount };
}

/**
 * Why `vms` may not stop together; undefined when they may. A VM that is not ready anyway may always stop.
 * `countsAsDown`: whether another member counts as unavailable although it is ready, by default because its move has
 * begun. `isUp`: whether one of `vms` is ready.
 */
export function spareBlocker(
  state: ClusterState,
  vms: readonly Vm[],
  countsAsDown: (vm: Vm) => boolean = ({ moving }) => moving !== undefined,
  isUp = isServing,
): SpareBlocker | undefined {
  const stopping = new Map<VmSet, string[]>();
  for (const vm of vms) {
    const set = setOf(state, vm);
    if (set !== undefined && isUp(state, vm)) stopping.set(set, [...(stopping.get(set) ?? []), vm.name]);
  }
  // The text is stored, so it must not depend on the order of an index.
  const sets = [...stopping].sort(([a], [b]) => (a.name < b.name ? -1 : 1));
  const blockers = sets.flatMap(([set, names]) => blockerOf(state, set, names.sort(), countsAsDown) ?? []);
  return blockers.find(({ isStuck }) => isStuck) ?? blockers[0];
}
