/** Finds backups in the repositories, and shows a caller only its projects' backups. */
import { N3xError } from '@n3x/core/base/errors';
import {
  isLastGood,
  isOfCurrentProject,
  isOwn,
  madeBy,
  meantByName,
  newestFirst,
  underLastNames,
} from '@n3x/core/machine/backup/stored';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { BackupTarget } from '@n3x/core/model/backup/backup-target';
import type { Listing, StoredBackup } from '@n3x/core/model/backup/stored-backup';
import { DEFAULT_PROJECT, projectOf, qualifiedName } from '@n3x/core/model/vm/vm-name';
import { listFor } from '../../backups/catalog.ts';
import type { Restic } from '../../backups/restic.ts';
import type { SlowCall } from '../calls/call.ts';
import { unknownObject } from '../calls/unknown-object.ts';

/** Maximum number of requests that run restic on one target at the same time. Each run needs memory to derive its key. */
const RUNS_MAX = 4;
/**
 * The number of running restic requests of each target. The limit is per target, so that an unresponsive one does not
 * block the others.
 */
const activeRuns = new Map<string, number>();

/** The named target, or all targets. Throws when it finds no target. */
function targetsFor(state: ClusterState, name: string | undefined): [BackupTarget, ...BackupTarget[]] {
  const [first, ...others] = [...state.table('backuptarget').all()].filter((one) => (name ?? one.name) === one.name);
  if (first !== undefined) return [first, ...others];
  if (name !== undefined) throw unknownObject(state, 'backuptarget', name);
  throw new N3xError(
    'N3X_NOT_FOUND',
    'the cluster has no backup target: an admin adds one with `n3xctl backup target create`',
  );
}

/** The named target, or the only one. */
export function oneTarget(state: ClusterState, name: string | undefined): BackupTarget {
  const all = targetsFor(state, name);
  if (all.length === 1) return all[0];
  throw new N3xError('N3X_INVALID', `choose a backup target with --target: ${all.map((one) => one.name).join(', ')}`);
}

/**
 * Runs `work` with restic on a target's repository, within half of the request's time limit. Throws `N3X_OVERLOADED` if
 * the target is too busy, and `N3X_DRIVER` if the time runs out.
 */
export async function withRepository<T>(
  call: SlowCall,
  target: Restic['target'],
  work: (restic: Restic) => Promise<T>,
): Promise<T> {
  const running = activeRuns.get(target.name) ?? 0;
  if (running >= RUNS_MAX)
    throw new N3xError('N3X_OVERLOADED', `other requests wait for backup target ${target.name}: try again`);
  const limitMs = Math.ceil(call.timeoutMs / 2);
  const timeout = AbortSignal.timeout(limitMs);
  activeRuns.set(target.name, running + 1);
  try {
    return await work(call.backend.backups.restic(target, AbortSignal.any([call.signal, timeout])));
  } catch (cause) {
    if (cause instanceof N3xError || !(timeout.aborted || call.signal.aborted)) throw cause;
    const message = `backup target ${target.name} has not answered within ${Math.ceil(limitMs / 1000)} s: check its server, or give a longer --timeout`;
    throw new N3xError('N3X_DRIVER', message, { cause });
  } finally {
    const left = (activeRuns.get(target.name) ?? 1) - 1;
    if (left === 0) activeRuns.delete(target.name);
    else activeRuns.set(target.name, left);
  }
}

/**
 * Whether the caller may see a backup. Only admins see the backups of another cluster, or of a deleted project, because
 * a project that has the same name here and now has other members.
 */
function maySee(call: SlowCall, backup: StoredBackup): boolean {
  const state = call.stateNow();
  return isOwn(state, backup) && isOfCurrentProject(state, backup)
    ? call.caller.seesIn('backup', projectOf(backup.vm))
    : call.caller.allows({ action: 'backuptarget.add', project: undefined });
}

/**
 * Lists the backups that the caller may see, newest first. For each target that was not read completely, `problems` has
 * a message and `unread` has its name. Rejects when no target answers.
 */
export async function visibleBackups(
  call: SlowCall,
  target: string | undefined,
): Promise<{ found: StoredBackup[]; problems: string[]; unread: string[] }> {
  const targets = targetsFor(call.stateNow(), target);
  const answers = await Promise.allSettled(
    targets.map((one) => withRepository(call, one, (restic) => listFor(call.stateNow(), restic))),
  );
  const allFailed = answers.every(({ status }) => status === 'rejected');
  const listings = answers.map((answer): Listing => {
    if (answer.status === 'fulfilled') return answer.value;
    if (allFailed || !(answer.reason instanceof N3xError)) throw answer.reason;
    return { stored: [], gap: answer.reason.message };
  });
  // Leave out the partial uploads of unfinished backups.
  const found = listings.flatMap(({ stored }) => stored.filter(({ isWhole }) => isWhole));
  const problems = listings.flatMap(({ gap }) => gap ?? []);
  const unread = targets.filter((_, at) => listings[at]?.gap !== undefined).map(({ name }) => name);
  call.caller.recheck();
  const state = call.stateNow();
  return {
    found: underLastNames(state, newestFirst(state, found)).filter((one) => maySee(call, one)),
    problems,
    unread,
  };
}

/** How a request names a backup. `backup` is the start of an id (at least 8 hex digits), or the name of a VM. */
export interface BackupSelector {
  readonly backup: string;
  readonly project?: string | undefined;
  readonly target?: string | undefined;
}

/** A backup, and the schedules of this cluster that have made backups under the name of its VM. */
export interface FoundBackup extends StoredBackup {
  readonly schedules: string[];
  /** The newest backup of the same VM, unless it is this one. */
  readonly newer: StoredBackup | undefined;
}

/** The backup with this id, or the newest one of this VM. The caller needs `action` in the backup's project. */
export async function findBackup(
  call: SlowCall,
  action: string,
  { backup, project, target }: BackupSelector,
): Promise<FoundBackup> {
  // Read `backup` as a VM's qualified name: `PROJECT.NAME`, or only `NAME` in the default project.
  const vm = backup.includes('.')
    ? backup.replace(/^default\./, '')
    : qualifiedName(project ?? DEFAULT_PROJECT, backup);
  // If it cannot be an id, the project is known already, so check the right before running restic.
  if (!/^[0-9a-f]{8,}$/.test(backup)) call.caller.require({ action, name: vm, project: projectOf(vm) });
  await call.stateFor('linearizable');
  const { found, problems, unread } = await visibleBackups(call, target);
  const byId = backup.length < 8 ? [] : found.filter(({ id }) => id.startsWith(backup));
  if (byId.length > 1)
    throw new N3xError('N3X_INVALID', `${backup} matches several backups: give more digits, or --target`);
  // A deletion accepts only an id, never the name of a VM.
  const byVmName = action === 'backup.delete' ? [] : found.filter((one) => one.vm === vm);
  // Clusters that share a repository may each have a VM with this name.
  const ofThisCluster = byVmName.filter((one) => isOwn(call.stateNow(), one));
  const preferred = meantByName(call.stateNow(), ofThisCluster);
  // A target could not be read, and may hold a newer backup. Go on only if an id has matched, or if the cluster's state
  // proves that the backup found is the newest.
  if (byId.length === 0 && problems.length > 0 && !(preferred && isLastGood(call.stateNow(), preferred, unread))) {
    const targetHint = target === undefined && call.stateNow().table('backuptarget').size > 1 ? ', or a --target' : '';
    const message = `the list of backups is not complete, so the right one for ${backup} may be missing: ${problems[0]}. To go on without it, give an id from \`n3xctl backup list\`${targetHint}`;
    throw new N3xError('N3X_DRIVER', message);
  }
  if (byId.length + ofThisCluster.length === 0 && new Set(byVmName.map(({ clusterId }) => clusterId)).size > 1) {
    throw new N3xError(
      'N3X_INVALID',
      `several clusters have backups of a VM ${vm}: name an id from \`n3xctl backup list ${vm}\``,
    );
  }
  const chosen = byId[0] ?? preferred ?? byVmName[0];
  if (chosen === undefined) {
    const byName = action === 'backup.delete' ? '' : ', and no VM with that name has a backup';
    const message = `there is no backup ${backup}${byName}: \`n3xctl backup list -A\` shows all`;
    throw new N3xError('N3X_NOT_FOUND', message);
  }
  call.caller.require({ action, name: chosen.vm, project: projectOf(chosen.vm) });
  const state = call.stateNow();
  const related = found.filter((one) => one.vm === chosen.vm && isOwn(state, one));
  const schedules = [...state.table('backupschedule').all()].filter((one) => madeBy(one, related).length > 0);
  const newest = found.find(({ vm: name, clusterId }) => name === chosen.vm && clusterId === chosen.clusterId);
  const newer = byId.length === 0 || newest === chosen ? undefined : newest;
  return { ...chosen, schedules: schedules.map(({ name }) => name), newer };
}
