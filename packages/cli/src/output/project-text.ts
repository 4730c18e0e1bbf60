/** Projects as text for people. */
import type { ProjectView } from '@n3x/core/api/project-routes';
import type { QuotaResource } from '@n3x/core/model/project/project';
import { formatAge, formatPast } from '../sdk/texts/age.ts';
import { formatMemory } from '../sdk/texts/memory.ts';
import type { Paint } from '../terminal/terminal.ts';
import { annotationFields } from './annotation-fields.ts';
import { type Column, renderFields, renderTable } from './table.ts';

const RESOURCE_NAMES: Readonly<Record<QuotaResource, string>> = {
  vcpu: 'vcpu',
  memoryMib: 'memory',
  diskMib: 'disk',
  vms: 'vms',
  snapshotMib: 'snapshots',
};

/** Formats an amount of a resource. */
function amount(resource: QuotaResource, value: number): string {
  if (resource === 'vcpu' || resource === 'vms') return String(value);
  return value === 0 ? '0' : formatMemory(value);
}

/** Formats use and quota: `6/8`, or `6` without a maximum. A full quota is highlighted. */
function usedCell(project: ProjectView, resource: QuotaResource, paint: Paint): string {
  const used = amount(resource, project.used[resource]);
  const maximum = project.quotas[resource]?.maximum;
  if (maximum === undefined) return used;
  const text = `${used}/${amount(resource, maximum)}`;
  return project.used[resource] >= maximum && maximum > 0 ? paint('busy', text) : text;
}

/** Lists each guarantee, and how much of it the VMs that have a host use: `vcpu 3 of 4`. */
function guaranteesText(project: ProjectView): string {
  return (['vcpu', 'memoryMib', 'diskMib', 'vms'] as const)
    .flatMap((resource) => {
      const guaranteed = project.quotas[resource]?.guaranteed;
      if (guaranteed === undefined) return [];
      const placed = amount(resource, project.standing[resource]);
      return [`${RESOURCE_NAMES[resource]} ${placed} of ${amount(resource, guaranteed)}`];
    })
    .join(', ');
}

function columns(paint: Paint, nowMs: number): Column<ProjectView>[] {
  return [
    { head: 'NAME', cell: (project) => project.name },
    { head: 'VMS', cell: (project) => usedCell(project, 'vms', paint) },
    { head: 'VCPU', cell: (project) => usedCell(project, 'vcpu', paint) },
    { head: 'MEMORY', cell: (project) => usedCell(project, 'memoryMib', paint) },
    { head: 'DISK', cell: (project) => usedCell(project, 'diskMib', paint) },
    { head: 'SNAPSHOTS', cell: (project) => usedCell(project, 'snapshotMib', paint) },
    { head: 'STRATEGY', cell: (project) => project.strategy ?? '-' },
    { head: 'AGE', cell: (project) => formatAge(project.createdAtMs, nowMs) },
    { head: 'GUARANTEED', wide: true, cell: (project) => guaranteesText(project) || '-' },
  ];
}

/** The list of projects as a table, with the use of quotas. */
export function projectTable(projects: readonly ProjectView[], paint: Paint, nowMs: number, wide: boolean): string {
  return renderTable(columns(paint, nowMs), projects, wide);
}

/** Formats the use of a resource with its maximum and guarantee. A guarantee counts only the VMs that have a host. */
function quotaField(project: ProjectView, resource: QuotaResource): string {
  const { guaranteed, maximum } = project.quotas[resource] ?? {};
  const maximumText = maximum === undefined ? '' : ` of ${amount(resource, maximum)} at most`;
  const placed = amount(resource, project.standing[resource]);
  const guaranteeText =
    guaranteed === undefined ? '' : ` (${amount(resource, guaranteed)} guaranteed, ${placed} placed on hosts)`;
  return `${amount(resource, project.used[resource])}${maximumText}${guaranteeText}`;
}

/** Everything about one project. */
export function projectDetails(project: ProjectView, nowMs: number): string {
  return renderFields([
    ['Name', project.name],
    ['VMs', quotaField(project, 'vms')],
    ['Vcpu', quotaField(project, 'vcpu')],
    ['Memory', quotaField(project, 'memoryMib')],
    ['Disk', quotaField(project, 'diskMib')],
    ['  detached', project.detachedMib ? amount('diskMib', project.detachedMib) : undefined],
    ['Snapshots', quotaField(project, 'snapshotMib')],
    ['Strategy', project.strategy ?? "the cluster's"],
    ['Sources', project.approved?.sources.join(', ')],
    ['Networks', project.approved?.networks.join(', ')],
    ['Image URLs', project.approved?.images?.join(', ')],
    ...annotationFields(project.annotations),
    ['Modified', project.modifiedIndex === 0 ? 'never' : `index ${project.modifiedIndex}`],
    ['Collection', project.collection?.name],
    ['Created', formatPast(project.createdAtMs, nowMs)],
  ]);
}

/** One line after a change: the change and the use of quotas. */
export function projectLine(project: ProjectView, done: string): string {
  const parts = (['vms', 'vcpu', 'memoryMib', 'diskMib', 'snapshotMib'] as const).flatMap((resource) =>
    project.quotas[resource] === undefined ? [] : [`${RESOURCE_NAMES[resource]} ${quotaField(project, resource)}`],
  );
  return `project ${project.name}: ${done}${parts.length === 0 ? ' (no quotas)' : ` (${parts.join(', ')})`}\n`;
}

/** What the members of a project may use. */
export function approvalsText({ approved }: ProjectView): string {
  return renderFields([
    ['Sources', approved?.sources.join(', ') || 'none'],
    ['Networks', approved?.networks.join(', ') || 'none'],
    ['Image URLs', approved?.images?.join(', ')],
  ]);
}
