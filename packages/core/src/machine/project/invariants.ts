/**
 * Checks the invariants of projects by recounting their usage object by object. The checks are written from the rules,
 * independently of `apply`. Each check appends its violations to `found`.
 */

import type { Image } from '../../model/image/image.ts';
import type { ClusterObject, ObjectChange } from '../../model/object.ts';
import {
  NO_AMOUNTS,
  PROJECTS_MAX,
  QUOTA_RESOURCES,
  type QuotaResource,
  quotaUse,
} from '../../model/project/project.ts';
import type { Snapshot } from '../../model/snapshot/snapshot.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { DEFAULT_RETENTION } from '../../model/volume/protection.ts';
import { lineOf, type StoredVolume } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';
import { findProject } from './find.ts';

type Sums = Record<QuotaResource, number>;
/** An object that counts for a project. */
type QuotaObject = Vm | StoredVolume | Snapshot | Image;

/** Resources whose maximum a project may exceed. While it does, no request may increase their usage. */
const MAY_EXCEED: readonly QuotaResource[] = ['diskMib', 'snapshotMib'];

function quotaUseOfVms(vms: Iterable<Vm>): Sums {
  const sums: Sums = { ...NO_AMOUNTS };
  for (const vm of vms) {
    const use = quotaUse(vm);
    for (const resource of QUOTA_RESOURCES) sums[resource] += use[resource];
  }
  return sums;
}

function total(numbers: readonly (number | undefined)[]): number {
  return numbers.reduce((sum: number, one) => sum + (one ?? 0), 0);
}

/**
 * Adds up the quota usage of these objects. `detachedMib` is the size of the volumes that no VM has. `askedMib` is the
 * part of the snapshot usage that users have taken or scheduled.
 */
function usageOf(objects: readonly QuotaObject[]): Sums & { detachedMib: number; askedMib: number } {
  const vms = objects.filter((one) => one.kind === 'vm');
  const detached = objects.filter((one) => one.kind === 'volume').filter(({ deleting }) => deleting !== true);
  const snapshots = objects.filter((one) => one.kind === 'snapshot').filter(({ failure }) => failure === undefined);
  const partsOf = (purpose: Snapshot['purpose']) =>
    snapshots.flatMap((one) => (one.purpose === purpose ? one.parts : []));
  // A schedule counts with all snapshots that its retention may keep, plus one. A "line" is a volume together with
  // those that it has replaced in restores and failovers.
  const plannedMibByLine = new Map<string, number>();
  for (const volume of [...vms.flatMap(vmVolumes), ...detached]) {
    const { snapshotSeconds, retention = DEFAULT_RETENTION } = volume.protection ?? {};
    if (snapshotSeconds !== undefined)
      plannedMibByLine.set(lineOf(volume), volume.sizeMib * total([1, ...Object.values(retention)]));
  }
  const takenMibByLine = new Map<string, number>();
  for (const { line, sizeMib } of partsOf('schedule'))
    takenMibByLine.set(line, (takenMibByLine.get(line) ?? 0) + sizeMib);
  const askedMib = total([...plannedMibByLine.values(), ...partsOf('user').map(({ sizeMib }) => sizeMib)]);
  const unplannedMib = total(
    [...takenMibByLine].map(([line, mib]) => Math.max(0, mib - (plannedMibByLine.get(line) ?? 0))),
  );
  const detachedMib = total(detached.map(({ sizeMib }) => sizeMib));
  const sums = quotaUseOfVms(vms);
  const imagesMib = total(objects.map((one) => (one.kind === 'image' ? one.content?.usedMib : 0)));
  const diskMib = sums.diskMib + detachedMib + imagesMib;
  return { ...sums, diskMib, snapshotMib: askedMib + unplannedMib, detachedMib, askedMib };
}

function isCounted(object: ClusterObject | null | undefined): object is QuotaObject {
  return object?.kind === 'vm' || object?.kind === 'volume' || object?.kind === 'snapshot' || object?.kind === 'image';
}

function projectOfObject(object: QuotaObject): string {
  return projectOf(object.kind === 'snapshot' ? object.vm : object.kind === 'volume' ? object.formerVm : object.name);
}

function objectsOf(state: ClusterState, project: string): QuotaObject[] {
  const all = [
    ...state.vms(),
    ...state.table('volume').all(),
    ...state.table('snapshot').all(),
    ...state.table('image').all(),
  ];
  return all.filter((object) => projectOfObject(object) === project);
}

function* vmsOf(state: ClusterState, project: string): Generator<Vm> {
  for (const vm of state.vms()) if (projectOf(vm.name) === project) yield vm;
}

/** Whether a VM has a host and will keep it. Guarantees are compared with the usage of such VMs. */
function isStaying(vm: Vm): boolean {
  return vm.assignment !== null && !vm.deleting && vm.moving?.cause !== 'preempted';
}

/**
 * Checks the usage totals and quotas of one project. With `changes`, it also checks the entry that led to this state.
 */
function checkProject(state: ClusterState, name: string, found: string[], changes?: readonly ObjectChange[]): void {
  const project = findProject(state, name);
  const objects = objectsOf(state, name);
  const vms = objects.filter((one) => one.kind === 'vm');
  const used = usageOf(objects);
  if (project === undefined) {
    if (vms.length > 0) found.push(`${vms[0]?.name} is in project ${name}, which does not exist`);
    const isDeleted = changes?.some((change) => change.kind === 'project' && change.name === name) === true;
    if (isDeleted && used.detachedMib > 0) found.push(`project ${name} has left volumes behind`);
    return;
  }
  const stayingUse = quotaUseOfVms(vms.filter(isStaying));
  const indexed = state.indexes.projectUse(name);
  if (used.detachedMib !== indexed.detachedMib) found.push(`project ${name}: its detached volumes are counted wrongly`);
  for (const resource of QUOTA_RESOURCES) {
    const { guaranteed = 0, maximum = Number.POSITIVE_INFINITY } = project.quotas[resource] ?? {};
    // Disk and snapshots may be over their maximum unless this entry has made that worse.
    const isExcessForbidden = (): boolean =>
      !MAY_EXCEED.includes(resource) || (changes !== undefined && worsensExcess(state, name, resource, changes));
    if (used[resource] > maximum && isExcessForbidden())
      found.push(`project ${name} uses ${used[resource]} ${resource}, more than ${maximum}`);
    if (guaranteed > maximum) found.push(`project ${name} is guaranteed more ${resource} than its maximum`);
    if (used[resource] !== indexed.used[resource] || stayingUse[resource] !== indexed.standing[resource]) {
      found.push(`project ${name}: its ${resource} is counted wrongly`);
    }
  }
}

/**
 * Returns the total size of the lost volumes that an entry begins to restore. They occupy no storage, so a project may
 * get them back beyond its quota.
 */
function restoredLostMib(state: ClusterState, changes: readonly ObjectChange[]): number {
  const volumes = changes.flatMap(({ object, before }) =>
    !before && object?.kind === 'backup' ? (state.vm(object.replaces?.name)?.volumes ?? []) : [],
  );
  return total(
    volumes.map(({ missing, place, sizeMib }) => (missing || (place && !state.host(place.hostId)) ? sizeMib : 0)),
  );
}

/** Whether an entry has taken a project further beyond a maximum, although it could have been refused. */
function worsensExcess(
  state: ClusterState,
  name: string,
  resource: QuotaResource,
  changes: readonly ObjectChange[],
): boolean {
  const maximum = findProject(state, name)?.quotas[resource]?.maximum ?? 0;
  const projectChange = changes.find((change) => change.kind === 'project' && change.name === name);
  const formerMaximum =
    projectChange?.before?.kind === 'project' ? projectChange.before.quotas[resource]?.maximum : undefined;
  // The entry has lowered the maximum below the usage.
  if (projectChange !== undefined && maximum < (formerMaximum ?? Number.POSITIVE_INFINITY)) return true;
  // The size that a host reports for an image is a fact, and cannot be refused.
  if (changes.some(({ object }) => object?.kind === 'event' && object.reason === 'SizeFound')) return false;
  const inProject = (list: readonly (ClusterObject | null | undefined)[]): QuotaObject[] =>
    list.filter(isCounted).filter((object) => projectOfObject(object) === name);
  const oldVersions = inProject(changes.map(({ before }) => before));
  const newVersions = inProject(changes.map(({ object }) => object));
  const now = objectsOf(state, name);
  const before = usageOf([...now.filter((one) => !newVersions.includes(one)), ...oldVersions]);
  const after = usageOf(now);
  if (after[resource] <= before[resource]) return false;
  if (resource === 'snapshotMib') return after.askedMib > before.askedMib;
  if (after.diskMib - before.diskMib <= restoredLostMib(state, changes)) return false;
  const isFailover = changes.some(
    ({ object, before }) => !before && object?.kind === 'volume' && object.replaced?.by === 'failover',
  );
  // A failover may exceed the maximum, unless the VM's host was still reachable and the project was already over it.
  const isVoluntary = oldVersions.some(
    (one) => one.kind === 'vm' && state.host(one.assignment?.hostId)?.reachable === true,
  );
  return !isFailover || (isVoluntary && before.diskMib > maximum);
}

/** Checks the list of projects, and the usage of every project that exists or has objects. */
export function checkProjects(state: ClusterState, found: string[]): void {
  const names = new Set<string>();
  let previousName = '';
  let count = 0;
  for (const { name } of state.table('project').all()) {
    if (name <= previousName) found.push(`project ${name} is listed after ${previousName}`);
    previousName = name;
    count += 1;
    names.add(name);
  }
  if (count > PROJECTS_MAX) found.push(`there are ${count} projects`);
  for (const kind of ['vm', 'volume', 'snapshot', 'image'] as const)
    for (const one of state.table(kind).all()) names.add(projectOfObject(one));
  for (const name of names) checkProject(state, name, found);
}

/** Checks the projects that one entry touched. `state` is the state after the entry. */
export function checkProjectStep(state: ClusterState, changes: readonly ObjectChange[], found: string[]): void {
  const touched = new Set<string>();
  /** The VMs that this entry preempted, by the name of the VM that needs their capacity. */
  const displaced = new Map<string, Vm[]>();
  for (const { kind, name, object, before, index } of changes) {
    if (kind === 'project') touched.add(name);
    for (const one of [before, object]) if (isCounted(one)) touched.add(projectOfObject(one));
    if (kind !== 'vm') continue;
    touched.add(projectOf(name));
    if (object?.kind !== 'vm' || object.moving?.cause !== 'preempted' || object.deleting) continue;
    if (object.status.reason !== 'Preempted' || object.modifiedIndex !== index) continue;
    const others = displaced.get(object.moving.for) ?? [];
    others.push(object);
    displaced.set(object.moving.for, others);
  }
  for (const name of touched) checkProject(state, name, found, changes);
  for (const [preemptor, victims] of displaced) {
    // A report also changes a VM that was preempted earlier. An entry that really preempts VMs always changes the
    // preempting VM too.
    if (!changes.some(({ kind, name }) => kind === 'vm' && name === preemptor)) continue;
    checkGuarantees(state, preemptor, victims, found);
  }
}

/**
 * Checks that every project, except that of the preempting VM, still has its guarantees after losing `victims`. A
 * guarantee is the part of a quota that preemption must leave a project.
 */
function checkGuarantees(state: ClusterState, preemptor: string, victims: readonly Vm[], found: string[]): void {
  for (const project of new Set(victims.map(({ name }) => projectOf(name)))) {
    if (project === projectOf(preemptor)) continue;
    const lost = quotaUseOfVms(victims.filter(({ name }) => projectOf(name) === project));
    const kept = quotaUseOfVms([...vmsOf(state, project)].filter(isStaying));
    for (const resource of QUOTA_RESOURCES) {
      const guaranteed = findProject(state, project)?.quotas[resource]?.guaranteed ?? 0;
      if (lost[resource] === 0 || kept[resource] >= guaranteed) continue;
      found.push(`${preemptor} preempts VMs of ${project}, which keeps ${kept[resource]} ${resource} of ${guaranteed}`);
    }
  }
}
