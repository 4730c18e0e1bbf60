/**
 * Resource usage by project, updated with every change, so that checking a quota costs the same for any number of VMs.
 */
import { displacedBy } from '../../model/move.ts';
import { type Amounts, NO_AMOUNTS, QUOTA_RESOURCES, quotaUse } from '../../model/project.ts';
import type { Vm } from '../../model/vm.ts';
import { DEFAULT_PROJECT, projectOf } from '../../model/vm-name.ts';

/** Resource usage of one project. */
export interface ProjectUse {
  /** Usage of all its VMs. Maxima are compared with this. */
  readonly used: Amounts;
  /** Usage of its VMs that have a host and will keep it. Guarantees are compared with this. */
  readonly standing: Amounts;
}

/** Usage of a project without VMs. */
export const NO_USE: ProjectUse = { used: NO_AMOUNTS, standing: NO_AMOUNTS };

/** Whether a VM has a host and is not about to lose it. */
export function stands(vm: Vm): boolean {
  return vm.assignment !== null && !vm.deleting && displacedBy(vm) === undefined;
}

/** `amounts` plus or minus the usage of a VM. */
export function plus(amounts: Amounts, use: Amounts, by: 1 | -1): Amounts {
  return {
    vcpu: amounts.vcpu + by * use.vcpu,
    memoryMib: amounts.memoryMib + by * use.memoryMib,
    diskMib: amounts.diskMib + by * use.diskMib,
    vms: amounts.vms + by * use.vms,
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
    stands(a) === stands(b)
  );
}

/** Usage of all projects. */
export class ProjectUses {
  readonly #uses = new Map<string, ProjectUse>();

  /** Resource usage of a project. The result is a snapshot, not live. */
  of(project: string): ProjectUse {
    return this.#uses.get(project) ?? NO_USE;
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
    const { used, standing } = this.of(project);
    const next = { used: plus(used, use, by), standing: stands(vm) ? plus(standing, use, by) : standing };
    if (next.used.vms === 0) this.#uses.delete(project);
    else this.#uses.set(project, next);
  }

  /** Usage of one project in a comparable form. */
  summary(project: string): string {
    const { used, standing } = this.of(project);
    return JSON.stringify([used, standing].map((amounts) => QUOTA_RESOURCES.map((resource) => amounts[resource])));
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
