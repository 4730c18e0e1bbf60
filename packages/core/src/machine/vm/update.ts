/**
 * Applies updates and rollbacks of existing VMs, and the hosts' verdicts on the new builds. A failed build is rolled
 * back to the last one that was ready.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { usedDevices } from '../../model/device/device-uses.ts';
import { activeRunner } from '../../model/follow/switching.ts';
import { hostZone } from '../../model/host/host.ts';
import { neededImages, newUses } from '../../model/image/image-uses.ts';
import { isLeaving, withoutMove } from '../../model/move/move.ts';
import { wantedSpec, withFieldsOf } from '../../model/pending/pending.ts';
import { withRoom } from '../../model/placement/reservation.ts';
import {
  failoverFlagValue,
  isFenced,
  type PastRevision,
  reservedResources,
  type Vm,
  type VmSpec,
  vmResources,
  vmSpecSchema,
} from '../../model/vm/vm.ts';
import { adoptablePlaces, hostBoundText } from '../../model/volume/data-place-text.ts';
import { bindingPlaces } from '../../model/volume/vm-data.ts';
import { aboutVm } from '../about.ts';
import { busyProblem, busyRefusal, isBusy } from '../activity/busy.ts';
import { protectedSpecRefusal } from '../deletion/guard.ts';
import { deviceMisfitRefusal } from '../device/uses.ts';
import { imageRefusal } from '../image/uses.ts';
import { inForce } from '../in-force.ts';
import { type AddressDraft, applyAddressDraft } from '../network/address-allocation.ts';
import { settleFormerAddresses } from '../network/address-release.ts';
import { withRunningLinks } from '../network/running-links.ts';
import { type Misfit, misfits } from '../placement/fit.ts';
import { explainMisfit, remedy } from '../placement/fit-text.ts';
import { quotaRefusal } from '../project/quota.ts';
import { startOrderRefusal } from '../start-order/changes.ts';
import { same } from '../state/difference.ts';
import { withoutVms } from '../state/occupancy.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, staleRequestRefusal, unchanged, type Verdict } from '../verdict.ts';
import { agentRefusal } from './agent-refusal.ts';
import type { VmCommand, VmReport } from './commands.ts';
import { cpuRefusal } from './cpu-refusal.ts';
import { inPlaceRefusal } from './in-place.ts';
import { macChangeRefusal } from './macs.ts';
import { withNewAllocation } from './reallocation.ts';
import { lastReady, type NextBuild, withSpec, withSurvivingFields } from './revisions.ts';
import { ACCESS_KEPT_SINCE, accessMisfit, keptAccessText, rollbackChoices } from './rollback.ts';
import { causesText, changedFields, needsBuild } from './spec-changes.ts';
import { mayBeRunning, type Split, splitUpdate, type UpdateRequest, withPending } from './split-update.ts';
import { setPower, specRefusal } from './vm.ts';
import { agentOf } from './vouching.ts';

function refused(vm: Vm, message: string): Verdict {
  return no(ERROR_CODES.refused, message, { name: vm.name });
}

/** Rules about VMs that come to a host. They do not apply to a VM that is already there. */
const ARRIVAL_RULES: ReadonlySet<Misfit['rule']> = new Set([
  'joining',
  'leaving',
  'unreachable',
  'cordoned',
  'unreported',
]);

/** Why the changed VM cannot stay on its host. Rules that were already broken before the change do not count. */
function fitRefusal(state: ClusterState, before: Vm, after: Vm): Verdict | undefined {
  const host = state.host(after.assignment?.hostId);
  if (host === undefined) return undefined;
  const loads = withoutVms(state.indexes, host.id, hostZone(host), [before]);
  const startsReserving = after.spec.reserve === true && before.spec.reserve === undefined;
  const resourcesBefore = startsReserving ? reservedResources(before) : vmResources(before);
  const resourcesAfter = vmResources(after);
  const placementChanged =
    !same(before.spec.placement, after.spec.placement) || !same(before.spec.labels, after.spec.labels);
  // Keeps the misfits that this change can have caused. `claim` means that another VM is using the device.
  const newMisfits = misfits(startsReserving ? withRoom(after) : after, host, loads).filter(({ rule }) => {
    if (ARRIVAL_RULES.has(rule) || rule === 'restarting') return false;
    if (rule === 'vcpu') return resourcesAfter.vcpu > resourcesBefore.vcpu;
    if (rule === 'memory') return resourcesAfter.memoryMib > resourcesBefore.memoryMib;
    if (rule === 'network' && !misfits(before, host, loads).some((one) => one.rule === rule)) return true;
    if (rule === 'qemu') return needsBuild(before.spec, after.spec);
    if (rule === 'device' || rule === 'claim') return !same(usedDevices(before.spec), usedDevices(after.spec));
    return rule === 'hostPort' || placementChanged;
  });
  if (newMisfits.length === 0) return undefined;
  const deviceMisfit = newMisfits.find((one) => one.rule === 'device' || one.rule === 'claim');
  if (deviceMisfit !== undefined) return deviceMisfitRefusal(state, after, host.name, deviceMisfit);
  const reasons = newMisfits.map(explainMisfit).join(' and ');
  const remedies = newMisfits.map((one) => remedy(one, host.name)).join(' and ');
  const isPinned = newMisfits.some(({ rule }) => rule === 'pinned');
  const wayOut = isPinned ? `Move it first, with \`n3xctl vm migrate ${after.name}\`` : `To fit, ${remedies}`;
  return no(ERROR_CODES.refused, `VM ${after.name} would no longer fit its host: ${host.name} ${reasons}. ${wayOut}`, {
    name: after.name,
    host: host.name,
    rules: newMisfits.map(({ rule }) => rule),
  });
}

/**
 * Refuses to turn fencing on or off when that is unsafe, or when the host's fencing watchdog does not work. It is
 * turned on only if the host has confirmed the watchdog, or that no process runs.
 */
function fencingChangeRefusal(state: ClusterState, vm: Vm, { spec, isFenceConfirmed }: NextBuild): Verdict | undefined {
  const { name, assignment } = vm;
  if (assignment === null || isFenced(vm.spec) === isFenced(spec)) return undefined;
  const host = state.host(assignment.hostId);
  const isSafe = isFenceConfirmed === true || !isFenced(spec);
  if (!isSafe && mayBeRunning(state, vm)) {
    const wayOut = `stop it first, \`n3xctl vm stop ${name} --wait\``;
    return refused(
      vm,
      `${name} was started under failover ${failoverFlagValue(vm.spec)}, which cannot change while it may run: ${wayOut}`,
    );
  }
  if (!isFenced(spec) || host?.facts?.fence?.works === true) return undefined;
  return refused(
    vm,
    `${name} cannot fail over: the fencing watchdog of ${host?.name} does not work, see \`n3xctl host show ${host?.name}\``,
  );
}

/**
 * Refuses a new `--max-loss` for a VM with data that is bound to its host, because no replica would contain that data.
 * The guest's own places do not count, because the leader then has them adopted.
 */
function maxLossRefusal(state: ClusterState, vm: Vm, spec: VmSpec): Verdict | undefined {
  const addsMaxLoss = spec.maxLossSeconds !== undefined && vm.spec.maxLossSeconds === undefined;
  if (!addsMaxLoss || vm.dataPlaces === undefined || vm.status.evaluated === undefined) return undefined;
  const next = { ...vm, spec };
  const adoptable = inForce(state, 9) ? adoptablePlaces(next) : [];
  const whyBound = hostBoundText(
    next,
    bindingPlaces(next).filter((place) => !adoptable.includes(place)),
  );
  return whyBound === undefined ? undefined : refused(vm, `--max-loss cannot work, because VM ${vm.name} ${whyBound}`);
}

/** The VM and its addresses as an update would leave them, or the refusal of that update. */
export type UpdateDraft = { readonly vm: Vm; readonly addresses: AddressDraft } | { readonly refusal: Verdict };

/** Computes an update without applying it. */
export function draftUpdate(tx: Transaction, vm: Vm, asked: NextBuild): UpdateDraft {
  const next = withSurvivingFields(tx, vm, asked);
  const busy = busyProblem(tx.state, vm, 'update', `VM ${vm.name}`);
  if (busy !== undefined) return { refusal: no(ERROR_CODES.conflict, busy, { name: vm.name }) };
  const misfit = inForce(tx.state, ACCESS_KEPT_SINCE) && next !== asked && accessMisfit(asked.spec, next.spec);
  if (misfit) return { refusal: refused(vm, `VM ${vm.name} cannot roll back: ${misfit}`) };
  const refusal =
    specRefusal(tx.state, vm.name, next.spec, vm.memberOf?.set) ??
    cpuRefusal(tx.state, vm.name, next.spec, vm.spec) ??
    agentRefusal({ ...vm, spec: next.spec }) ??
    // Rollbacks and sets change specs too. Checking the VM's protection here refuses them as well, so that they do not
    // retry.
    protectedSpecRefusal(vm, next.spec) ??
    maxLossRefusal(tx.state, vm, next.spec) ??
    inPlaceRefusal(tx.state, vm, next.spec, next.restores !== undefined) ??
    (next.restores === undefined ? macChangeRefusal(vm, next.spec) : undefined) ??
    fencingChangeRefusal(tx.state, vm, next);
  if (refusal !== undefined) return { refusal };
  // A rollback must work without its images, and a set has checked the images and the start order of its members.
  const isDirectUpdate = next.restores === undefined && vm.memberOf === undefined;
  const images = isDirectUpdate ? newUses(neededImages(vm), neededImages({ ...vm, spec: next.spec })) : [];
  const orderRefusal = isDirectUpdate ? startOrderRefusal(tx.state, vm.name, next.spec, vm.spec) : undefined;
  const dependencyRefusal = orderRefusal ?? imageRefusal(tx.state, vm.name, images);
  if (dependencyRefusal !== undefined) return { refusal: dependencyRefusal };
  const changed = withSpec(tx, vm, next);
  const restarts = changed.revision !== vm.revision && vm.power === 'running';
  const restartRefusal = restarts ? busyRefusal(tx.state, vm, 'restart') : undefined;
  if (restartRefusal !== undefined) return { refusal: restartRefusal };
  const draft = withNewAllocation(tx.state, vm, changed, next.restores);
  if ('refusal' in draft) return draft;
  const capacityRefusal = quotaRefusal(tx.state, vm, draft.vm, 'be updated') ?? fitRefusal(tx.state, vm, draft.vm);
  return capacityRefusal === undefined ? draft : { refusal: capacityRefusal };
}

/** Stores a drafted update, with its changes to networks. */
export function putUpdate(tx: Transaction, { vm, addresses }: Extract<UpdateDraft, { vm: Vm }>): void {
  applyAddressDraft(tx, addresses);
  tx.put(withRunningLinks(tx, tx.state.vm(vm.name) ?? vm, vm));
  settleFormerAddresses(tx, vm.name);
}

/** Applies an update. The event records the request; the host then does the work. */
export function update(tx: Transaction, vm: Vm, next: NextBuild, event: { reason: string; message: string }): Verdict {
  const draft = draftUpdate(tx, vm, next);
  if ('refusal' in draft) return draft.refusal;
  putUpdate(tx, draft);
  tx.event(aboutVm(vm.name), event.reason, event.message);
  return done({ generation: draft.vm.generation });
}

function memberRefusal(vm: Vm): Verdict | undefined {
  if (vm.memberOf === undefined) return undefined;
  const { set } = vm.memberOf;
  return refused(
    vm,
    `VM ${vm.name} belongs to the set ${set}, whose VMs are all alike: change the set, as in \`n3xctl vm update ${set}\``,
  );
}

/**
 * Finds the VM to update. Refuses if it has changed since the index or generation that the request names, or if it
 * belongs to a set.
 */
function findTarget(
  tx: Transaction,
  command: { name: string; ifModifiedIndex?: number | undefined; ifGeneration?: number | undefined },
): { vm: Vm } | { refusal: Verdict } {
  const vm = tx.state.vm(command.name);
  if (vm === undefined) return { refusal: notFound('vm', command.name) };
  const { ifModifiedIndex, ifGeneration } = command;
  const conflict = staleRequestRefusal('VM', vm, ifModifiedIndex);
  if (conflict !== undefined) return { refusal: conflict };
  if (ifGeneration !== undefined && ifGeneration !== vm.generation) {
    const message = `VM ${vm.name} has changed: it is at generation ${vm.generation}, the request was made for ${ifGeneration}. Read it again`;
    return { refusal: no(ERROR_CODES.conflict, message, { name: vm.name, generation: vm.generation, ifGeneration }) };
  }
  const refusal = memberRefusal(vm);
  return refusal === undefined ? { vm } : { refusal };
}

/** Applies `vmUpdate`, which may change the power state as well as the spec. */
export function applyVmUpdate(tx: Transaction, command: VmCommand<'vmUpdate'>): Verdict {
  const found = findTarget(tx, command);
  if ('refusal' in found) return found.refusal;
  const { vm } = found;
  const { power = vm.power } = command;
  return power === vm.power ? changeSpec(tx, vm, command) : changeSpecAndPower(tx, vm, command, power);
}

/** Changes both the spec and the power state, or neither if one is refused. */
function changeSpecAndPower(tx: Transaction, vm: Vm, command: VmCommand<'vmUpdate'>, power: Vm['power']): Verdict {
  // Only the start of a VM that is over its quota could be refused after the spec has changed, so it is refused first.
  if (vm.overQuota !== undefined && power === 'running' && (command.rebuild || !same(vm.spec, command.spec))) {
    return refused(vm, `VM ${vm.name} was stopped for exceeding a quota: change its spec first, and then start it`);
  }
  const verdict = changeSpec(tx, vm, command);
  return verdict.ok ? setPower(tx, tx.state.vm(vm.name) ?? vm, power) : verdict;
}

/**
 * Refuses an update whose immediate part is invalid by itself, or whose pending part would be refused if it took effect
 * now.
 */
function pendingRefusal(
  tx: Transaction,
  vm: Vm,
  { spec, rebuild, when }: UpdateRequest,
  { now }: Split,
): Verdict | undefined {
  if (rebuild && when === 'nextStart' && vm.power === 'running')
    return refused(vm, '--rebuild cannot wait for the next start: leave out one of them, or stop the VM first');
  if (now === spec) return undefined;
  if (!vmSpecSchema.safeParse(now).success)
    return refused(vm, `this needs the pending changes of VM ${vm.name}: add --at-next-start, or restart it first`);
  // Skips the check if this request leaves the pending values as they were. A pending change that has become impossible
  // must not block other updates.
  if (same(withFieldsOf(wantedSpec(vm), changedFields(now, spec), spec), spec)) return undefined;
  const draft = draftUpdate(tx, vm, { spec, isFenceConfirmed: true });
  return 'refusal' in draft ? draft.refusal : undefined;
}

/** Gives a VM a new spec. Part of it may stay pending. */
export function changeSpec(tx: Transaction, vm: Vm, asked: UpdateRequest): Verdict {
  const { rebuild } = asked;
  const split = splitUpdate(tx.state, vm, asked);
  const { now, pending } = split;
  const next = withPending(vm, pending);
  const isSpecUnchanged = same(vm.spec, now);
  if (!rebuild && !vm.deleting && isSpecUnchanged && same(wantedSpec(vm), wantedSpec(next)))
    return unchanged({ generation: vm.generation });
  const pendingText = pending
    ? `has pending changes of ${causesText(pending.fields)}`
    : 'its pending changes were dropped';
  const changeText = isSpecUnchanged ? pendingText : 'its spec was changed';
  const event = { reason: 'UpdateRequested', message: isSpecUnchanged && rebuild ? 'to be rebuilt' : changeText };
  const verdict = pendingRefusal(tx, vm, asked, split) ?? update(tx, next, { spec: now, rebuild }, event);
  // The rest adds a hint to a refusal, if the update would have applied the pending changes without being asked to.
  if (verdict.ok || asked.when !== undefined || vm.pending === undefined || pending !== undefined) return verdict;
  // Adds no hint about pending changes if they are not the cause of the refusal.
  if (
    isBusy(tx.state, vm, 'update') ||
    changedFields(vm.spec, now).every((field) => !vm.pending?.fields.includes(field))
  )
    return verdict;
  const { code, message, details } = verdict.error;
  return no(
    code,
    `${message}. This includes its pending changes, which \`n3xctl vm revert ${vm.name}\` drops`,
    details,
  );
}

/** The revision to return to, or the reason why there is none. */
function rollbackTarget(vm: Vm, to: number | undefined): PastRevision | Verdict {
  const past = vm.revisions ?? [];
  if (to === undefined) {
    const found = lastReady(rollbackChoices(vm)) ?? lastReady(past);
    return (
      found ??
      refused(
        vm,
        `VM ${vm.name} has no earlier build that was ready: \`n3xctl vm history ${vm.name}\` lists its builds`,
      )
    );
  }
  const found = past.find(({ generation }) => generation === to);
  if (found !== undefined) return found;
  const list = past.map(({ generation }) => generation).join(', ');
  return refused(
    vm,
    `VM ${vm.name} cannot roll back to generation ${to}: ${list === '' ? 'it has no earlier build' : `the kept generations are ${list}`}`,
  );
}

/** Applies `vmRollback`: returns the VM to an earlier build. */
export function applyVmRollback(tx: Transaction, command: VmCommand<'vmRollback'>): Verdict {
  const found = findTarget(tx, command);
  if ('refusal' in found) return found.refusal;
  const { vm } = found;
  const back = rollbackTarget(vm, command.to);
  if ('ok' in back) return back;
  const message = `to roll back to the build of generation ${back.generation}`;
  return update(tx, vm, { spec: back.spec, restores: back }, { reason: 'RollbackRequested', message });
}

/** How a new build turned out. `back`: it failed, and the VM was rolled back to an earlier one. */
export type BuildOutcome = 'ready' | 'back' | 'failed';

/**
 * Applies a host's verdict (`gate`) on a new build: whether its guest became ready. Returns undefined when the verdict
 * is no longer relevant.
 */
export function applyTrialResult(
  tx: Transaction,
  vm: Vm,
  gate: NonNullable<VmReport['gate']>,
): BuildOutcome | undefined {
  const { revision } = vm;
  if (revision === undefined || revision.generation !== gate.generation || revision.state === 'ready') return undefined;
  if (gate.outcome === 'ready') {
    const { held: _held, message: _message, agentId: _agentId, ...rest } = revision;
    const { currentRunner, evaluated, switching } = vm.status;
    const active = activeRunner(vm.status);
    // A `live` revision only added volumes to the running process, whose runner lacks them. Record the newly built
    // runner, so that a rollback does not return to one without those volumes.
    const runner = revision.live === undefined ? active : currentRunner;
    // A guest that switched in place can be ready and yet report a problem.
    const caveat = switching === true && gate.message !== '' ? gate.message : undefined;
    tx.put({
      ...vm,
      revision: {
        ...rest,
        state: 'ready',
        ...(caveat && { message: caveat }),
        ...(runner === undefined ? agentOf(revision) : { runner, ...agentOf(vm.status) }),
        ...(evaluated === undefined ? {} : { evaluated }),
      },
    });
    const verb = runner !== active ? 'will start with' : switching === true ? 'has switched in place to' : 'runs';
    tx.event(
      aboutVm(vm.name),
      'Updated',
      `${verb} the build of generation ${revision.restores ?? revision.generation}${caveat ? `, but ${caveat}` : ''}`,
    );
    return 'ready';
  }
  if (revision.state === 'failed') return undefined;
  return handleFailedBuild(tx, vm, gate.message);
}

/**
 * Whether a member of a set must not roll back to `back`. With `onFailure` set to `keep`, its set forbids that once a
 * later build may have run.
 */
function setForbidsRollback(state: ClusterState, { memberOf, status }: Vm, back: PastRevision): boolean {
  if (memberOf === undefined || state.table('vmset').get(memberOf.set)?.onFailure !== 'keep') return false;
  return back.runner === undefined || status.currentRunner !== back.runner;
}

/** Handles a failed build: returns to the last build that was ready, if there is one and it still fits. */
function handleFailedBuild(tx: Transaction, vm: Vm, why: string): BuildOutcome {
  const { revision } = vm;
  if (revision === undefined) return 'failed';
  // If a restored build fails too, there is nothing better to return to.
  const back = revision.restores === undefined ? lastReady(vm.revisions ?? []) : undefined;
  // A move in preparation is cancelled, because it was for the failed build.
  const stayingVm = isLeaving(vm) ? vm : withoutMove(vm);
  const keeps = back !== undefined && setForbidsRollback(tx.state, vm, back);
  const draft =
    back === undefined || keeps
      ? undefined
      : draftUpdate(tx, stayingVm, { spec: back.spec, restores: back, failure: why });
  if (back !== undefined && draft !== undefined && 'vm' in draft) {
    const { template } = back;
    const { memberOf } = vm;
    const asMember = memberOf !== undefined && template !== undefined && { memberOf: { ...memberOf, template } };
    putUpdate(tx, { ...draft, vm: { ...draft.vm, ...asMember } });
    const kept = keptAccessText(back.spec, draft.vm.spec);
    const message = `the build of generation ${revision.generation} failed: ${why}. The VM rolls back to generation ${back.generation}${kept && `, and keeps its present ${kept}`}`;
    tx.event(aboutVm(vm.name), 'RolledBack', message, 'error');
    return 'back';
  }
  const { held: _held, ...rest } = revision;
  tx.put({ ...vm, revision: { ...rest, state: 'failed', message: why } });
  const refusal =
    draft !== undefined && 'refusal' in draft && !draft.refusal.ok ? `: ${draft.refusal.error.message}` : '';
  const consequence = keeps ? 'It keeps that build, as its set asks' : `There is nothing to roll back to${refusal}`;
  const message = `the build of generation ${revision.generation} failed: ${why}. ${consequence}`;
  tx.event(aboutVm(vm.name), 'UpdateFailed', message, 'error');
  return 'failed';
}
