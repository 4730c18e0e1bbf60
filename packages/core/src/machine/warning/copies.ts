/**
 * Works out how old a VM's newest backup, replica and snapshot (together, its "copies") are, and whether they meet the
 * configured schedules. Lists, warnings, doctor and the metrics all use these results.
 */

import { type Snapshot, snapshotIndex } from '../../model/snapshot/snapshot.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { type CopyKind, isInFuture } from '../../model/volume/copies.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import type { WarningCode } from '../../model/warning/warning.ts';
import { hasLabels, OVERDUE_HOURS, selects, withoutBackupSinceMs } from '../backup/due.ts';
import { backupsOf, failuresOf, lastBackupOf } from '../backup/record.ts';
import { holdersOf } from '../snapshot/find.ts';
import { isUnchangedSince, newestReplica, replicaPlan, replicaRounds } from '../snapshot/replicas.ts';
import { snapshotProblem } from '../snapshot/request.ts';
import { replicaHosts, roundFailure, scheduleProblem, userAndScheduledSnapshots } from '../snapshot/standing.ts';
import type { ClusterState } from '../state/state.ts';

/** The newest copy of one kind. */
export interface Copy {
  /** The time of its data, in ms since 1970. Null while there is none. */
  readonly atMs: number | null;
  /** For a backup: its target. */
  readonly target?: string;
  /** Set if `atMs` is null although there may be backups. */
  readonly isUnknown?: true;
  /** Whether the VM has not run since. Then its age does not matter. */
  readonly isCurrent: boolean;
  /** How the copy compares with its schedule. Absent when no regular copies are configured. */
  readonly asked?: {
    /** How long the VM has been without a fresh copy of this kind, in ms. Infinite when a clock has jumped. */
    readonly withoutMs: number;
    /** Whether `withoutMs` exceeds what the schedule allows. */
    readonly isLate: boolean;
    /** For snapshots, the number of volumes whose snapshots fail or are late. Otherwise 1 if attempts fail, or 0. */
    readonly failures: number;
  };
  /** Absent when nothing is wrong. The message does not change as time passes. */
  readonly problem?: Problem | undefined;
}

/** The copies of a VM. A kind is absent when the VM has none, and should have none. */
export type Copies = { readonly [Kind in CopyKind]: Copy | undefined };

interface Problem {
  readonly code: WarningCode;
  readonly message: string;
}

/**
 * Returns the age in seconds at which a copy is late: three intervals, plus a minute to make it. The alert
 * N3xReplicaLate uses the same limit.
 */
function lateAfterSeconds(everySeconds: number): number {
  return 3 * everySeconds + 60;
}

/** The time since `atMs`. It is infinite if that time is clearly in the future, because a clock has jumped. */
function ageMs(atMs: number, wallMs: number): number {
  return isInFuture(atMs, wallMs) ? Number.POSITIVE_INFINITY : Math.abs(wallMs - atMs);
}

/** Returns the given problem, or `ClockJumped` if the age is infinite because a timestamp is in the future. */
function lateProblem(kind: CopyKind, code: WarningCode, withoutMs: number, message: string): Problem {
  if (Number.isFinite(withoutMs)) return { code, message };
  return { code: 'ClockJumped', message: `the age of its ${kind} is unknown, because a time is in the future` };
}

/**
 * Reports a problem if the backup target is damaged. Backups share their data, so even one made after the damage may be
 * incomplete.
 */
function damagedTargetProblem(state: ClusterState, target: string | undefined): Pick<Copy, 'problem'> {
  if (state.table('backuptarget').get(target)?.unreadable === undefined) return {};
  return { problem: { code: 'BackupUnreadable', message: `its backup may not restore, because ${target} is damaged` } };
}

/**
 * How long `BackupsEnded` lasts after the last backup. It is limited because the user may have ended the backups on
 * purpose.
 */
const BACKUPS_ENDED_WARNING_MS = 7 * 86_400_000;

/**
 * Reports `BackupsEnded` if a schedule has recently backed the VM up and no longer matches its labels. Call it only for
 * a VM that no schedule selects.
 */
function endedBackupsProblem(state: ClusterState, vm: Vm, wallMs: number): Pick<Copy, 'problem'> {
  const formerSchedule = backupsOf(vm).schedules.find(({ schedule, goodAtMs }) => {
    const { select = {} } = state.table('backupschedule').get(schedule)?.settings ?? {};
    return goodAtMs !== undefined && ageMs(goodAtMs, wallMs) < BACKUPS_ENDED_WARNING_MS && !hasLabels(vm, select);
  });
  if (formerSchedule === undefined) return {};
  return {
    problem: {
      code: 'BackupsEnded',
      message: `it has left schedule ${formerSchedule.schedule}, and gets no more backups`,
    },
  };
}

/**
 * Returns the state of a VM's backups. With schedules, lateness is that of the one that has gone longest without a
 * backup.
 */
function backupStatus(state: ClusterState, vm: Vm, wallMs: number): Copy | undefined {
  const { good } = backupsOf(vm);
  const known = lastBackupOf(vm);
  const newest: Copy =
    typeof known === 'string'
      ? { atMs: null, isCurrent: false, ...(known === 'unknown' && { isUnknown: true }) }
      : { atMs: known.atMs, target: known.target, isCurrent: false, ...damagedTargetProblem(state, known.target) };
  const table = state.table('backupschedule');
  const schedules = table.size === 0 ? [] : [...table.all()].filter((one) => selects(state, one, vm));
  const [worst] = schedules
    .map((schedule) => {
      const last = good.find(({ target }) => target === schedule.settings.target);
      const sinceMs =
        last !== undefined && isInFuture(last.atMs, wallMs) ? last.atMs : withoutBackupSinceMs(schedule, vm, wallMs);
      return { name: schedule.name, withoutMs: ageMs(sinceMs, wallMs) };
    })
    .sort(oldestFirst);
  // No schedule repeats a backup that a user has asked for, so its failure is a warning only for a while.
  const failure =
    failuresOf(vm).find(({ target }) => schedules.some(({ settings }) => settings.target === target)) ??
    failuresOf(vm).find(
      ({ target, atMs }) =>
        state.table('backuptarget').get(target) && Math.abs(wallMs - atMs) < OVERDUE_HOURS * 3_600_000,
    );
  const failureText = failure && `its backup to ${failure.target} failed: ${failure.message}`;
  if (worst === undefined && failureText !== undefined)
    return { ...newest, problem: { code: 'BackupFailed', message: failureText } };
  if (worst === undefined)
    return known === 'never' ? undefined : { ...newest, ...endedBackupsProblem(state, vm, wallMs) };
  const { name, withoutMs } = worst;
  const isLate = withoutMs > OVERDUE_HOURS * 3_600_000;
  const copy = { ...newest, asked: { withoutMs, isLate, failures: Number(failureText !== undefined) } };
  if (!isLate)
    return failureText === undefined ? copy : { ...copy, problem: { code: 'BackupFailed', message: failureText } };
  const overdue = `schedule ${name} has made no good backup for more than ${OVERDUE_HOURS} hours`;
  return {
    ...copy,
    problem: lateProblem('backup', 'BackupOverdue', withoutMs, failureText ? `${overdue}; ${failureText}` : overdue),
  };
}

function oldestFirst(a: { readonly withoutMs: number }, b: { readonly withoutMs: number }): number {
  return Number(a.withoutMs < b.withoutMs) - Number(a.withoutMs > b.withoutMs);
}

/**
 * Returns what keeps a VM from being replicated: a failed round (one run of replication), too few replicas, or a
 * replica host that fails or is unreachable.
 */
function replicationProblem(state: ClusterState, vm: Vm): Problem | undefined {
  const rounds = replicaRounds(state, vm);
  const failure = roundFailure(rounds);
  if (failure !== undefined) return { code: 'ReplicaFailed', message: `its last replica failed: ${failure}` };
  if (vm.replication?.problem !== undefined) return { code: 'TooFewReplicas', message: vm.replication.problem };
  // A former replica host may keep the last round that it got. It is no longer asked for anything.
  const currentHosts = vm.replication?.hostIds.map((id) => state.host(id)?.name) ?? [];
  const failingHost = replicaHosts(state, vm, rounds).find(
    ({ host, reachable, problem }) => currentHosts.includes(host) && (!reachable || problem !== null),
  );
  if (failingHost === undefined) return undefined;
  const what = failingHost.reachable
    ? `cannot copy its replica: ${failingHost.problem}`
    : 'holds its replicas, and is unreachable';
  return { code: 'ReplicaFailed', message: `${failingHost.host} ${what}` };
}

/**
 * Returns the state of a VM's replicas. It is late once the newest is older than `--max-loss`, or else than the usual
 * limit.
 */
function replicaStatus(state: ClusterState, vm: Vm, wallMs: number): Copy | undefined {
  if (vm.volumes === undefined) return undefined;
  const plan = replicaPlan(state, vm);
  const snapshot = newestReplica(state, vm)?.snapshot;
  const newest = { atMs: snapshot?.atMs ?? null, isCurrent: snapshot !== undefined && isUnchangedSince(vm, snapshot) };
  if (plan === undefined && vm.replication === undefined) return snapshot && newest;
  const failureProblem = replicationProblem(state, vm);
  if (plan === undefined) return { ...newest, problem: failureProblem };
  const isAtRisk = !newest.isCurrent && vm.volumes.some(({ created }) => created);
  const withoutMs = isAtRisk ? ageMs(snapshot?.atMs ?? vm.createdAtMs, wallMs) : 0;
  const maxAgeSeconds = vm.spec.maxLossSeconds ?? lateAfterSeconds(plan.everySeconds);
  // A new VM needs time for its first replica.
  const isLate = withoutMs > (snapshot === undefined ? lateAfterSeconds(plan.everySeconds) : maxAgeSeconds) * 1000;
  const late =
    snapshot === undefined
      ? ({ code: 'ReplicaLate', message: 'it has no replica yet' } as const)
      : lateProblem('replica', 'ReplicaLate', withoutMs, `it has no replica of the last ${maxAgeSeconds} s`);
  const asked = { withoutMs, isLate, failures: Number(failureProblem !== undefined) };
  return { ...newest, asked, problem: failureProblem ?? (isLate ? late : undefined) };
}

/** The newest snapshot from a user or a schedule that some host still has. */
function newestKept(state: ClusterState, volume: VmVolume): Snapshot | undefined {
  return userAndScheduledSnapshots(state, volume).find((one) => holdersOf(state, one).length > 0);
}

/** Describes a snapshot as a `Copy`. It is current only if the VM still has all its volumes, and has not run since. */
function snapshotAsCopy(vm: Vm, snapshot: Snapshot | undefined): Copy {
  const hasSameVolumes = snapshot?.parts.every((part) => vmVolumes(vm).some(({ uid }) => uid === part.uid));
  return {
    atMs: snapshot?.atMs ?? null,
    isCurrent: snapshot !== undefined && hasSameVolumes === true && isUnchangedSince(vm, snapshot),
  };
}

/** Checks the snapshots of one volume against its schedule. */
function volumeSnapshotStatus(state: ClusterState, vm: Vm, volume: VmVolume, everySeconds: number, wallMs: number) {
  const newest = snapshotAsCopy(vm, newestKept(state, volume));
  const oldest = userAndScheduledSnapshots(state, volume).at(-1);
  // The cluster does not record when a schedule began, so the oldest kept snapshot stands in for that time. If there is
  // none, look for what prevents snapshots.
  const blocked =
    oldest === undefined && volume.created ? snapshotProblem(state, { vm, volumes: [volume] }) : undefined;
  // A snapshot has a `moment` once it was taken. So snapshots were taken, but no host has one.
  const areAllLost = newest.atMs === null && oldest?.moment !== undefined;
  const failure =
    scheduleProblem(state, { volume, vm }) ?? blocked ?? (areAllLost ? 'no host has its snapshots' : undefined);
  const withoutMs = newest.isCurrent ? 0 : ageMs(newest.atMs ?? oldest?.atMs ?? wallMs, wallMs);
  const seconds = lateAfterSeconds(everySeconds);
  const isLate = withoutMs > seconds * 1000;
  const lateText = `volume ${volume.name} has no snapshot of the last ${seconds} s`;
  const problem: Problem | undefined =
    failure !== undefined
      ? { code: 'SnapshotFailed', message: `volume ${volume.name} gets no snapshots: ${failure}` }
      : isLate
        ? lateProblem('snapshot', 'SnapshotLate', withoutMs, lateText)
        : undefined;
  return { newest, withoutMs, isLate, problem };
}

/**
 * Returns the state of a VM's snapshots. With schedules, it is that of the volume that has gone longest without a
 * snapshot.
 */
function snapshotStatus(state: ClusterState, vm: Vm, wallMs: number): Copy | undefined {
  const scheduled = vmVolumes(vm)
    .flatMap((volume) => {
      const everySeconds = volume.protection?.snapshotSeconds;
      return everySeconds === undefined ? [] : volumeSnapshotStatus(state, vm, volume, everySeconds, wallMs);
    })
    .sort(oldestFirst);
  const [worst] = scheduled;
  if (worst === undefined) {
    const [newest] = vmVolumes(vm)
      .flatMap((volume) => newestKept(state, volume) ?? [])
      .sort((a, b) => snapshotIndex(b.id) - snapshotIndex(a.id));
    return newest && snapshotAsCopy(vm, newest);
  }
  const problems = scheduled.flatMap(({ problem }) => problem ?? []);
  const isLate = scheduled.some((one) => one.isLate);
  return {
    ...worst.newest,
    asked: { withoutMs: worst.withoutMs, isLate, failures: problems.length },
    problem: problems[0],
  };
}

/** The copies of a VM at the wall-clock time `wallMs`. A VM that is being deleted needs none. */
export function copiesOf(state: ClusterState, vm: Vm, wallMs: number): Copies {
  if (vm.deleting) return { backup: undefined, replica: undefined, snapshot: undefined };
  return {
    backup: backupStatus(state, vm, wallMs),
    replica: replicaStatus(state, vm, wallMs),
    snapshot: snapshotStatus(state, vm, wallMs),
  };
}
