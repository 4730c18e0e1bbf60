/**
 * Invariants of VM sets. They are written from the rules, independently of `apply`. Each check appends its violations
 * to `found`.
 */
import type { ObjectChange } from '../../model/object.ts';
import type { VmSet } from '../../model/set/vm-set.ts';
import { REVISIONS_MAX } from '../../model/vm/revision.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';

/**
 * Checks one set on its own. Its members have numbers below `span`. `current` is the revision that they should have,
 * and `good` the one that a failed update returns to.
 */
function checkSet(state: ClusterState, set: VmSet, found: string[]): void {
  const { name, span, replicas, current, good, revisions } = set;
  const report = (what: string): void => void found.push(`set ${name}: ${what}`);
  if (state.vm(name) !== undefined) report('a VM has the same name');
  if (span < replicas) report(`it should have ${replicas} VMs but has only ${span} places`);
  if (revisions.length > REVISIONS_MAX + 2) report(`${revisions.length} revisions are kept`);
  let previous = 0;
  for (const { number } of revisions) {
    if (number <= previous) report(`revision ${number} follows ${previous}`);
    previous = number;
  }
  for (const number of [current, good]) {
    if (!revisions.some((one) => one.number === number)) report(`revision ${number} is in use but not kept`);
  }
}

/** Checks all sets and their members. */
export function checkSets(state: ClusterState, found: string[]): void {
  let previous = '';
  let count = 0;
  for (const set of state.table('vmset').all()) {
    checkSet(state, set, found);
    if (set.name <= previous) found.push(`set ${set.name} is listed after ${previous}`);
    previous = set.name;
    count += 1;
  }
  if (count !== state.table('vmset').size)
    found.push(`${count} sets are listed, but the table has ${state.table('vmset').size}`);
  for (const vm of state.vms()) {
    const { memberOf, revision, revisions = [], generation } = vm;
    if (revision !== undefined && revision.generation > generation)
      found.push(`${vm.name}: its build is from a future generation`);
    if (revisions.length > REVISIONS_MAX) found.push(`${vm.name}: ${revisions.length} revisions are kept`);
    if (memberOf === undefined) continue;
    const set = state.table('vmset').get(memberOf.set);
    if (set === undefined || set.uid !== memberOf.uid)
      found.push(`${vm.name} belongs to the set ${memberOf.set}, which does not exist`);
    else if (memberOf.ordinal >= set.span) found.push(`${vm.name} is beyond the ${set.span} places of its set`);
    else if ((memberOf.restarts ?? 0) > (set.restarts ?? 0)) found.push(`${vm.name} was restarted before its set`);
  }
}

/** Whether a member should run but has not been ready since its last update or restart. */
function isDownForSet({ revision, power, deleting, restarts, status }: Vm): boolean {
  const hasPendingChange = revision?.state === 'pending' || restarts > status.observedRestarts;
  return hasPendingChange && power === 'running' && !deleting;
}

/**
 * Checks a step of the set controller that just changed `vm`. An update or restart must never take down more members
 * than the set allows, and a stopped set must not start new members.
 */
export function checkSetStep(state: ClusterState, vm: Vm, changes: readonly ObjectChange[], found: string[]): void {
  const { memberOf } = vm;
  const set = memberOf === undefined ? undefined : state.table('vmset').get(memberOf.set);
  if (memberOf === undefined || set === undefined) return;
  const hasEvent = (...reasons: readonly string[]): boolean =>
    changes.some(
      ({ object }) =>
        object?.kind === 'event' &&
        object.about.kind === 'vm' &&
        object.about.name === vm.name &&
        reasons.includes(object.reason),
    );
  if (set.power === 'stopped' && vm.power === 'running' && hasEvent('Created')) {
    found.push(`${vm.name} was created running, but the set ${set.name} is stopped`);
  }
  if (!isDownForSet(vm) || !hasEvent('UpdateRequested', 'RestartBySet')) return;
  let down = 0;
  for (const other of state.vms()) {
    const isWantedMember = other.memberOf?.uid === set.uid && other.memberOf.ordinal < set.replicas;
    if (isWantedMember && isDownForSet(other)) down += 1;
  }
  if (down > set.maxUnavailable) {
    found.push(`set ${set.name}: an update or a restart has ${down} VMs down, but ${set.maxUnavailable} are allowed`);
  }
}
