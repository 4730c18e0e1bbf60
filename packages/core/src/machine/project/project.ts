/**
 * Applies the commands that create, change and delete projects, and checks their quotas. Each quota has an optional
 * `maximum`, and an optional `guaranteed` amount that preemption must leave the project.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { hostCapacity } from '../../model/host/host.ts';
import {
  APPROVED_MAX,
  PROJECTS_MAX,
  type Project,
  QUOTA_RESOURCES,
  type Quota,
  type QuotaChanges,
  type QuotaResource,
  type Quotas,
} from '../../model/project/project.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import { DEFAULT_PROJECT, projectOf } from '../../model/vm/vm-name.ts';
import { imagesIn } from '../image/uses.ts';
import { secretsIn } from '../secret/uses.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { accessChanged, dropGrantsIn } from '../user/grants.ts';
import { done, limitReached, no, notFound, staleRequestRefusal, unchanged, type Verdict } from '../verdict.ts';
import { approvedAfter, approvedText } from './approved.ts';
import type { ProjectCommand } from './commands.ts';
import { findProject } from './find.ts';
import { clearLeftovers } from './leftovers.ts';
import { amountText, deletableText, QUOTA_WORDS } from './quota.ts';

function aboutProject(name: string): { kind: 'project'; name: string } {
  return { kind: 'project', name };
}

/** The quotas without empty entries. */
function withoutEmptyQuotas(quotas: Quotas): Quotas {
  const kept: { [resource in QuotaResource]?: Quota } = {};
  for (const resource of QUOTA_RESOURCES) {
    const quota = quotas[resource];
    if (quota?.guaranteed !== undefined || quota?.maximum !== undefined) kept[resource] = quota;
  }
  return kept;
}

/** Applies changes to quotas. An undefined value keeps the old one, and null removes it. */
function mergeQuotas(before: Quotas, changes: QuotaChanges): Quotas {
  const after: { [resource in QuotaResource]?: Quota } = {};
  for (const resource of QUOTA_RESOURCES) {
    const change = changes[resource];
    const guaranteed = change?.guaranteed === undefined ? before[resource]?.guaranteed : change.guaranteed;
    const maximum = change?.maximum === undefined ? before[resource]?.maximum : change.maximum;
    after[resource] = {
      ...(guaranteed === undefined || guaranteed === null ? {} : { guaranteed }),
      ...(maximum === undefined || maximum === null ? {} : { maximum }),
    };
  }
  return withoutEmptyQuotas(after);
}

/** Total amount of a resource that all hosts offer to VMs; undefined for resources that hosts do not report. */
function capacityOf(state: ClusterState, resource: QuotaResource): number | undefined {
  if (resource !== 'vcpu' && resource !== 'memoryMib') return undefined;
  let sum = 0;
  // A host whose membership is `lost` was left out when the cluster was recovered or restored.
  for (const host of state.hosts()) if (host.membership !== 'lost') sum += hostCapacity(host)[resource];
  return sum;
}

/**
 * Why a project cannot have these quotas; undefined when it can. The cost grows with the number of hosts and projects.
 */
function quotaChangeRefusal(state: ClusterState, name: string, before: Quotas, after: Quotas): Verdict | undefined {
  if (after.snapshotMib?.guaranteed !== undefined) {
    const message = `project ${name} cannot be guaranteed snapshots: give them only a maximum`;
    return no(ERROR_CODES.invalid, message, { name, resource: 'snapshotMib' });
  }
  const { used } = state.indexes.projectUse(name);
  for (const resource of QUOTA_RESOURCES) {
    const { guaranteed = 0, maximum } = after[resource] ?? {};
    if (maximum !== undefined && guaranteed > maximum) {
      const message = `project ${name} cannot be guaranteed ${amountText(resource, guaranteed)} with a maximum of ${amountText(resource, maximum)}: raise the maximum, or guarantee less`;
      return no(ERROR_CODES.invalid, message, { name, resource });
    }
    // A failover or an upgrade can leave a project beyond a maximum. Its settings must stay changeable then, so only a
    // lowered maximum is refused.
    const isLowered = (maximum ?? 0) < (before[resource]?.maximum ?? Number.POSITIVE_INFINITY);
    if (maximum !== undefined && used[resource] > maximum && isLowered) {
      const message = `project ${name} has ${amountText(resource, used[resource])}, and cannot be given a maximum of ${amountText(resource, maximum)}: delete ${deletableText(state, name, resource)} of it first`;
      return no(ERROR_CODES.refused, message, { name, resource, used: used[resource], maximum });
    }
    if (guaranteed <= (before[resource]?.guaranteed ?? 0)) continue;
    const capacity = capacityOf(state, resource);
    if (capacity === undefined) continue;
    let others = 0;
    for (const other of state.table('project').all()) {
      if (other.name !== name) others += other.quotas[resource]?.guaranteed ?? 0;
    }
    if (others + guaranteed <= capacity) continue;
    const message = `project ${name} cannot be guaranteed ${amountText(resource, guaranteed)}: the hosts have ${amountText(resource, capacity)} for VMs, and ${others === 0 ? 'no more' : `${amountText(resource, others)} of it are guaranteed to other projects`}. Guarantee less, or add hosts`;
    return no(ERROR_CODES.refused, message, { name, resource, capacity, guaranteed, others });
  }
  return undefined;
}

/** Quotas as text; empty when there are none. */
function quotasText(quotas: Quotas): string {
  const parts: string[] = [];
  for (const resource of QUOTA_RESOURCES) {
    const quota = quotas[resource];
    if (quota === undefined) continue;
    const { guaranteed, maximum } = quota;
    const guaranteedText = guaranteed === undefined ? [] : [`${amountText(resource, guaranteed)} guaranteed`];
    const maximumText = maximum === undefined ? [] : [`${amountText(resource, maximum)} at most`];
    parts.push([...guaranteedText, ...maximumText].join(', '));
  }
  return parts.join('; ');
}

function settingsText({ quotas, strategy, approved }: Project): string {
  const parts = [
    quotasText(quotas) || 'no quotas',
    ...(strategy === undefined ? [] : [`placement strategy ${strategy}`]),
  ];
  if (approved !== undefined) parts.push(approvedText(approved));
  return parts.join('; ');
}

export function applyProjectCreate(tx: Transaction, command: ProjectCommand<'projectCreate'>): Verdict {
  const { name, strategy } = command;
  const quotas = withoutEmptyQuotas(command.quotas);
  const settings = { quotas, ...(strategy === undefined ? {} : { strategy }) };
  const existing = findProject(tx.state, name);
  if (existing !== undefined) {
    const existingSettings = {
      quotas: existing.quotas,
      ...(existing.strategy === undefined ? {} : { strategy: existing.strategy }),
    };
    if (same(existingSettings, settings)) return unchanged();
    const message = `project ${name} exists with other settings (${settingsText(existing)}): change them with \`n3xctl project set ${name}\``;
    return no(ERROR_CODES.conflict, message, { name });
  }
  if ([...tx.state.table('project').all()].length >= PROJECTS_MAX)
    return limitReached('the cluster', PROJECTS_MAX, 'projects', { name });
  const refusal = quotaChangeRefusal(tx.state, name, {}, quotas);
  if (refusal !== undefined) return refusal;
  const project: Project = {
    kind: 'project',
    name,
    modifiedIndex: tx.index,
    createdAtMs: tx.atMs,
    createdIndex: tx.index,
    ...settings,
  };
  tx.put(project);
  tx.event(aboutProject(name), 'Created', settingsText(project));
  return done();
}

/** Finds the project that a command changes. Refuses if it does not exist, or does not match `ifModifiedIndex`. */
function findTarget(
  tx: Transaction,
  { name, ifModifiedIndex }: { name: string; ifModifiedIndex?: number | undefined },
): { project: Project } | { refusal: Verdict } {
  const project = findProject(tx.state, name);
  if (project === undefined) return { refusal: notFound('project', name) };
  const refusal = staleRequestRefusal('project', project, ifModifiedIndex);
  return refusal === undefined ? { project } : { refusal };
}

export function applyProjectSet(tx: Transaction, command: ProjectCommand<'projectSet'>): Verdict {
  const found = findTarget(tx, command);
  if ('refusal' in found) return found.refusal;
  const { project } = found;
  const quotas = mergeQuotas(project.quotas, command.quotas);
  const refusal = quotaChangeRefusal(tx.state, project.name, project.quotas, quotas);
  if (refusal !== undefined) return refusal;
  const { strategy: before, approved: approvedBefore, ...rest } = project;
  const approved = approvedAfter(approvedBefore, command);
  if (Math.max(approved?.sources.length ?? 0, approved?.networks.length ?? 0) > APPROVED_MAX) {
    const message = `a project approves at most ${APPROVED_MAX} sources and ${APPROVED_MAX} networks: remove one first`;
    return no(ERROR_CODES.refused, message, { name: project.name });
  }
  if ((approved?.images?.length ?? 0) > APPROVED_MAX) {
    const message = `a project approves at most ${APPROVED_MAX} images: remove one with --withdraw-image`;
    return no(ERROR_CODES.refused, message, { name: project.name });
  }
  const unknownNetwork = command.approve?.networks.find((name) => tx.state.table('network').get(name) === undefined);
  if (unknownNetwork !== undefined) return notFound('network', unknownNetwork, 'create it first');
  // An absent strategy keeps the old one, and null removes it.
  const strategy = command.strategy === undefined ? before : (command.strategy ?? undefined);
  const next: Project = {
    ...rest,
    quotas,
    ...(approved === undefined ? {} : { approved }),
    ...(strategy === undefined ? {} : { strategy }),
  };
  if (same(project, next)) return unchanged();
  tx.put(next);
  // Requests that were authorised under the old approvals must be checked again.
  if (command.withdraw !== undefined) accessChanged(tx);
  tx.event(aboutProject(project.name), 'Changed', `${settingsText(next)}; before: ${settingsText(project)}`);
  return done();
}

export function applyProjectDelete(tx: Transaction, command: ProjectCommand<'projectDelete'>): Verdict {
  const found = findTarget(tx, command);
  if ('refusal' in found) return found.refusal;
  const { name } = found.project;
  if (name === DEFAULT_PROJECT) {
    const removalArgs = QUOTA_RESOURCES.map((resource) => `${QUOTA_WORDS[resource]}-`).join(' ');
    const message = `project ${name} cannot be deleted: remove its quotas with \`n3xctl project set ${name} ${removalArgs}\``;
    return no(ERROR_CODES.refused, message, { name });
  }
  const { vms } = tx.state.indexes.projectUse(name).used;
  if (vms > 0) {
    const message = `project ${name} has ${amountText('vms', vms)}: delete ${vms === 1 ? 'it' : 'them'} first, \`n3xctl vm list --project ${name}\` shows ${vms === 1 ? 'it' : 'them'}`;
    return no(ERROR_CODES.refused, message, { name, vms });
  }
  for (const set of tx.state.table('vmset').all()) {
    if (projectOf(set.name) !== name) continue;
    const message = `project ${name} has the set ${set.name}: delete it first with \`n3xctl vm delete ${set.name}\``;
    return no(ERROR_CODES.refused, message, { name, set: set.name });
  }
  const { detachedMib } = tx.state.indexes.projectUse(name);
  if (detachedMib > 0) {
    const message = `project ${name} has ${formatSizeMib(detachedMib)} in detached volumes: delete them first, \`n3xctl volume list --project ${name}\` shows them`;
    return no(ERROR_CODES.refused, message, { name, detachedMib });
  }
  const image = imagesIn(tx.state, name)[0]?.name;
  if (image !== undefined) {
    const message = `project ${name} has the image ${image}: delete it first with \`n3xctl image delete ${image}\``;
    return no(ERROR_CODES.refused, message, { name, image });
  }
  const [secret] = secretsIn(tx.state, name);
  if (secret !== undefined) {
    const message = `project ${name} has the secret ${secret}: delete it first with \`n3xctl secret delete ${secret}\``;
    return no(ERROR_CODES.refused, message, { name, secret });
  }
  const schedule = [...tx.state.table('backupschedule').all()].find((one) => projectOf(one.name) === name);
  if (schedule !== undefined) {
    const message = `project ${name} has a backup schedule: run \`n3xctl backup schedule remove ${schedule.name}\` first`;
    return no(ERROR_CODES.refused, message, { name });
  }
  const leftoverRefusal = clearLeftovers(tx, name);
  if (leftoverRefusal !== undefined) return leftoverRefusal;
  tx.delete(found.project);
  dropGrantsIn(tx, name);
  if (found.project.approved !== undefined) accessChanged(tx);
  tx.event(aboutProject(name), 'Deleted', 'deleted');
  return done();
}
