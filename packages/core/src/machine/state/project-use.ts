/**
 * Resource usage by project, updated with every change, so that checking a quota costs the same for any number of VMs.
 */

import type { Image } from '../../model/image/image.ts';
import { preemptedBy } from '../../model/move/move.ts';
import {
  type Amounts,
  NO_AMOUNTS,
  quotaUse,
  scheduleUse,
  snapshotUse,
  volumeUse,
} from '../../model/project/project.ts';
import type { Snapshot } from '../../model/snapshot/snapshot.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { DEFAULT_PROJECT, projectOf } from '../../model/vm/vm-name.ts';
import { lineOf, type StoredVolume, type VmVolume } from '../../model/volume/volume.ts';

/** Resource usage of one project. */
export interface ProjectUse {
  /** Usage of all its VMs, volumes, snapshots and images. Maxima are compared with this. */
  readonly used: Amounts;
  /** Usage of its VMs that have a host and will keep it. Guarantees are compared with this. */
  readonly standing: Amounts;
  /** The part of `used.diskMib` that is in volumes without a VM. */
  readonly detachedMib: number;
}

/** Usage of an empty project. */
export const NO_USE: ProjectUse = { used: NO_AMOUNTS, standing: NO_AMOUNTS, detachedMib: 0 };

/** Whether a VM has a host and is not about to lose it. */
export function keepsHost(vm: Vm): boolean {
  return vm.assignment !== null && !vm.deleting && preemptedBy(vm) === undefined;
}

/** Returns `amounts` plus `use`, or minus it if `by` is -1. */
export function plus(amounts: Amounts, use: Amounts, by: 1 | -1): Amounts {
  return {
    vcpu: amounts.vcpu + by * use.vcpu,
    memoryMib: amounts.memoryMib + by * use.memoryMib,
    diskMib: amounts.diskMib + by * use.diskMib,
    vms: amounts.vms + by * use.vms,
    snapshotMib: amounts.snapshotMib + by * use.snapshotMib,
  };
}

/** Whether two versions of a VM count the same. */
function countsAlike(a: Vm, b: Vm): boolean {
  return (
    a.spec === b.spec &&
    a.volumes === b.volumes &&
    a.status.evaluated === b.status.evaluated &&
    a.overQuota === b.overQuota &&
    a.revision === b.revision &&
    keepsHost(a) === keepsHost(b)
  );
}

/** The scheduled snapshots of one volume, in MiB. The larger of the two amounts counts against the quota. */
interface Schedule {
  /** The maximum that the schedule's settings allow. */
  readonly planned: number;
  /** The existing snapshots. They remain after the schedule has changed or ended. */
  readonly taken: number;
}

const NO_SCHEDULE: Schedule = { planned: 0, taken: 0 };

/** Usage of all projects. */
export class ProjectUses {
  readonly #uses = new Map<string, ProjectUse>();
  /** By project and line. A line identifies a volume across restores and failovers. */
  readonly #schedules = new Map<string, Schedule>();

  /** Resource usage of a project. The result does not reflect later changes. */
  of(project: string): ProjectUse {
    return this.#uses.get(project) ?? NO_USE;
  }

  /**
   * MiB of the existing scheduled snapshots of a volume in a project. `line` identifies the volume across restores and
   * failovers.
   */
  scheduled(project: string, line: string): number {
    return this.#schedules.get(`${project}/${line}`)?.taken ?? 0;
  }

  /** Call this when a VM was replaced. `before` is absent for a new VM, `after` for a deleted one. */
  replace(before: Vm | undefined, after: Vm | undefined): void {
    if (before !== undefined && after !== undefined && countsAlike(before, after)) return;
    if (before !== undefined) this.#count(before, -1);
    if (after !== undefined) this.#count(after, 1);
  }

  #count(vm: Vm, by: 1 | -1): void {
    const project = projectOf(vm.name);
    const use = quotaUse(vm);
    const { used, standing, detachedMib } = this.of(project);
    const nextStanding = keepsHost(vm) ? plus(standing, use, by) : standing;
    this.#set(project, { used: plus(used, use, by), standing: nextStanding, detachedMib });
    for (const volume of vmVolumes(vm)) this.#countSchedule(project, volume, by);
  }

  /** Adds or removes a volume without a VM. It belongs to the project of its last VM. */
  countStored(volume: StoredVolume, by: 1 | -1): void {
    const project = projectOf(volume.formerVm);
    const mib = by * volumeUse(volume);
    const { used, standing, detachedMib } = this.of(project);
    this.#set(project, { used: { ...used, diskMib: used.diskMib + mib }, standing, detachedMib: detachedMib + mib });
    this.#countSchedule(project, volume, by);
  }

  /** Adds or removes an image. It counts once, however many hosts have it. */
  countImage(image: Image | undefined, by: 1 | -1): void {
    if (image?.content === undefined) return;
    const project = projectOf(image.name);
    const use = this.of(project);
    this.#set(project, { ...use, used: { ...use.used, diskMib: use.used.diskMib + by * image.content.usedMib } });
  }

  /** Adds or removes a snapshot. */
  countSnapshot(snapshot: Snapshot | undefined, by: 1 | -1): void {
    const mib = snapshot === undefined ? 0 : by * snapshotUse(snapshot);
    if (snapshot === undefined || mib === 0) return;
    const project = projectOf(snapshot.vm);
    if (snapshot.purpose === 'user') this.#addSnapshots(project, mib);
    else this.#addToSchedule(project, snapshot.parts[0]?.line ?? '', { planned: 0, taken: mib });
  }

  #countSchedule(project: string, volume: VmVolume | StoredVolume, by: 1 | -1): void {
    const mib = scheduleUse(volume);
    if (mib > 0) this.#addToSchedule(project, lineOf(volume), { planned: by * mib, taken: 0 });
  }

  #addToSchedule(project: string, line: string, delta: Schedule): void {
    const key = `${project}/${line}`;
    const before = this.#schedules.get(key) ?? NO_SCHEDULE;
    const planned = before.planned + delta.planned;
    const taken = before.taken + delta.taken;
    if (planned === 0 && taken === 0) this.#schedules.delete(key);
    else this.#schedules.set(key, { planned, taken });
    this.#addSnapshots(project, Math.max(planned, taken) - Math.max(before.planned, before.taken));
  }

  #addSnapshots(project: string, mib: number): void {
    const use = this.of(project);
    this.#set(project, { ...use, used: { ...use.used, snapshotMib: use.used.snapshotMib + mib } });
  }

  #set(project: string, use: ProjectUse): void {
    const { vms, diskMib, snapshotMib } = use.used;
    if (vms === 0 && diskMib === 0 && snapshotMib === 0) this.#uses.delete(project);
    else this.#uses.set(project, use);
  }
}

/** VMs of one project, by name. Outside `default` their names are adjacent, so no other VMs are visited. */
export function* vmsOfProject(state: { vms(from?: string): Iterable<Vm> }, project: string): Generator<Vm> {
  const from = project === DEFAULT_PROJECT ? '' : `${project}.`;
  for (const vm of state.vms(from)) {
    if (projectOf(vm.name) === project) yield vm;
    else if (project !== DEFAULT_PROJECT) return;
  }
}
