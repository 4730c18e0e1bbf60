/**
 * Notes about protections (backups, network rules, placement rules, snapshots, replicas, failover) that a change of a
 * VM or set ends. No request may end one without a note.
 */

import { firstFew } from '../base/first-few.ts';
import { hasLabels, selects } from '../machine/backup/due.ts';
import { givesUpData } from '../machine/deletion/risks.ts';
import { replicaPlan } from '../machine/snapshot/replicas.ts';
import { userAndScheduledSnapshots } from '../machine/snapshot/standing.ts';
import { vmsOfProject } from '../machine/state/project-use.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { interfacesOf } from '../machine/vm/reallocation.ts';
import { poolEngine } from '../model/mirror/mirror.ts';
import { fits, type GuestSelector, selectorWords } from '../model/network/network-rule.ts';
import type { Note } from '../model/note.ts';
import { hasPair, labelPairs } from '../model/placement/placement.ts';
import { isFenced, type Vm, vmVolumes } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { isDisposable, isHostBound } from '../model/volume/vm-data.ts';
import { lineOf, type VmVolume } from '../model/volume/volume.ts';
import { loneHostNotes } from './lone-host.ts';

/** Maximum number of labels or selectors that a note names. */
const NAMED_MAX = 4;

function labelsText(labels: readonly (readonly [string, string])[]): string {
  return firstFew(
    labels.map((pair) => pair.join('=')),
    NAMED_MAX,
  );
}

function* endedBackups(state: ClusterState, name: string, before: Vm, after: Vm): Generator<Note> {
  for (const { name: schedule, settings } of state.table('backupschedule').all()) {
    const { select } = settings;
    if (projectOf(schedule) !== projectOf(before.name) || !hasLabels(before, select) || hasLabels(after, select))
      continue;
    const message = `schedule ${schedule} no longer backs up ${name}: for that, it needs ${labelsText(Object.entries(select))}`;
    yield { code: 'BackupsEnd', message };
  }
}

/**
 * Yields notes for the network rules that no longer apply to a VM. Only the VM's own end of a rule is named, because
 * the other end may be in another project.
 */
function* endedRules(state: ClusterState, name: string, before: Vm, after: Vm): Generator<Note> {
  const stopsMatching = (selector: GuestSelector) => fits(before, selector) && !fits(after, selector);
  const networksOf = (vm: Vm) => new Set(interfacesOf(vm.spec).flatMap((one) => one.network ?? []));
  const networksAfter = networksOf(after);
  for (const network of new Set([...networksOf(before), ...networksAfter])) {
    const { rules = [] } = state.table('network').get(network)?.spec ?? {};
    const hasOutsideLimit = (vm: Vm) => rules.some(({ from, outside }) => outside !== undefined && fits(vm, from));
    if (!networksAfter.has(network)) {
      const message = `${name} leaves network ${network}, whose rules limited its connections to the outside`;
      if (hasOutsideLimit(before)) yield { code: 'RulesEnd', message };
      continue;
    }
    const lost = rules.flatMap(({ from, to }) => [from, to]).filter(stopsMatching);
    if (lost.length === 0) continue;
    const selectors = firstFew([...new Set(lost.map((one) => selectorWords(one).join(' and ')))], NAMED_MAX);
    const opened =
      hasOutsideLimit(before) && !hasOutsideLimit(after) ? ', so nothing limits its connections to the outside' : '';
    yield {
      code: 'RulesEnd',
      message: `the rules of network ${network} for ${selectors} do not apply to ${name}${opened}`,
    };
  }
}

/** Yields a note if a VM loses labels that placement rules in its project match on. */
function* endedPlacement(state: ClusterState, name: string, before: Vm, after: Vm): Generator<Note> {
  const lost = labelPairs(before.spec.labels).filter((pair) => !hasPair(after.spec.labels, pair));
  if (lost.length === 0) return;
  const labelsInRules = new Set<string>();
  for (const vm of vmsOfProject(state, projectOf(before.name))) {
    // For the changed VM and the other members of its set, the rules of the new spec count.
    const getsNewSpec = (vm.memberOf ?? vm).uid === (before.memberOf ?? before).uid;
    const { near = [], apart = [], limits = [] } = (getsNewSpec ? after : vm).spec.placement;
    for (const pair of [...near, ...apart, ...limits.map(({ label }) => label)]) labelsInRules.add(pair);
  }
  const labels = lost.filter((pair) => labelsInRules.has(pair));
  if (labels.length === 0) return;
  const message = `the rules --near, --apart and --at-most for ${firstFew(labels, NAMED_MAX)} do not count ${name}`;
  yield { code: 'PlacementEnds', message };
}

/**
 * Yields notes on the backups and snapshots that each volume loses: because it is detached, has no schedule any more,
 * or is exchanged for another.
 */
function* endedForVolumes(state: ClusterState, name: string, before: Vm, after: Vm): Generator<Note> {
  for (const old of vmVolumes(before)) {
    const next = vmVolumes(after).find((one) => one.name === old.name);
    if (next === undefined) {
      if ([...state.table('backupschedule').all()].some((one) => selects(state, one, before)))
        yield { code: 'BackupsEnd', message: `no schedule backs up volume ${old.uid} while it has no VM` };
      continue;
    }
    if (old.protection?.snapshotSeconds !== undefined && next.protection?.snapshotSeconds === undefined) {
      const message = `volume ${old.name} of ${name} gets no scheduled snapshots: \`n3xctl volume set\` turns them on`;
      yield { code: 'SnapshotsEnd', message };
    }
    // A line is a volume's identity across restores and failovers. A new line means a different volume.
    if (lineOf(old) !== lineOf(next) && userAndScheduledSnapshots(state, old).length > 0) {
      const message = `the snapshots of ${old.name} stay with the detached volume ${old.uid}, so ${name} cannot roll back to them`;
      yield { code: 'SnapshotsStay', message };
    }
  }
}

/** Whether another host could start the VM without a replica. A new volume gets its mirror later. */
function needsNoReplica(state: ClusterState, vm: Vm): boolean {
  const isMirrored = ({ mirror, created, pool }: VmVolume) =>
    mirror !== undefined || (!created && [...state.hosts()].some((host) => poolEngine(host, pool) !== undefined));
  return isDisposable(vm) || (!isHostBound(vm) && vmVolumes(vm).every(isMirrored));
}

function* endedFailover(state: ClusterState, name: string, before: Vm, after: Vm): Generator<Note> {
  if (replicaPlan(state, before) !== undefined && replicaPlan(state, after) === undefined)
    yield { code: 'ReplicasEnd', message: `${name} gets no more replicas` };
  if (isDisposable(after) && !isDisposable(before) && (vmVolumes(after).length > 0 || givesUpData(before, after.spec)))
    yield { code: 'DataDisposable', message: `${name} loses its data whenever it gets another host` };
  const failsOver = (vm: Vm) =>
    isFenced(vm.spec) && (vm.spec.maxLossSeconds !== undefined || needsNoReplica(state, vm));
  // A note is due only if the VM stops being fenced, or stops being able to fail over automatically.
  if (!(isFenced(before.spec) && !isFenced(after.spec)) && !(failsOver(before) && !failsOver(after))) return;
  const endedText = `${name} no longer starts on another host by itself when its host is lost`;
  const wayOut = `because its volumes are only there. On a pool with snapshots, \`n3xctl vm update ${name} --max-loss 15m\` replicates them for a failover`;
  const isForVolumes = needsNoReplica(state, before) && !needsNoReplica(state, after);
  // Nobody has asked for the failover that a VM without data has by default, so its end is no harm.
  const wasDefault = isForVolumes && (before.spec.failover ?? before.spec.maxLossSeconds) === undefined;
  // Neither is it one to drop the setting that such a VM has kept while it ran.
  const wasKept = after.spec.failover === undefined && !failsOver(before);
  yield {
    code: wasDefault || wasKept ? 'FailoverDefaultEnds' : 'FailoverEnds',
    message: isForVolumes ? `${endedText}, ${wayOut}` : endedText,
  };
}

function* endedSecrets(state: ClusterState, name: string, before: Vm, after: Vm): Generator<Note> {
  const { carried, assignment, spec } = before;
  if (spec.carrySecrets !== true || after.spec.carrySecrets === true || !carried?.paths.length) return;
  if (carried.hostId === assignment?.hostId) return;
  const owner = state.host(carried.hostId)?.name;
  const wayOut = owner === undefined ? 'put them on its host first' : `move it to ${owner} first`;
  const message = `${name} loses ${firstFew(carried.paths, NAMED_MAX)} at its next start: ${wayOut}`;
  yield { code: 'CarriedSecretsEnd', message };
}

/**
 * Returns notes on the protections that `before` has and `after` lacks. The notes call the VM `name`, which for a
 * member is the name of its set.
 */
export function endedProtections(state: ClusterState, name: string, before: Vm, after: Vm): Note[] {
  return [
    ...endedBackups(state, name, before, after),
    ...endedRules(state, name, before, after),
    ...endedPlacement(state, name, before, after),
    ...endedForVolumes(state, name, before, after),
    ...endedFailover(state, name, before, after),
    ...endedSecrets(state, name, before, after),
  ];
}

/** Returns notes on the protections that a VM has lost since `before`. `state` is the state after the change. */
export function endedSince(state: ClusterState, before: Vm | undefined): Note[] {
  const after = before && state.vm(before.name);
  if (before === undefined || after === undefined) return [];
  return [...endedProtections(state, after.name, before, after), ...loneHostNotes(state, before, after)];
}
