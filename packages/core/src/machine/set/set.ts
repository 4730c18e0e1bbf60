/**
 * Applies the requests of users about VM sets. The leader then works on the set step by step; see `step.ts`.
 *
 * Fields of a set:
 * - `current`: the revision that its members should have.
 * - `good`: the revision that new members get, and that a failed update returns to.
 * - `span`: no member has this number or a higher one. It exceeds `replicas` until surplus members are gone.
 * - `power`: `stopped`, or absent while the set should run.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { neededImages, newUses, specImages } from '../../model/image/image-uses.ts';
import {
  isMember,
  memberName,
  rollbackTarget,
  type TemplateRevision,
  templateRevision,
  type VmSet,
} from '../../model/set/vm-set.ts';
import { NEWEST_HARDWARE } from '../../model/vm/hardware-revision.ts';
import { REVISIONS_MAX } from '../../model/vm/revision.ts';
import type { Vm, VmSpec } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { firstPins } from '../cluster/sources.ts';
import { deviceRefusal } from '../device/uses.ts';
import { imageRefusal } from '../image/uses.ts';
import { inForce } from '../in-force.ts';
import { bridgedInterfaceRefusal } from '../network/bridged.ts';
import { clusterPortRefusal } from '../network/cluster-ports.ts';
import { findProject } from '../project/find.ts';
import { missingSecretRefusal } from '../secret/uses.ts';
import { startOrderRefusal } from '../start-order/changes.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { agentRefusal } from '../vm/agent-refusal.ts';
import { cpuRefusal } from '../vm/cpu-refusal.ts';
import { inPlaceRefusal, setFailoverRefusal } from '../vm/in-place.ts';
import { templateMacRefusal } from '../vm/macs.ts';
import { ACCESS_KEPT_SINCE, accessMisfit, keptAccessText, withPresentAccess } from '../vm/rollback.ts';
import { changedSettings } from '../vm/spec-changes.ts';
import { bootRefusal, keepingVolumes, keepsVolumes, removeVm, setPower } from '../vm/vm.ts';
import type { VmSetCommand } from './commands.ts';

/** Longest name of a set. Its members' names add a dash and up to three digits. */
const NAME_MAX = 59;

/** The subject of an event about a set. */
export function aboutSet(name: string): { kind: 'vmset'; name: string } {
  return { kind: 'vmset', name };
}

/** Why the set `name` cannot have this template, apart from its images. */
export function templateRefusal(state: ClusterState, name: string, template: VmSpec): Verdict | undefined {
  const set = state.table('vmset').get(name);
  const before = set && templateRevision(set, set.current)?.template;
  return (
    missingSecretRefusal(state, name, template) ??
    deviceRefusal(state, name, template) ??
    bootRefusal(name, template) ??
    cpuRefusal(state, name, template, before) ??
    startOrderRefusal(state, name, template, before) ??
    agentRefusal({ name, spec: template, hardware: NEWEST_HARDWARE }) ??
    templateMacRefusal(name, template) ??
    clusterPortRefusal(state, { kind: 'set', name }, template) ??
    bridgedInterfaceRefusal(state, name, template)
  );
}

export function applyVmSetCreate(tx: Transaction, command: VmSetCommand<'vmSetCreate'>): Verdict {
  const { name, template, replicas, maxUnavailable, onFailure, power } = command;
  if (name.length > NAME_MAX) {
    return no(
      ERROR_CODES.invalid,
      `the name of a set has at most ${NAME_MAX} characters, so that the numbers of its VMs can be appended`,
      { name },
    );
  }
  const existing = tx.state.table('vmset').get(name);
  if (existing !== undefined) {
    if (existing.deleting) return beingDeleted(existing);
    const currentRevision = templateRevision(existing, existing.current);
    const hasSameSettings =
      existing.replicas === replicas &&
      existing.power === power &&
      existing.maxUnavailable === maxUnavailable &&
      existing.onFailure === onFailure;
    if (hasSameSettings && currentRevision !== undefined && same(currentRevision.template, template))
      return unchanged();
    return no(
      ERROR_CODES.conflict,
      `the set ${name} exists with other settings: change it with \`n3xctl vm update ${name}\` or \`n3xctl vm scale ${name}\``,
      { name },
    );
  }
  const project = projectOf(name);
  if (findProject(tx.state, project) === undefined) return notFound('project', project);
  if (tx.state.vm(name) !== undefined) {
    return no(ERROR_CODES.conflict, `there is a VM ${name}, and sets share their names with VMs: choose another name`, {
      name,
    });
  }
  const templateError = templateRefusal(tx.state, name, template) ?? imageRefusal(tx.state, name, specImages(template));
  if (templateError !== undefined) return templateError;
  tx.put({
    kind: 'vmset',
    name,
    uid: command.uid,
    generation: 1,
    modifiedIndex: tx.index,
    createdAtMs: tx.atMs,
    replicas,
    span: replicas,
    maxUnavailable,
    onFailure,
    current: 1,
    good: 1,
    deleting: false,
    ...(power === undefined ? {} : { power }),
    /** A revision's pins are the locked versions of the sources that its members are built from. */
    revisions: [{ number: 1, atMs: tx.atMs, template, ...firstPins(tx.state, template, 'new'), outcome: 'pending' }],
  });
  tx.event(aboutSet(name), 'Created', `created with ${replicas} VMs${power === undefined ? '' : ', not started'}`);
  return done();
}

function beingDeleted(set: VmSet): Verdict {
  return no(ERROR_CODES.conflict, `the set ${set.name} is being deleted: wait until it is gone`, {
    name: set.name,
    deleting: true,
  });
}

/** The set that a command changes, or the reason why it cannot. */
function findTarget(
  tx: Transaction,
  command: { name: string; ifGeneration?: number | undefined },
): { set: VmSet } | { refusal: Verdict } {
  const set = tx.state.table('vmset').get(command.name);
  if (set === undefined) return { refusal: notFound('vmset', command.name) };
  const { ifGeneration } = command;
  if (ifGeneration !== undefined && ifGeneration !== set.generation) {
    const message = `the set ${set.name} has changed: it is at generation ${set.generation}, the request was made for ${ifGeneration}. Read it again`;
    return { refusal: no(ERROR_CODES.conflict, message, { name: set.name, generation: set.generation, ifGeneration }) };
  }
  return set.deleting ? { refusal: beingDeleted(set) } : { set };
}

export function applyVmSetScale(tx: Transaction, command: VmSetCommand<'vmSetScale'>): Verdict {
  const found = findTarget(tx, command);
  if ('refusal' in found) return found.refusal;
  const { set } = found;
  const { replicas } = command;
  if (set.replicas === replicas) return unchanged();
  tx.put({ ...set, replicas, span: Math.max(set.span, replicas), generation: set.generation + 1 });
  tx.event(aboutSet(set.name), 'Scaled', `from ${set.replicas} to ${replicas} VMs`);
  return done();
}

/** The kept revisions plus a new one. Revisions in use are never dropped. */
function withRevision(set: VmSet, added: TemplateRevision): TemplateRevision[] {
  const { revisions, current, good } = set;
  const all = [...revisions, added];
  while (all.length > REVISIONS_MAX) {
    const at = all.findIndex(({ number }) => number !== current && number !== good && number !== added.number);
    if (at < 0) break;
    all.splice(at, 1);
  }
  return all;
}

/** Marks the revision `number` as replaced, if it is still pending. */
function markReplaced(revisions: readonly TemplateRevision[], number: number): TemplateRevision[] {
  return revisions.map((one) =>
    one.number === number && one.outcome === 'pending' ? { ...one, outcome: 'replaced' } : one,
  );
}

export function applyVmSetUpdate(tx: Transaction, command: VmSetCommand<'vmSetUpdate'>): Verdict {
  const found = findTarget(tx, command);
  if ('refusal' in found) return found.refusal;
  const { set } = found;
  const { template, rebuild, maxUnavailable = set.maxUnavailable, onFailure = set.onFailure } = command;
  const currentRevision = templateRevision(set, set.current);
  if (currentRevision === undefined)
    return no(ERROR_CODES.internal, `the set ${set.name} has lost revision ${set.current}`, { name: set.name });
  const updateSettings = { maxUnavailable, onFailure };
  const limitsChanged = set.maxUnavailable !== maxUnavailable || set.onFailure !== onFailure;
  if (!rebuild && same(currentRevision.template, template)) {
    if (!limitsChanged) return unchanged();
    tx.put({ ...set, ...updateSettings, generation: set.generation + 1 });
    tx.event(aboutSet(set.name), 'Changed', `at most ${maxUnavailable} unavailable at once, on failure ${onFailure}`);
    return done();
  }
  const refusal =
    inPlaceRefusal(tx.state, { name: set.name, spec: currentRevision.template }, template) ??
    setFailoverRefusal(set.name, currentRevision.template, template);
  if (refusal !== undefined) return refusal;
  const templateError =
    templateRefusal(tx.state, set.name, template) ??
    imageRefusal(tx.state, set.name, newUses(neededImages(set), specImages(template)));
  if (templateError !== undefined) return templateError;
  const number = Math.max(...set.revisions.map((one) => one.number)) + 1;
  const rebuilds = (currentRevision.rebuilds ?? 0) + (rebuild ? 1 : 0);
  const added: TemplateRevision = {
    number,
    atMs: tx.atMs,
    template,
    ...(rebuilds === 0 ? {} : { rebuilds }),
    ...firstPins(tx.state, template, rebuild ? 'rebuild' : currentRevision),
    outcome: 'pending',
  };
  // Until the first revision has been ready there is nothing to fall back to, so new members get the newest one.
  const good = templateRevision(set, set.good)?.outcome === 'ready' ? set.good : number;
  const revisions = markReplaced(withRevision({ ...set, good }, added), set.current);
  tx.put({ ...set, ...updateSettings, good, current: number, revisions, generation: set.generation + 1 });
  tx.event(aboutSet(set.name), 'UpdateRequested', `revision ${number}, at most ${maxUnavailable} unavailable at once`);
  return done({ revision: number });
}

export function applyVmSetRollback(tx: Transaction, command: VmSetCommand<'vmSetRollback'>): Verdict {
  const found = findTarget(tx, command);
  if ('refusal' in found) return found.refusal;
  const { set } = found;
  const ready = set.revisions.filter(({ outcome, number }) => outcome === 'ready' && number !== set.current);
  const target = rollbackTarget(set, command.to);
  if (target?.number === set.current) return unchanged();
  if (target === undefined || target.outcome !== 'ready') {
    const readyNumbers = ready.map(({ number }) => number).join(', ');
    const which = command.to === undefined ? 'back' : `back to revision ${command.to}`;
    const hint =
      readyNumbers === ''
        ? 'no other revision was ready on all its VMs'
        : `only these revisions were ready on all its VMs: ${readyNumbers}`;
    return no(ERROR_CODES.refused, `the set ${set.name} cannot roll ${which}: ${hint}`, { name: set.name });
  }
  const template = rolledBackTemplate(tx.state, set, target);
  const misfit = accessMisfit(target.template, template);
  if (misfit !== undefined)
    return no(ERROR_CODES.refused, `the set ${set.name} cannot roll back: ${misfit}`, { name: set.name });
  const templateError =
    missingSecretRefusal(tx.state, set.name, template) ??
    deviceRefusal(tx.state, set.name, template) ??
    clusterPortRefusal(tx.state, { kind: 'set', name: set.name }, template) ??
    imageRefusal(tx.state, set.name, newUses(neededImages(set), specImages(template)));
  if (templateError !== undefined) return templateError;
  const { current } = rollBackSet(tx, set, target, set.generation + 1);
  tx.event(aboutSet(set.name), 'RollbackRequested', `from revision ${set.current} back to ${target.number}`);
  return done({ revision: current });
}

/** The template of a set after a rollback to `target`. */
function rolledBackTemplate(state: ClusterState, set: VmSet, target: TemplateRevision): VmSpec {
  const present = inForce(state, ACCESS_KEPT_SINCE) ? templateRevision(set, set.current)?.template : undefined;
  return present === undefined ? target.template : withPresentAccess(target.template, present);
}

function rollBackSet(tx: Transaction, set: VmSet, target: TemplateRevision, generation: number): VmSet {
  const template = rolledBackTemplate(tx.state, set, target);
  if (same(template, target.template)) {
    const revisions = markReplaced(set.revisions, set.current);
    return tx.put({ ...set, revisions, current: target.number, good: target.number, generation });
  }
  // Members that still have the earlier revision must lose what was taken away too, so it needs a number of its own.
  const number = Math.max(...set.revisions.map((one) => one.number)) + 1;
  const { message: _, ...earlier } = target;
  const restores = target.restores ?? target.number;
  const added: TemplateRevision = { ...earlier, number, atMs: tx.atMs, template, restores, outcome: 'pending' };
  const revisions = markReplaced(withRevision({ ...set, good: target.number }, added), set.current);
  return tx.put({ ...set, revisions, current: number, good: number, generation });
}

/** The revision that a set returns to after its current one has failed. Undefined if it stays where it is. */
function wayBack(state: ClusterState, set: VmSet): TemplateRevision | undefined {
  const good = templateRevision(set, set.good);
  const failed = templateRevision(set, set.current);
  if (set.onFailure !== 'rollback' || good === undefined || failed === undefined || good === failed) return undefined;
  const template = rolledBackTemplate(state, set, good);
  if (same(template, good.template)) return good;
  // If the update has only taken access away, a rollback would give the revision that has failed to all members.
  const changesNothing = same(template, failed.template) && good.rebuilds === failed.rebuilds;
  return changesNothing || accessMisfit(good.template, template) !== undefined ? undefined : good;
}

/** The existing members of a set, sorted by number. */
export function membersOf(state: ClusterState, set: VmSet): Vm[] {
  const members: Vm[] = [];
  for (let ordinal = 0; ordinal < set.span; ordinal++) {
    const vm = state.vm(memberName(set.name, ordinal));
    if (isMember(set, vm)) members.push(vm);
  }
  return members;
}

/**
 * `vmSetRun`. Starts and stops affect all members at the same time. Restarts happen one after the other, like updates.
 */
export function applyVmSetRun(tx: Transaction, command: VmSetCommand<'vmSetRun'>): Verdict {
  const found = findTarget(tx, command);
  if ('refusal' in found) return found.refusal;
  const { set } = found;
  const { name } = set;
  const generation = set.generation + 1;
  if (command.action === 'restart') {
    if (set.power === 'stopped') {
      return no(ERROR_CODES.refused, `the set ${name} is stopped: start it with \`n3xctl vm start ${name}\``, { name });
    }
    tx.put({ ...set, restarts: (set.restarts ?? 0) + 1, generation });
    const pace = `at most ${set.maxUnavailable} unavailable at once`;
    tx.event(aboutSet(name), 'RestartRequested', `its VMs are to be restarted, ${pace}`);
    return done();
  }
  const starts = command.action === 'start';
  const verdicts = membersOf(tx.state, set)
    .filter((vm) => !vm.deleting && (vm.memberOf?.ordinal ?? 0) < set.replicas)
    .map((vm) => setPower(tx, vm, starts ? 'running' : 'stopped'));
  const changed = verdicts.filter((verdict) => verdict.ok && verdict.changed).length;
  const { power, ...rest } = set;
  // The set's own state changes if it is started while stopped, or stopped while running.
  const changesPower = (power === undefined) !== starts;
  const refusal = verdicts.find((verdict) => !verdict.ok);
  if (changed === 0 && !changesPower) return refusal ?? unchanged();
  tx.put({ ...(starts ? rest : { ...rest, power: 'stopped' }), generation });
  const failureText = refusal?.ok === false ? `, but not all: ${refusal.error.message}` : '';
  if (starts) tx.event(aboutSet(name), 'StartRequested', `its VMs are to be started${failureText}`);
  else tx.event(aboutSet(name), 'StopRequested', 'its VMs are to be stopped');
  return done();
}

export function applyVmSetDelete(tx: Transaction, command: VmSetCommand<'vmSetDelete'>): Verdict {
  const shouldKeepVolumes = command.keepVolumes === true;
  const before = tx.state.table('vmset').get(command.name);
  // Deleting twice is fine, whatever generation the second request names. It may still ask to keep the volumes.
  if (before?.deleting === true) {
    const notYetKeeping = shouldKeepVolumes ? membersOf(tx.state, before).filter((vm) => !keepsVolumes(vm)) : [];
    for (const vm of notYetKeeping) tx.put(keepingVolumes(vm));
    return notYetKeeping.length === 0 ? unchanged() : done();
  }
  const found = findTarget(tx, command);
  if ('refusal' in found) return found.refusal;
  const { set } = found;
  tx.put({ ...set, deleting: true, generation: set.generation + 1 });
  for (const vm of membersOf(tx.state, set)) {
    const leaving = shouldKeepVolumes ? keepingVolumes(vm) : vm;
    // A member that is already being deleted must still record that it keeps its volumes.
    if (!removeMember(tx, leaving) && shouldKeepVolumes) tx.put(leaving);
  }
  tx.event(aboutSet(set.name), 'DeleteRequested', 'to be deleted with its VMs');
  return done();
}

/** Asks for a member to be deleted; false when it is already being deleted. */
export function removeMember(tx: Transaction, vm: Vm): boolean {
  if (vm.deleting) return false;
  const about = { kind: 'vm', name: vm.name } as const;
  if (vm.assignment === null) {
    removeVm(tx, vm);
    tx.event(about, 'Deleted', 'deleted');
    return true;
  }
  tx.put({ ...vm, deleting: true });
  tx.event(about, 'DeleteRequested', 'to be stopped and removed from its host');
  return true;
}

/**
 * Returns the end of the event's message, which names the settings that an automatic rollback reverts along with the
 * build. There is no request whose answer could tell the user.
 */
function revertedSettingsText(set: VmSet): string {
  const failed = templateRevision(set, set.current);
  const good = templateRevision(set, set.good);
  const settings = failed && good ? changedSettings(failed.template, good.template) : [];
  return settings.length === 0 ? '' : `, also with its ${settings.join(', ')}`;
}

/** Handles a member that did not get ready with the build from its set. `vm` is the member before its own rollback. */
export function memberFailed(tx: Transaction, vm: Vm, why: string): void {
  const { memberOf } = vm;
  const set = memberOf === undefined ? undefined : tx.state.table('vmset').get(memberOf.set);
  if (memberOf === undefined || set?.uid !== memberOf.uid || set.deleting || set.current !== memberOf.template) return;
  const message = `${vm.name}: ${why}`.slice(0, 1024);
  const revisions = set.revisions.map(
    (one): TemplateRevision => (one.number === set.current ? { ...one, outcome: 'failed', message } : one),
  );
  const back = wayBack(tx.state, set);
  const failed = { ...set, revisions };
  if (back === undefined) tx.put(failed);
  else rollBackSet(tx, failed, back, set.generation);
  const kept = back && keptAccessText(back.template, rolledBackTemplate(tx.state, set, back));
  const consequence = back
    ? `all VMs roll back to revision ${set.good}${revertedSettingsText(set)}${kept && `, and keep their present ${kept}`}`
    : 'no other VM gets it';
  tx.event(aboutSet(set.name), 'UpdateFailed', `revision ${set.current} failed on ${message}; ${consequence}`, 'error');
}
