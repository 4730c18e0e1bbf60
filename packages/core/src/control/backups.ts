/**
 * The leader's controller of backups. It ends the jobs of lost hosts, deletes needless snapshots, replaces lost ones, has
 * untidy targets pruned, starts the maintenance tasks of schedules, and reports overdue backups.
 * Each host asks for its own scheduled backups.
 */
import { type BackoffLimits, backoffDelay } from '../base/backoff.ts';
import { needlessSnapshots } from '../machine/backup/bases.ts';
import type { BackupCommand } from '../machine/backup/commands.ts';
import { ABANDONED_MS, abandonedJobs, GONE_MS, isNewlyOverdue } from '../machine/backup/due.ts';
import { dueRenewal } from '../machine/backup/lost-snapshot.ts';
import { awaitsCopy, displacedChecks, dueMaintenance } from '../machine/backup/maintenance-due.ts';
import { hasPrune } from '../machine/backup/prunes.ts';
import { activeJobs } from '../machine/backup/queue.ts';
import { staleUnfinished } from '../machine/backup/unfinished.ts';
import { vmsOfProject } from '../machine/state/project-use.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { planTest } from './backup-tests.ts';
import type { Decision, LeaderView } from './decision.ts';

/** In ms: the time between two passes, and between two searches for overdue backups. */
const PASS_MS = 1_000;
const OVERDUE_MS = 10_000;
/** Maximum number of overdue backups that one search reports. */
const OVERDUE_MAX = 256;
/** The delays before the prunes of a target that stays untidy. */
const PRUNE_BACKOFF: BackoffLimits = [10_000, 24 * 3_600_000];

type View = Pick<LeaderView, 'selfId' | 'wallMs' | 'peers'>;

function decide(key: string, command: BackupCommand): Decision {
  return { type: 'command', key, command };
}

function planSweep(state: ClusterState, nowMs: number, { selfId, wallMs, peers }: View): Decision[] {
  const busy = new Set(activeJobs(state).map(({ hostId }) => hostId));
  // After a recovery, the hosts that it has left behind are no peers.
  const silentFor = (ms: number): number[] =>
    [...busy].filter(
      (id) => id !== selfId && (!peers.has(id) || nowMs - (peers.get(id)?.unreachableSinceMs ?? nowMs) > ms),
    );
  const lost = silentFor(ABANDONED_MS);
  const gone = silentFor(GONE_MS);
  const silent = { ...(lost.length > 0 && { lost }), ...(gone.length > 0 && { gone }) };
  const ending = [...abandonedJobs(state, wallMs, silent), ...displacedChecks(state)];
  const isDue = ending.length + needlessSnapshots(state, wallMs).length + staleUnfinished(state, wallMs).length > 0;
  return isDue ? [decide('backupSweep', { type: 'backupSweep', ...silent })] : [];
}

function planRenewals(state: ClusterState, wallMs: number): Decision[] {
  const due = activeJobs(state).filter((job) => dueRenewal(state, job, wallMs) !== undefined);
  return due.map(({ name }) => decide(`backupRenew/${name}`, { type: 'backupRenew', job: name }));
}

function planOverdue(state: ClusterState, wallMs: number): Decision[] {
  const decisions: Decision[] = [];
  for (const schedule of state.table('backupschedule').all()) {
    for (const vm of vmsOfProject(state, projectOf(schedule.name))) {
      if (!isNewlyOverdue(state, schedule, vm, wallMs)) continue;
      const command = { type: 'backupOverdue', name: vm.name, schedule: schedule.name } as const;
      if (decisions.push(decide(`backupOverdue/${vm.name}/${schedule.name}`, command)) >= OVERDUE_MAX) return decisions;
    }
  }
  return decisions;
}

/** The wanted host, or else the last one that has used the target well. Not every host may have its key. */
function prunerOf(state: ClusterState, target: string, wanted: number | undefined): number | undefined {
  const done = [...state.table('backup').all()].filter((job) => job.target === target && job.state === 'done');
  const hostIds = done.sort((a, b) => b.index - a.index).map(({ hostId }) => hostId);
  return [wanted ?? 0, ...hostIds].find((id) => state.host(id)?.reachable === true);
}

/** A host that has used one of the two targets well, or this one. After failures in `target`, they take turns. */
function hostFor(state: ClusterState, first: string, target: string, selfId: number): number {
  const jobs = [...state.table('backup').all()].sort((a, b) => b.index - a.index);
  const done = [target, first].flatMap((name) => jobs.filter((job) => job.target === name && job.state === 'done'));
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
    if (test !== undefined) yield decide(`backupTestDue/${name}`, test);
    const due = dueMaintenance(state, schedule, wallMs);
    if (due === undefined) continue;
    const on = hostFor(state, settings.target, due.target, selfId);
    yield decide(`backupFollowUp/${name}`, { type: 'backupFollowUp', schedule: name, on });
  }
}

/** The controller. It remembers only when it has last looked, and how often it has asked for a prune. */
export class BackupControl {
  #passMs = Number.NEGATIVE_INFINITY;
  #overdueMs = Number.NEGATIVE_INFINITY;
  /** By target. `sinceMs` is when the last prune has ended. */
  #prunes = new Map<string, { readonly asked: number; readonly sinceMs: number }>();

  /** Call this when this host stops being leader. */
  clear(): void {
    this.#prunes = new Map();
  }

  /** The next decisions. `nowMs` is monotonic. */
  plan(state: ClusterState, nowMs: number, view: View): Decision[] {
    if (state.table('backuptarget').size + state.table('backup').size === 0 || nowMs - this.#passMs < PASS_MS)
      return [];
    this.#passMs = nowMs;
    const decisions = [
      ...planRenewals(state, view.wallMs),
      ...planSweep(state, nowMs, view),
      ...this.#planPrunes(state, nowMs, view.selfId),
      ...planMaintenance(state, view),
    ];
    if (nowMs - this.#overdueMs < OVERDUE_MS) return decisions;
    this.#overdueMs = nowMs;
    return [...decisions, ...planOverdue(state, view.wallMs)];
  }

  #planPrunes(state: ClusterState, nowMs: number, selfId: number): Decision[] {
    const before = this.#prunes;
    this.#prunes = new Map();
    return [...state.table('backuptarget').all()].flatMap(({ name, untidy }) => {
      const { asked, sinceMs } = before.get(name) ?? { asked: 0, sinceMs: nowMs };
      if (hasPrune(state, name)) this.#prunes.set(name, { asked, sinceMs: nowMs });
      if (untidy === undefined || this.#prunes.has(name) || awaitsCopy(state, name)) return [];
      const isDue = nowMs - sinceMs >= backoffDelay(asked + 1, PRUNE_BACKOFF);
      this.#prunes.set(name, isDue ? { asked: asked + 1, sinceMs: nowMs } : { asked, sinceMs });
      if (!isDue) return [];
      const on = prunerOf(state, name, untidy.hostId) ?? selfId;
      return [decide(`backupTidy/${name}`, { type: 'backupTidy', name, on })];
    });
  }
}
