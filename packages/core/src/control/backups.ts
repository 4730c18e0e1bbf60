/**
 * The leader's controller of backups. It ends the jobs of lost hosts, deletes unneeded snapshots, replaces lost ones,
 * starts prunes of untidy targets (those that may hold unused data), starts the maintenance tasks of schedules, and
 * reports overdue backups. Each host requests its own scheduled backups.
 */

import { type BackoffLimits, backoffDelay } from '../base/backoff.ts';
import { needlessSnapshots } from '../machine/backup/bases.ts';
import type { BackupCommand } from '../machine/backup/commands.ts';
import { ABANDONED_MS, abandonedJobs, GONE_MS, isNewlyOverdue } from '../machine/backup/due.ts';
import { dueRenewal } from '../machine/backup/lost-snapshot.ts';
import { awaitsCopy, dueMaintenance } from '../machine/backup/maintenance-due.ts';
import { hasPrune } from '../machine/backup/prunes.ts';
import { activeJobs } from '../machine/backup/queue.ts';
import { staleUnfinished } from '../machine/backup/unfinished.ts';
import { vmsOfProject } from '../machine/state/project-use.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { isPaused } from '../model/cluster/cluster.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { planTest } from './backup-tests.ts';
import type { Decision, LeaderView } from './decision.ts';

/** In ms: the time between two passes, and between two searches for overdue backups. */
const PASS_INTERVAL_MS = 1_000;
const OVERDUE_INTERVAL_MS = 10_000;
/** Maximum number of overdue backups that one search reports. */
const OVERDUE_MAX = 256;
/** The delays before the prunes of a target that stays untidy. */
const PRUNE_BACKOFF: BackoffLimits = [10_000, 24 * 3_600_000];

type View = Pick<LeaderView, 'selfId' | 'wallMs' | 'peers'>;

function commandDecision(key: string, command: BackupCommand): Decision {
  return { type: 'command', key, command };
}

/**
 * Plans a sweep if there is anything to clean up: jobs that must end, unneeded snapshots, or stale unfinished backups.
 */
function planSweep(state: ClusterState, nowMs: number, { selfId, wallMs, peers }: View): Decision[] {
  const busy = new Set(activeJobs(state).map(({ hostId }) => hostId));
  // Hosts that a cluster recovery has left behind are not peers, and count as silent.
  const hostsSilentFor = (ms: number): number[] =>
    [...busy].filter(
      (id) => id !== selfId && (!peers.has(id) || nowMs - (peers.get(id)?.unreachableSinceMs ?? nowMs) > ms),
    );
  // The jobs of `lost` hosts fail. A backup or restore that has begun waits longer, until its host counts as `gone`.
  const lost = hostsSilentFor(ABANDONED_MS);
  const gone = hostsSilentFor(GONE_MS);
  const silent = { ...(lost.length > 0 && { lost }), ...(gone.length > 0 && { gone }) };
  const ending = abandonedJobs(state, silent);
  const isDue = ending.length + needlessSnapshots(state, wallMs).length + staleUnfinished(state, wallMs).length > 0;
  return isDue ? [commandDecision('backupSweep', { type: 'backupSweep', ...silent })] : [];
}

/** Plans a new snapshot for each active job that is due for one. */
function planRenewals(state: ClusterState, wallMs: number): Decision[] {
  const due = activeJobs(state).filter((job) => dueRenewal(state, job, wallMs) !== undefined);
  return due.map(({ name }) => commandDecision(`backupRenew/${name}`, { type: 'backupRenew', job: name }));
}

function planOverdue(state: ClusterState, wallMs: number): Decision[] {
  const decisions: Decision[] = [];
  for (const schedule of state.table('backupschedule').all()) {
    for (const vm of vmsOfProject(state, projectOf(schedule.name))) {
      if (!isNewlyOverdue(state, schedule, vm, wallMs)) continue;
      const command = { type: 'backupOverdue', name: vm.name, schedule: schedule.name } as const;
      if (decisions.push(commandDecision(`backupOverdue/${vm.name}/${schedule.name}`, command)) >= OVERDUE_MAX)
        return decisions;
    }
  }
  return decisions;
}

/**
 * Chooses a reachable host to prune a target: the wanted host, or else the last one whose job there succeeded. Not
 * every host may have the repository key.
 */
function choosePruneHost(state: ClusterState, target: string, wanted: number | undefined): number | undefined {
  const successfulJobs = [...state.table('backup').all()].filter(
    (job) => job.target === target && job.state === 'done',
  );
  const hostIds = successfulJobs.sort((a, b) => b.index - a.index).map(({ hostId }) => hostId);
  return [wanted ?? 0, ...hostIds].find((id) => state.host(id)?.reachable === true);
}

/**
 * Chooses the host for a maintenance job in `target`. The candidates are the hosts with a successful job in `target` or
 * in `primaryTarget` (the schedule's first target), and the leader. After failures in `target`, they take turns.
 */
function chooseMaintenanceHost(state: ClusterState, primaryTarget: string, target: string, selfId: number): number {
  const jobs = [...state.table('backup').all()].sort((a, b) => b.index - a.index);
  const done = [target, primaryTarget].flatMap((name) =>
    jobs.filter((job) => job.target === name && job.state === 'done'),
  );
  // The index of a host's latest job in `target` if that has failed, or else 0. The host with the lowest value is
  // chosen.
  const failedIndex = (id: number): number => {
    const last = jobs.find((job) => job.hostId === id && job.target === target && job.type !== 'prune');
    return last?.state === 'failed' ? last.index : 0;
  };
  const hostIds = [...new Set([...done.map(({ hostId }) => hostId), selfId])].filter((id) => state.host(id)?.reachable);
  return hostIds.sort((a, b) => failedIndex(a) - failedIndex(b))[0] ?? selfId;
}

function* planMaintenance(state: ClusterState, { selfId, wallMs }: View): Generator<Decision> {
  for (const schedule of state.table('backupschedule').all()) {
    const { name, settings } = schedule;
    const test = planTest(state, schedule, wallMs);
    if (test !== undefined) yield commandDecision(`backupTestDue/${name}`, test);
    const due = dueMaintenance(state, schedule, wallMs);
    if (due === undefined) continue;
    const on = chooseMaintenanceHost(state, settings.target, due.target, selfId);
    yield commandDecision(`backupFollowUp/${name}`, { type: 'backupFollowUp', schedule: name, on });
  }
}

/** The controller. It remembers only when it last ran, and how often it has requested each prune. */
export class BackupControl {
  #lastPassMs = Number.NEGATIVE_INFINITY;
  #lastOverdueSearchMs = Number.NEGATIVE_INFINITY;
  /**
   * For each target: how many prunes were requested in a row (`asked`), and since when the back-off counts (`sinceMs`),
   * normally the end of the last prune.
   */
  #prunes = new Map<string, { readonly asked: number; readonly sinceMs: number }>();

  /** Call this when this host stops being leader. */
  clear(): void {
    this.#prunes = new Map();
  }

  /** The next decisions. `nowMs` is monotonic. */
  plan(state: ClusterState, nowMs: number, view: View): Decision[] {
    if (
      state.table('backuptarget').size + state.table('backup').size === 0 ||
      nowMs - this.#lastPassMs < PASS_INTERVAL_MS
    )
      return [];
    this.#lastPassMs = nowMs;
    const decisions = [...planRenewals(state, view.wallMs), ...planSweep(state, nowMs, view)];
    if (!isPaused(state.cluster))
      decisions.push(...this.#planPrunes(state, nowMs, view.selfId), ...planMaintenance(state, view));
    if (nowMs - this.#lastOverdueSearchMs < OVERDUE_INTERVAL_MS) return decisions;
    this.#lastOverdueSearchMs = nowMs;
    return [...decisions, ...planOverdue(state, view.wallMs)];
  }

  /** Requests a prune for each untidy target, with a growing delay while the target stays untidy. */
  #planPrunes(state: ClusterState, nowMs: number, selfId: number): Decision[] {
    const before = this.#prunes;
    this.#prunes = new Map();
    return [...state.table('backuptarget').all()].flatMap(({ name, untidy }) => {
      const { asked, sinceMs } = before.get(name) ?? { asked: 0, sinceMs: nowMs };
      // While a prune waits or runs, keep restarting the delay.
      if (hasPrune(state, name)) this.#prunes.set(name, { asked, sinceMs: nowMs });
      if (untidy === undefined || this.#prunes.has(name) || awaitsCopy(state, name)) return [];
      const isDue = nowMs - sinceMs >= backoffDelay(asked + 1, PRUNE_BACKOFF);
      this.#prunes.set(name, isDue ? { asked: asked + 1, sinceMs: nowMs } : { asked, sinceMs });
      if (!isDue) return [];
      const on = choosePruneHost(state, name, untidy.hostId) ?? selfId;
      return [commandDecision(`backupTidy/${name}`, { type: 'backupTidy', name, on })];
    });
  }
}
