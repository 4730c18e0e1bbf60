/**
 * Computes the progress of a VM set, and the rules for its next step. The controller uses them to propose a step,
 * `apply` to check it again, and the API to explain what the set is waiting for.
 *
 * A set's `current` revision is the one that its members should have, and `good` is the one that a failed update
 * returns to. No member has a number of `span` or above.
 */
import { firstFew } from '../../base/first-few.ts';
import { specImages } from '../../model/image/image-uses.ts';
import { isLeaving } from '../../model/move/move.ts';
import {
  isMember,
  memberName,
  memberSpec,
  type TemplateRevision,
  templateRevision,
  type VmSet,
} from '../../model/set/vm-set.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { imageRefusal } from '../image/uses.ts';
import { vmSetQuotaExcess } from '../project/quota.ts';
import type { ClusterState } from '../state/state.ts';
import { effectivePhase } from '../vm/effective.ts';
import { draftVm, specRefusal } from '../vm/vm.ts';

/** One numbered slot of a set, such as `web-0`, and the member that fills it. */
export interface Place {
  readonly ordinal: number;
  readonly name: string;
  /** Undefined while the place is empty. */
  readonly vm: Vm | undefined;
  /** A VM with this name exists but does not belong to the set. */
  readonly taken: boolean;
  /** Whether its guest is ready as far as n3x knows, and no pending change will stop it. */
  readonly available: boolean;
  /** Whether it is available, or was when its host was last heard. It may still be serving there. */
  readonly mayServe: boolean;
  /** Whether it was updated or restarted and its guest has not been ready since. */
  readonly unproven: boolean;
  /** Whether it has the current revision. */
  readonly updated: boolean;
  /** Whether it has had all requested rolling restarts. */
  readonly restarted: boolean;
  /** Whether it matches the power state of the set: ready or stopped. */
  readonly asWanted: boolean;
}

/** The state of all places of a set. The numbers count the wanted places. */
export interface SetProgress {
  /** The wanted places, sorted by number. */
  readonly places: readonly Place[];
  /** Members that exist but are no longer wanted. */
  readonly excess: readonly Place[];
  readonly ready: number;
  readonly updated: number;
  readonly unavailable: number;
  readonly unproven: number;
  /** Why the next member cannot be created, for lack of quota or any other reason. Set only if a place is empty. */
  readonly noRoom?: string;
}

/** Whether a VM should run a new build with which it has not been ready yet. */
export function isUnproven(vm: Vm): boolean {
  return vm.revision?.state === 'pending' && vm.power === 'running' && !vm.deleting;
}

/** Whether a requested restart has not happened yet. */
export function isRestarting(vm: Vm): boolean {
  return vm.power === 'running' && !vm.deleting && vm.restarts > vm.status.observedRestarts;
}

/** Whether the VM is stopped and should stay so. */
function isStopped(vm: Vm): boolean {
  return vm.power === 'stopped' && (vm.assignment === null || vm.status.phase === 'stopped');
}

/** Whether its guest is ready as far as n3x knows, and no pending change will stop it. */
export function isAvailable(state: ClusterState, vm: Vm): boolean {
  if (vm.assignment === null || !isUndisturbed(vm)) return false;
  return effectivePhase(vm, state.host(vm.assignment.hostId)) === 'running';
}

/** Whether the VM should run, no deletion, departure or restart is pending, and its build is not pending or failed. */
function isUndisturbed(vm: Vm): boolean {
  if (vm.deleting || isLeaving(vm) || vm.power !== 'running' || isRestarting(vm)) return false;
  return vm.revision === undefined || vm.revision.state === 'ready';
}

/** Whether the VM was available at its host's last report, even if that host is unreachable now. */
function wasAvailable(vm: Vm): boolean {
  if (vm.assignment === null || !isUndisturbed(vm)) return false;
  return vm.status.phase === 'running';
}

function placeOf(state: ClusterState, set: VmSet, ordinal: number): Place {
  const name = memberName(set.name, ordinal);
  const found = state.vm(name);
  if (!isMember(set, found)) {
    const none = { available: false, unproven: false, updated: false, restarted: false, asWanted: false } as const;
    return { ordinal, name, vm: undefined, taken: found !== undefined, mayServe: false, ...none };
  }
  const available = isAvailable(state, found);
  return {
    ordinal,
    name,
    vm: found,
    taken: false,
    available,
    mayServe: available || wasAvailable(found),
    unproven: isUnproven(found) || isRestarting(found),
    updated: found.memberOf.template === set.current && !found.deleting,
    restarted: (found.memberOf.restarts ?? 0) >= (set.restarts ?? 0),
    asWanted: set.power === 'stopped' ? isStopped(found) && !found.deleting : available,
  };
}

/** Computes the progress of a set. */
export function setProgress(state: ClusterState, set: VmSet): SetProgress {
  const places: Place[] = [];
  const excess: Place[] = [];
  for (let ordinal = 0; ordinal < set.span; ordinal++) {
    const place = placeOf(state, set, ordinal);
    if (ordinal < set.replicas && !set.deleting) places.push(place);
    else if (place.vm !== undefined) excess.push(place);
  }
  const count = (predicate: (place: Place) => boolean) => places.filter(predicate).length;
  const ready = count(({ available }) => available);
  return {
    places,
    excess,
    ready,
    updated: count(({ updated }) => updated),
    unavailable: places.length - ready,
    unproven: count(({ unproven }) => unproven),
    ...whyNoNewMember(state, set, places),
  };
}

/**
 * Returns the template revision for the new member `name`: normally the last good one. If a new VM with that revision
 * would be refused, it returns the pending current revision, which could otherwise never become ready.
 */
export function revisionForNew(state: ClusterState, set: VmSet, name: string): TemplateRevision | undefined {
  const good = templateRevision(set, set.good);
  const current = templateRevision(set, set.current);
  if (good === undefined || current?.outcome !== 'pending') return good;
  const spec = memberSpec(set.name, good.template);
  const refusal = specRefusal(state, name, spec, set.name) ?? imageRefusal(state, name, specImages(spec));
  return refusal === undefined ? good : current;
}

/** Why `apply` would refuse one more member: for a quota, a full network, a lost image, or any other reason. */
function whyNoNewMember(state: ClusterState, set: VmSet, places: readonly Place[]): Pick<SetProgress, 'noRoom'> {
  const name = places.find(({ vm, taken }) => vm === undefined && !taken)?.name;
  const template = name === undefined ? undefined : revisionForNew(state, set, name)?.template;
  if (template === undefined || name === undefined || state.cluster === undefined) return {};
  const excess = vmSetQuotaExcess(state, set.name, template, 1);
  if (excess !== undefined) return { noRoom: excess.message };
  const member = {
    name,
    uid: name,
    spec: memberSpec(set.name, template),
    power: 'stopped' as const,
    set: set.name,
  };
  const draft = draftVm(state, state.cluster, member, { index: state.index, atMs: 0 });
  return draft.type === 'refused' && !draft.verdict.ok ? { noRoom: `is missing: ${draft.verdict.error.message}` } : {};
}

/** Why a member must not be updated now; undefined when it may. */
export function whyNotUpdate(set: VmSet, progress: SetProgress, place: Place): string | undefined {
  const current = templateRevision(set, set.current);
  if (current?.outcome === 'failed')
    return `revision ${set.current} has failed: ${current.message ?? 'a member did not get ready'}`;
  return whyNotTouch(set, progress, place);
}

/** Why a member must not be taken down now; undefined when it may. */
export function whyNotTouch(set: VmSet, progress: SetProgress, place: Place): string | undefined {
  const { maxUnavailable } = set;
  if (place.vm === undefined) return `${place.name} is not there yet`;
  if (place.vm.deleting) return `${place.name} is going`;
  if (place.vm.moving !== undefined) return `${place.name} is changing hosts`;
  const others = progress.places.filter((other) => other !== place);
  const unproven = others.filter((other) => other.unproven);
  if (unproven.length + 1 > maxUnavailable) {
    return `${namesText(unproven)} ${unproven.length === 1 ? 'has' : 'have'} to get ready first`;
  }
  // Taking down a member that is already down does not make things worse.
  const down = others.filter((other) => !other.available);
  if (place.mayServe && down.length + 1 > maxUnavailable) {
    return `${namesAre(down)} unavailable, and at most ${maxUnavailable} may be at once`;
  }
  return undefined;
}

function namesText(places: readonly Place[]): string {
  const names = places.map(({ name }) => name);
  return firstFew(names, 3);
}

/** For example "web-0 is", or "web-0, web-1 are". */
function namesAre(places: readonly Place[]): string {
  return `${namesText(places)} ${places.length === 1 ? 'is' : 'are'}`;
}

/**
 * Whether the set is as requested: every place has its member, up to date and in the wanted power state, and none is
 * left over.
 */
export function isSettled({ places, excess }: SetProgress): boolean {
  return excess.length === 0 && places.every(({ asWanted, updated, restarted }) => asWanted && updated && restarted);
}

/** Whether the current revision has been ready on all members. */
export function isProven(set: VmSet, progress: SetProgress): boolean {
  return set.power !== 'stopped' && isSettled(progress);
}

/** What the set is waiting for, in one line; empty when it is settled. */
export function whatSetWaitsFor(set: VmSet, progress: SetProgress): string {
  const { places, excess } = progress;
  if (set.deleting) return excess.length === 0 ? 'is about to be deleted' : `${namesAre(excess)} being deleted`;
  const taken = places.find((place) => place.taken);
  if (taken !== undefined)
    return `VM ${taken.name} has the name of a member but does not belong to the set: delete it, and the set creates its own`;
  const outdated = places.filter((place) => !place.updated && place.vm !== undefined && !place.vm.deleting);
  return (
    failedRevisionText(set, progress, outdated) ??
    blockedUpdateText(set, progress, outdated) ??
    noRoomText(set, progress) ??
    remainingWorkText(set, progress, outdated)
  );
}

function failedRevisionText(set: VmSet, { places }: SetProgress, outdated: readonly Place[]): string | undefined {
  const current = templateRevision(set, set.current);
  if (current?.outcome !== 'failed') return undefined;
  const keptText = outdated.length === 0 ? '' : `; ${outdated.length} of ${places.length} keep their previous revision`;
  const canGoBack = set.revisions.some(({ outcome, number }) => outcome === 'ready' && number !== set.current);
  const rollbackAdvice = canGoBack && set.onFailure !== 'keep' ? `, or \`n3xctl vm rollback ${set.name}\`` : '';
  return `revision ${set.current} has failed (${current.message ?? 'a member did not get ready'})${keptText}: update the set again${rollbackAdvice}`;
}

/** Why no outdated member may be updated now; undefined when one may, or none is outdated. */
function blockedUpdateText(set: VmSet, progress: SetProgress, [first]: readonly Place[]): string | undefined {
  if (first === undefined || nextToUpdate(set, progress) !== undefined) return undefined;
  const why = whyNotUpdate(set, progress, first);
  if (why === undefined || progress.noRoom === undefined) return why;
  return `${why}. Scale the set down for the update, because one of its VMs ${progress.noRoom}`;
}

/** Why a member is missing, or is stopped because it exceeds a quota; undefined when neither applies. */
function noRoomText(set: VmSet, progress: SetProgress): string | undefined {
  const { places } = progress;
  const empty = places.find(({ vm }) => vm === undefined);
  if (empty !== undefined && progress.noRoom !== undefined) return `${empty.name} ${progress.noRoom}`;
  const held = places.find(({ vm }) => (vm?.overQuota ?? vm?.collision) !== undefined);
  if (held?.vm !== undefined && set.power !== 'stopped')
    return `${held.name} is held: ${held.vm.overQuota ?? held.vm.collision?.message}`;
  return undefined;
}

function remainingWorkText(set: VmSet, { places, excess }: SetProgress, outdated: readonly Place[]): string {
  const waiting = places.filter((place) => !place.asWanted);
  const what = set.power === 'stopped' ? 'not stopped' : 'not ready';
  if (waiting.length > 0) return `${namesAre(waiting)} ${what}`;
  if (outdated.length > 0) return `${outdated.length} of ${places.length} have yet to be updated`;
  const unrestarted = places.filter((place) => !place.restarted);
  if (unrestarted.length > 0) return `${unrestarted.length} of ${places.length} have yet to be restarted`;
  return excess.length === 0 ? '' : `${namesAre(excess)} being removed`;
}

/** The next member to restart, in the same order as for updates; undefined when none may be restarted now. */
export function nextToRestart(set: VmSet, progress: SetProgress): Place | undefined {
  return pickNext(
    progress.places.filter((place) => !place.restarted && whyNotTouch(set, progress, place) === undefined),
  );
}

/** Picks the member to handle next. Members that are already down come first, then the highest numbers. */
function pickNext(places: readonly Place[]): Place | undefined {
  return places.findLast(({ available }) => !available) ?? places.at(-1);
}

/**
 * The next member to update: members that are already down come first, then the highest numbers. Undefined when none
 * may be updated now.
 */
export function nextToUpdate(set: VmSet, progress: SetProgress): Place | undefined {
  return pickNext(
    progress.places.filter((place) => !place.updated && whyNotUpdate(set, progress, place) === undefined),
  );
}
