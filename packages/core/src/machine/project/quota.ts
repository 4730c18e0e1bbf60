/**
 * Checks requests against the quotas of projects. A quota's `maximum` limits what a project may use, and its
 * `guaranteed` amount protects the project's VMs from preemption.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import {
  type Amounts,
  NO_AMOUNTS,
  type Project,
  QUOTA_RESOURCES,
  type QuotaResource,
  type Quotas,
  quotaUse,
  scheduleUse,
  specUse,
  volumeUse,
} from '../../model/project/project.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import { type Vm, type VmSpec, vmVolumes } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { lineOf, type StoredVolume, type VmVolume } from '../../model/volume/volume.ts';
import { imagesIn } from '../image/uses.ts';
import { keepsHost, NO_USE, plus } from '../state/project-use.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';
import { findProject } from './find.ts';

/** A quota that a request would exceed. */
export interface Excess {
  readonly resource: QuotaResource;
  readonly maximum: number;
  /** Usage without the request. */
  readonly used: number;
  readonly asked: number;
}

/** The name of each resource in settings and messages. */
export const QUOTA_WORDS: Readonly<Record<QuotaResource, string>> = {
  vcpu: 'vcpu',
  memoryMib: 'memory',
  diskMib: 'disk',
  vms: 'vms',
  snapshotMib: 'snapshots',
};

/** An amount for people: `4 vcpu`, `8G of memory`, `3 VMs`. */
export function amountText(resource: QuotaResource, amount: number): string {
  switch (resource) {
    case 'vcpu':
      return `${amount} vcpu`;
    case 'memoryMib':
    case 'diskMib':
    case 'snapshotMib':
      return `${amount === 0 ? 'no' : `${formatSizeMib(amount)} of`} ${QUOTA_WORDS[resource]}`;
    case 'vms':
      return `${amount} VM${amount === 1 ? '' : 's'}`;
  }
}

/** An amount as written in a setting: `4`, `8G`. */
function settingText(resource: QuotaResource, amount: number): string {
  return resource === 'vcpu' || resource === 'vms' ? String(amount) : formatSizeMib(amount);
}

/** The quotas that are exceeded when `asked` is added to `used`. Resources that are not asked for never count. */
export function excesses(quotas: Quotas, used: Amounts, asked: Amounts): Excess[] {
  const exceeded: Excess[] = [];
  for (const resource of QUOTA_RESOURCES) {
    const maximum = quotas[resource]?.maximum;
    if (maximum === undefined || asked[resource] <= 0 || used[resource] + asked[resource] <= maximum) continue;
    exceeded.push({ resource, maximum, used: used[resource], asked: asked[resource] });
  }
  return exceeded;
}

/** Describes exceeded quotas, as in `project shop may have 8 vcpu at most, has 6, and 4 more are asked for`. */
function excessText(project: string, exceeded: readonly Excess[]): string {
  const parts = exceeded.map(
    ({ resource, maximum, used, asked }) =>
      `${amountText(resource, maximum)} at most, has ${settingText(resource, used)}, and ${settingText(resource, asked)} more ${asked === 1 ? 'is' : 'are'} asked for`,
  );
  return `project ${project} may have ${parts.join('; and ')}`;
}

/** Returns the n3xctl command that raises the exceeded quotas far enough. */
function raiseCommand(project: string, exceeded: readonly Excess[]): string {
  const settings = exceeded.map(
    ({ resource, used, asked }) => `${QUOTA_WORDS[resource]}=${settingText(resource, used + asked)}`,
  );
  return `n3xctl project set ${project} ${settings.join(' ')}`;
}

/** What a project's members can delete to free a resource, such as `VMs or volumes`. */
export function deletableText(state: ClusterState, project: string, resource: QuotaResource): string {
  const { detachedMib } = state.indexes.projectUse(project);
  if (resource === 'snapshotMib') return 'snapshots or schedules';
  if (resource !== 'diskMib') return 'VMs';
  const vmsAndImages = imagesIn(state, project).some(({ content }) => content) ? 'VMs, images' : 'VMs';
  return detachedMib === 0
    ? `${vmsAndImages} or volumes`
    : `${vmsAndImages} or detached volumes (${formatSizeMib(detachedMib)})`;
}

/**
 * The refusal of a request about `name`. Its message begins with `messageStart`, such as `VM web cannot be created`.
 */
function excessRefusal(
  state: ClusterState,
  project: string,
  name: string,
  messageStart: string,
  exceeded: readonly Excess[],
): Verdict {
  const things = [...new Set(exceeded.map(({ resource }) => deletableText(state, project, resource)))].join(' and ');
  const wayOut = `Delete ${things} of ${project}, or ask an admin to raise it`;
  const message = `${messageStart}: ${excessText(project, exceeded)}. ${wayOut}: ${raiseCommand(project, exceeded)}`;
  return no(ERROR_CODES.refused, message, { name, project, quota: exceeded.map((excess) => ({ ...excess })) });
}

/**
 * Refuses to create or change a VM if the result, `after`, exceeds its project's quotas. `before` is the current VM,
 * absent for a new one. `action` completes the message, as in `be created`. `attachedVolumes` are the detached volumes
 * that it gets.
 */
export function quotaRefusal(
  state: ClusterState,
  before: Vm | undefined,
  after: Vm,
  action: string,
  attachedVolumes: readonly StoredVolume[] = [],
): Verdict | undefined {
  const exceeded = growthExcesses(state, before, after, attachedVolumes);
  const { name } = after;
  return exceeded.length === 0
    ? undefined
    : excessRefusal(state, projectOf(name), name, `VM ${name} cannot ${action}`, exceeded);
}

/** Volumes and snapshots that a request adds to a project, or changes there. */
export interface DataGrowth {
  readonly before?: readonly (VmVolume | StoredVolume)[];
  readonly after?: readonly (VmVolume | StoredVolume)[];
  /** Usage that the request adds apart from those volumes. */
  readonly adds?: Partial<Amounts>;
}

/**
 * Refuses volumes or snapshots that exceed the quotas of a project. `owner` names their VM, which may be deleted.
 * `messageStart` begins the message.
 */
export function dataQuotaRefusal(
  state: ClusterState,
  owner: string,
  messageStart: string,
  { before = [], after = [], adds }: DataGrowth,
): Verdict | undefined {
  const project = projectOf(owner);
  const quotas = findProject(state, project)?.quotas;
  if (quotas === undefined) return undefined;
  // With -1, `plus` subtracts.
  const growth = plus(volumesUse(state, project, after), volumesUse(state, project, before), -1);
  const exceeded = excesses(
    quotas,
    state.indexes.projectUse(project).used,
    plus(growth, { ...NO_AMOUNTS, ...adds }, 1),
  );
  return exceeded.length === 0 ? undefined : excessRefusal(state, project, owner, messageStart, exceeded);
}

/**
 * Returns the quota usage of volumes: their sizes, and the space set aside for the snapshots that their schedules have
 * yet to take.
 */
function volumesUse(state: ClusterState, project: string, volumes: readonly (VmVolume | StoredVolume)[]): Amounts {
  let diskMib = 0;
  let snapshotMib = 0;
  for (const volume of volumes) {
    diskMib += volumeUse(volume);
    const planned = scheduleUse(volume);
    if (planned > 0) snapshotMib += Math.max(0, planned - state.indexes.scheduledMib(project, lineOf(volume)));
  }
  return { ...NO_AMOUNTS, diskMib, snapshotMib };
}

/** The message for a project that exceeds its disk quota; undefined if it does not. */
export function overDiskQuotaText(state: ClusterState, project: string): string | undefined {
  const maximum = findProject(state, project)?.quotas.diskMib?.maximum;
  const { diskMib } = state.indexes.projectUse(project).used;
  if (maximum === undefined || diskMib <= maximum) return undefined;
  const raise = raiseCommand(project, [{ resource: 'diskMib', maximum, used: diskMib, asked: 0 }]);
  return `project ${project} may have ${amountText('diskMib', maximum)} at most, and has ${formatSizeMib(diskMib)}. Delete ${deletableText(state, project, 'diskMib')} of ${project}, or ask an admin to raise it: ${raise}`;
}

/**
 * For a set that grows: how many of `count` new VMs with the same spec fit the quotas, and why the next one does not.
 * Undefined when all fit.
 */
export function vmSetQuotaExcess(
  state: ClusterState,
  name: string,
  spec: VmSpec,
  count: number,
): { readonly allowed: number; readonly message: string } | undefined {
  const project = projectOf(name);
  const quotas = findProject(state, project)?.quotas;
  if (quotas === undefined) return undefined;
  const asked = specUse(spec);
  let { used } = state.indexes.projectUse(project);
  for (let allowed = 0; allowed < count; allowed++) {
    const exceeded = excesses(quotas, used, asked);
    if (exceeded.length > 0) {
      const wayOut = `Ask an admin to raise it: ${raiseCommand(project, exceeded)}`;
      return { allowed, message: `waits for quota in its project: ${excessText(project, exceeded)}. ${wayOut}` };
    }
    used = plus(used, asked, 1);
  }
  return undefined;
}

/**
 * The quotas that are exceeded when a VM grows from `before` to `after`. `attachedVolumes` are the detached volumes
 * that it gets.
 */
export function growthExcesses(
  state: ClusterState,
  before: Vm | undefined,
  after: Vm,
  attachedVolumes: readonly StoredVolume[] = [],
): Excess[] {
  const project = projectOf(after.name);
  const quotas = findProject(state, project)?.quotas;
  if (quotas === undefined || Object.keys(quotas).length === 0) return [];
  const useOf = (vm: Vm): Amounts => ({
    ...quotaUse(vm),
    snapshotMib: volumesUse(state, project, vmVolumes(vm)).snapshotMib,
  });
  // A detached volume of the same project is part of its usage already, so attaching it adds nothing.
  const alreadyCounted = attachedVolumes.filter(({ formerVm }) => projectOf(formerVm) === project);
  const usedBefore = plus(
    before === undefined ? NO_AMOUNTS : useOf(before),
    volumesUse(state, project, alreadyCounted),
    1,
  );
  return excesses(quotas, state.indexes.projectUse(project).used, plus(useOf(after), usedBefore, -1));
}

/** The message for a VM that may not start because its build exceeds a quota. */
export function builtOverQuotaText(vmName: string, exceeded: readonly Excess[]): string {
  const project = projectOf(vmName);
  return `turned out larger than was asked for: ${excessText(project, exceeded)}; start it again after an admin has run: ${raiseCommand(project, exceeded)}`;
}

/**
 * The guarantee that protects `victims` from being preempted for `vm`, as text; undefined when there is none. VMs in
 * the same project as `vm` are never protected. Others are, if their project would fall below its guarantee.
 * `preempted` are VMs that are already being preempted.
 */
export function protectingGuarantee(
  state: ClusterState,
  vm: Vm,
  victims: readonly Vm[],
  preempted: readonly Vm[] = [],
): string | undefined {
  let lostByProject: Map<string, Amounts> | undefined;
  const ownProject = projectOf(vm.name);
  for (const victim of victims) {
    const project = projectOf(victim.name);
    if (project === ownProject || !keepsHost(victim) || !hasGuarantee(findProject(state, project))) continue;
    lostByProject ??= new Map();
    lostByProject.set(project, plus(lostByProject.get(project) ?? NO_USE.used, quotaUse(victim), 1));
  }
  for (const [project, amounts] of lostByProject ?? []) {
    // `standing` is the usage of the project's VMs that have a host and will keep it.
    let { standing } = state.indexes.projectUse(project);
    for (const other of preempted)
      if (projectOf(other.name) === project) standing = plus(standing, quotaUse(other), -1);
    for (const resource of QUOTA_RESOURCES) {
      const guaranteed = findProject(state, project)?.quotas[resource]?.guaranteed ?? 0;
      const kept = standing[resource] - amounts[resource];
      if (amounts[resource] === 0 || kept >= guaranteed) continue;
      return `project ${project} is guaranteed ${amountText(resource, guaranteed)} and would keep ${settingText(resource, kept)}`;
    }
  }
  return undefined;
}

/** Whether a project has any guarantee. */
export function hasGuarantee(project: Project | undefined): boolean {
  return QUOTA_RESOURCES.some((resource) => (project?.quotas[resource]?.guaranteed ?? 0) > 0);
}
