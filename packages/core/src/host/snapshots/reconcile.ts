/**
 * The reconciler of a host's snapshots. It takes and fetches what the log asks for, reports what is on the disks, and
 * deletes a snapshot only when the log no longer wants it here. Pure: it decides from the current situation alone.
 *
 * A "part" is one volume of a snapshot. A "target" is a host that must fetch a snapshot, and a "holder" is one that has
 * it. A "view" is a snapshot that takes no space, is not durable, and can end at any time. A "line" is the history of a
 * volume, which continues across restores and failovers.
 */

import { activeJobs } from '../../machine/backup/queue.ts';
import { inForce } from '../../machine/in-force.ts';
import type { SnapshotCommand } from '../../machine/snapshot/commands.ts';
import { holdersOf, receiverBase, snapshotsOf, sourcesOf, volumesOf } from '../../machine/snapshot/find.ts';
import { canBeTaken } from '../../machine/snapshot/keeping.ts';
import { renewableRound } from '../../machine/snapshot/renewal.ts';
import { replicaPlan } from '../../machine/snapshot/replicas.ts';
import { holderRecord } from '../../machine/snapshot/snapshot.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { promisedMib } from '../../machine/volume/room.ts';
import { volumeOf } from '../../machine/volume/volume-of.ts';
import {
  canRead,
  hasViewed,
  holds,
  isPending,
  type Snapshot,
  type SnapshotTarget,
  snapshotIndex,
} from '../../model/snapshot/snapshot.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { hotPluggedVolumes } from '../../model/volume/hot-plug.ts';
import { unusedVolumes } from '../../model/volume/vm-data.ts';
import { lineOf, type VmVolume } from '../../model/volume/volume.ts';
import {
  DISK_FULL,
  type ObservedSnapshot,
  type Quiesce,
  type SnapshotAction,
  UNCHANGED,
} from '../../ports/snapshots.ts';
import { type ActionFailure, failureText } from '../attempts.ts';
import { isBeforeRecovery, isLostOrUnapplied } from '../lost-future.ts';
import { type ObservedMirrors, openingToRead } from '../mirrors/content-step.ts';
import { hostVolume } from '../volumes/copies.ts';
import type { StartBlocker } from '../volumes/start-blocker.ts';

/** Attempts without progress after which a target reports its problem. */
const ATTEMPTS_BEFORE_REPORT = 3;
/** The part of its interval that a replica may spend on comparing data that has not changed. */
const COMPARED_SHARE = 0.2;
/** The progress of a copy is reported only if it has at least this many MiB, in steps of `PERCENT_STEP`. */
const LONG_COPY_MIB = 1_024;
const PERCENT_STEP = 5;
const MIB = 1_048_576;

/** The last failure of an action on a snapshot. */
export interface SnapshotFailure {
  readonly type: SnapshotAction['type'];
  readonly failure: ActionFailure;
  /** Consecutive failed attempts without any progress. */
  readonly attempts: number;
  /** Bytes that had been copied when it failed. */
  readonly copiedBytes: number;
  /** The earlier snapshot that a `take` has named. */
  readonly unlessSameAs?: string | undefined;
  /** Whether it is time for another attempt. */
  readonly isDue: boolean;
}

/** Input of a reconciliation. */
export interface SnapshotInput {
  readonly state: ClusterState;
  readonly hostId: number;
  /** This host's own snapshots, by id. */
  readonly observed: ReadonlyMap<string, ObservedSnapshot>;
  /** The actions in progress, by id. */
  readonly running: ReadonlyMap<string, SnapshotAction['type']>;
  /** Returns the last failure of an action on the snapshot. */
  readonly trouble: (id: string) => SnapshotFailure | undefined;
  /** Returns why a volume does not hold the data of its VM's guest, if so. */
  readonly wrongDisk?: (uid: string) => string | undefined;
  readonly mirrors?: ObservedMirrors;
}

/** Result of a reconciliation. */
export interface SnapshotSteps {
  readonly actions: SnapshotAction[];
  readonly reports: SnapshotCommand<
    'snapshotTaken' | 'snapshotUnchanged' | 'snapshotFailed' | 'snapshotFetched' | 'snapshotSeen'
  >[];
}

/**
 * Returns the `promisedMib` field: the pool capacity that a snapshot must leave free for volumes. Volumes that will be
 * filled from this snapshot do not count.
 */
function promisedMibField({ state, hostId }: SnapshotInput, { id, purpose, parts }: Snapshot, pool: string) {
  const host = state.host(hostId);
  // A volume is filled from this snapshot if it is restored from it. A snapshot that is neither a user's nor a
  // scheduled one also fills the volumes of its lines that are still on another host.
  const isFilled = (volume: VmVolume): boolean =>
    volume.origin?.type === 'snapshot'
      ? volume.origin.snapshot === id
      : purpose !== 'user' &&
        purpose !== 'schedule' &&
        volume.place?.hostId !== hostId &&
        parts.some(({ line }) => line === lineOf(volume));
  const mib = host === undefined ? 0 : promisedMib(state, host, pool, isFilled);
  return mib === 0 ? {} : { promisedMib: mib };
}

type VolumeToTake = Extract<SnapshotAction, { type: 'take' }>['volumes'][number];

/** The volumes of a `take` action, or why it must fail. Undefined while this host opens a mirror for it. */
function volumesToTake(input: SnapshotInput, snapshot: Snapshot): VolumeToTake[] | string | undefined {
  const { state, hostId, mirrors } = input;
  // Only user and scheduled snapshots respect promised capacity. The others soon free their space, and a backup must
  // not fail over space that no guest uses yet.
  const isLongLived = snapshot.purpose === 'user' || snapshot.purpose === 'schedule';
  const volumes: VolumeToTake[] = [];
  for (const { uid, sizeMib, fsType } of snapshot.parts) {
    const volume = volumeOf(state, uid)?.volume;
    if (volume === undefined) continue;
    // No guest will fill the empty space of the pool's replaced volumes and old copies.
    const unfillableMib = state.indexes.unused.emptyMib(hostId, volume.pool);
    // The part keeps the form of its request, even if the image of a share has become a folder since.
    const taken = {
      ...hostVolume({ ...volume, fsType }),
      writer: volume.writer,
      ...(unfillableMib > 0 && { unfillableMib }),
    };
    if (volume.mirror === undefined) {
      volumes.push({ ...taken, ...(isLongLived && promisedMibField(input, snapshot, volume.pool)) });
      continue;
    }
    const mirror = openingToRead(state, volume.mirror.name, hostId, mirrors);
    if (typeof mirror !== 'object') return mirror?.slice(0, 256);
    volumes.push({ ...taken, sizeMib, mirror });
  }
  return volumes;
}

/**
 * Whether a view is enough, because the snapshot's own host does not need it once it has been read. A leader of the last
 * release would repeat the replica of a stopped VM for ever, unless its host holds it.
 */
function mayStayView(state: ClusterState, { purpose, of, parts }: Snapshot): boolean {
  if (purpose === 'move') return parts.every(({ fsType }) => fsType === 'folder');
  return purpose === 'backup' || (purpose === 'replica' && (of?.stopped !== true || inForce(state, 9)));
}

/**
 * Whether the guest is asked to freeze its file systems. A replica stands in for a host that has crashed, and would
 * freeze its guest in every round. The snapshot of a move is only the base of a later copy.
 */
function quiesceOf(state: ClusterState, { quiesce, purpose }: Snapshot): Quiesce | undefined {
  if (quiesce !== undefined) return quiesce ? 'asked' : undefined;
  return inForce(state, 9) && purpose !== 'replica' && purpose !== 'move' ? 'withAgent' : undefined;
}

/** `since` is an earlier round, which may make this one needless. */
function takeAction(
  { state, hostId }: SnapshotInput,
  snapshot: Snapshot,
  volumes: VolumeToTake[],
  since: string | undefined,
): SnapshotAction {
  const { id, parts } = snapshot;
  const volumesWithVms = parts.flatMap(({ uid }) => volumeOf(state, uid) ?? []);
  const owner = volumesWithVms.find((one) => one.vm !== undefined)?.vm;
  const vm = owner?.name;
  const isUp = owner?.power === 'running' && owner.assignment?.hostId === hostId && owner.status.phase !== 'failed';
  // The snapshot of a stopped VM comes before its next start.
  const shouldRun = isUp && snapshot.of?.stopped !== true;
  // The volumes that the VM's process was started without, and may not have.
  const late = [
    ...hotPluggedVolumes(owner ?? {}, owner?.status.bootedRunner),
    ...unusedVolumes(owner ?? {}).map(({ uid }) => uid),
  ];
  const quiesce = quiesceOf(state, snapshot);
  return {
    type: 'take',
    id,
    volumes,
    ...(vm === undefined ? {} : { vm }),
    ...(quiesce && { quiesce }),
    ...(shouldRun && { shouldRun }),
    ...(mayStayView(state, snapshot) && { mayStayView: true }),
    ...(snapshot.purpose === 'backup' && volumes.some(({ declared }) => declared?.isShared) && { withShared: true }),
    ...(since !== undefined && { unlessSameAs: since }),
    ...(late.length > 0 && { late }),
  };
}

/** Adds the step for a pending snapshot: the action that takes it, or the report of its result. */
function addTakeStep(input: SnapshotInput, snapshot: Snapshot, steps: SnapshotSteps) {
  const { state, hostId, observed, running, trouble } = input;
  const { id, parts } = snapshot;
  if (running.has(id) || !canBeTaken(state, snapshot)) return;
  // The driver reports a `moment` only for a snapshot that this host has taken.
  const moment = observed.get(id)?.isWhole === true ? observed.get(id)?.moment : undefined;
  const failed = trouble(id);
  const [wrongDisk] = parts.flatMap(({ uid }) => input.wrongDisk?.(uid) ?? []);
  const since = renewableRound(state, snapshot)?.id;
  const isUnchanged = failed?.failure.reason === UNCHANGED;
  if (moment !== undefined) {
    const { used, isView } = observed.get(id) ?? {};
    steps.reports.push({
      type: 'snapshotTaken',
      hostId,
      id,
      moment,
      ...(used && { used: [...used] }),
      ...(isView && { isView }),
    });
  } else if (wrongDisk !== undefined) {
    steps.reports.push({ type: 'snapshotFailed', hostId, id, failure: wrongDisk.slice(0, 256) });
  } else if (isUnchanged && since !== undefined && since === failed.unlessSameAs) {
    steps.reports.push({ type: 'snapshotUnchanged', hostId, id, since });
  } else if (failed?.type === 'take' && !isUnchanged) {
    // A retry would capture a later point in time, so the requester decides about it.
    steps.reports.push({ type: 'snapshotFailed', hostId, id, failure: failureText(failed.failure) });
  } else if (observed.get(id)?.isView === true && snapshot.purpose !== 'backup') {
    // Its report may still reach the log, which would then have the wrong moment for a second view.
    steps.reports.push({ type: 'snapshotFailed', hostId, id, failure: 'its guest has stopped meanwhile' });
  } else {
    const volumes = volumesToTake(input, snapshot);
    if (typeof volumes === 'string') steps.reports.push({ type: 'snapshotFailed', hostId, id, failure: volumes });
    if (!Array.isArray(volumes)) return;
    steps.actions.push(takeAction(input, snapshot, volumes, since));
  }
}

/**
 * Returns the progress or the problem to report about a fetch. `problem` is empty once the fetch makes progress.
 * Undefined if there is nothing new.
 */
function fetchReport(
  { observed, trouble }: SnapshotInput,
  { id, parts }: Snapshot,
  target: SnapshotTarget,
): { readonly problem: string; readonly isFull?: true; readonly percent?: number } | undefined {
  const failed = trouble(id)?.type === 'fetch' ? trouble(id) : undefined;
  const copiedBytes = observed.get(id)?.copiedBytes ?? 0;
  if (copiedBytes > (failed?.copiedBytes ?? 0)) {
    const mib = parts.reduce((sum, { sizeMib }) => sum + sizeMib, 0);
    const percent = PERCENT_STEP * Math.floor((100 * copiedBytes) / MIB / mib / PERCENT_STEP);
    const isNews = mib >= LONG_COPY_MIB && percent > (target.copiedPercent ?? 0) && percent < 99;
    if (isNews) return { problem: '', percent };
    return target.problem === undefined ? undefined : { problem: '' };
  }
  if (failed === undefined || failed.attempts < ATTEMPTS_BEFORE_REPORT) return undefined;
  const problem = failureText(failed.failure);
  const isFull = failed.failure.reason === DISK_FULL;
  if (problem === target.problem && isFull === (target.fullSinceMs !== undefined)) return undefined;
  return isFull ? { problem, isFull } : { problem };
}

/** Returns the action that fetches a snapshot. Undefined during a back-off, or if no reachable host can send it. */
function fetchAction(input: SnapshotInput, snapshot: Snapshot): SnapshotAction | undefined {
  const { state, hostId, trouble } = input;
  const { id, parts } = snapshot;
  const failed = trouble(id);
  const sources = sourcesOf(state, snapshot).filter((host) => host.reachable && host.id !== hostId);
  // After a failure, the next holder gets its turn.
  const sourceId = sources[(failed?.attempts ?? 0) % sources.length]?.id;
  if (sourceId === undefined || failed?.isDue === false) return undefined;
  const volumes = parts.map((part) => {
    const base = receiverBase(state, part.line, [hostId, sourceId], snapshotIndex(id));
    return {
      ...hostVolume(part),
      ...promisedMibField(input, snapshot, part.pool),
      ...(base === undefined ? {} : { base }),
    };
  });
  const vm = snapshot.purpose === 'replica' ? volumesOf(state, snapshot)[0]?.vm : undefined;
  const plan = vm && replicaPlan(state, vm);
  return {
    type: 'fetch',
    id,
    volumes,
    sourceId,
    ...(plan && { compareMs: plan.everySeconds * 1000 * COMPARED_SHARE }),
  };
}

/** Whether the log wants a snapshot on this host. */
function isWanted(state: ClusterState, hostId: number, id: string): boolean {
  const snapshot = state.table('snapshot').get(id);
  if (snapshot === undefined) return false;
  if (isPending(snapshot)) return snapshot.hostId === hostId;
  return holderRecord(state, snapshot, hostId) !== undefined || snapshot.targets.some((one) => one.hostId === hostId);
}

/** Whether a recovery may have lost the move of a snapshot to this host. Then its recorded holders no longer have it. */
function mayBeLastCopy(state: ClusterState, snapshot: Snapshot | undefined): boolean {
  if (snapshot?.purpose !== 'user' && snapshot?.purpose !== 'schedule') return false;
  if (!isBeforeRecovery(state, snapshotIndex(snapshot.id))) return false;
  return isBeforeRecovery(state, snapshot.modifiedIndex) || holdersOf(state, snapshot).length === 0;
}

/** Deletes a snapshot that the log does not want here, unless it may be needed after a recovery. */
function addDropStep({ state, observed, running, trouble }: SnapshotInput, id: string, steps: SnapshotSteps): void {
  const snapshot = state.table('snapshot').get(id);
  const found = observed.get(id);
  if (found?.isWhole === true && mayBeLastCopy(state, snapshot)) return;
  const isHere = running.has(id) || found !== undefined;
  const mayTry = trouble(id)?.type !== 'drop' || trouble(id)?.isDue === true;
  if (isHere && mayTry && !isLostOrUnapplied(state, snapshotIndex(id))) steps.actions.push({ type: 'drop', id });
}

function linesOf(snapshot: Snapshot | undefined): string[] {
  return snapshot?.parts.map(({ line }) => line) ?? [];
}

/** Begins to fetch a snapshot and adds its lines to `busyLines`, unless one of them is busy. */
function beginFetch(input: SnapshotInput, snapshot: Snapshot, busyLines: Set<string>, steps: SnapshotSteps): void {
  const lines = linesOf(snapshot);
  if (input.running.has(snapshot.id) || lines.some((line) => busyLines.has(line))) return;
  const action = fetchAction(input, snapshot);
  if (action === undefined) return;
  steps.actions.push(action);
  for (const line of lines) busyLines.add(line);
}

/**
 * Whether a target counts as a reader of a view. An unreachable target counts only if it has reported progress on a
 * long copy.
 */
function isReading(state: ClusterState, { hostId, copiedPercent }: SnapshotTarget): boolean {
  return state.host(hostId)?.reachable === true || copiedPercent !== undefined;
}

/**
 * Releases this host's view once nobody reads it, and reports its end. Returns false once the view is gone from both
 * the host and the log.
 */
function endView(
  { state, hostId, observed, running, trouble }: SnapshotInput,
  snapshot: Snapshot,
  steps: SnapshotSteps,
) {
  const { id, targets } = snapshot;
  const { isView = false, isWhole = false } = observed.get(id) ?? {};
  const isLogged = canRead(snapshot, hostId);
  if (isLogged && !(isView && isWhole)) steps.reports.push({ type: 'snapshotSeen', hostId, id, isThere: false });
  const isWanted =
    targets.some((target) => target.hostId !== hostId && isReading(state, target)) ||
    activeJobs(state).some((job) => job.snapshot === id);
  const mayTry = !running.has(id) && (trouble(id)?.type !== 'release' || trouble(id)?.isDue === true);
  if (isView && !(isLogged && isWhole && isWanted) && mayTry) steps.actions.push({ type: 'release', id });
  return isView || isLogged;
}

/** Reports whether this host has a snapshot that was taken, and fetches it if this host is one of its targets. */
function reportOrFetch(input: SnapshotInput, snapshot: Snapshot, busyLines: Set<string>, steps: SnapshotSteps): void {
  const { hostId, observed } = input;
  const { id } = snapshot;
  const found = observed.get(id);
  const isThere = found?.isWhole === true;
  const target = snapshot.targets.find((one) => one.hostId === hostId);
  // The host that took a view has nothing more to do, unless the view has ended and the host is also a target. That
  // happens only for a restore.
  if (hasViewed(snapshot, hostId) && (endView(input, snapshot, steps) || target === undefined)) return;
  if (target === undefined) {
    if (holds(snapshot, hostId) !== isThere)
      steps.reports.push({ type: 'snapshotSeen', hostId, id, isThere, ...(found?.isUsedUp && { isUsedUp: true }) });
  } else if (found?.isWhole === true) {
    const percent = found.comparedPercent;
    steps.reports.push({
      type: 'snapshotFetched',
      hostId,
      id,
      since: target.since,
      ...(percent !== undefined && { percent }),
    });
  } else {
    const news = fetchReport(input, snapshot, target);
    if (news !== undefined) steps.reports.push({ type: 'snapshotFetched', hostId, id, since: target.since, ...news });
    beginFetch(input, snapshot, busyLines, steps);
  }
}

/** Runs one reconciliation for one host. */
export function reconcileSnapshots(input: SnapshotInput): SnapshotSteps {
  const { state, hostId, observed, running } = input;
  const steps: SnapshotSteps = { actions: [], reports: [] };
  const table = state.table('snapshot');
  const ids = new Set([...state.indexes.snapshots.onHost(hostId), ...observed.keys(), ...running.keys()]);
  // Snapshots of one volume come one after the other, so that each is the base of the next.
  const busyLines = new Set([...running].flatMap(([id, type]) => (type === 'fetch' ? linesOf(table.get(id)) : [])));
  // Snapshots come first if a volume is being made from them, or a failover has replaced a volume with them.
  const urgencyOf = (id: string): number => Number(state.indexes.snapshots.usersOf(id).length > 0);
  for (const id of [...ids].sort((a, b) => urgencyOf(b) - urgencyOf(a))) {
    const snapshot = table.get(id);
    // A snapshot that is being deleted must not be reported, even if the log wants it again.
    if (running.get(id) === 'drop') continue;
    if (snapshot === undefined || !isWanted(state, hostId, id)) addDropStep(input, id, steps);
    else if (isPending(snapshot)) addTakeStep(input, snapshot, steps);
    else reportOrFetch(input, snapshot, busyLines, steps);
  }
  return steps;
}

/** Returns the blocker that delays a VM's start until its pending snapshots are taken. */
export function snapshotBlocker(state: ClusterState, vm: Vm, hostId: number): StartBlocker | undefined {
  const pending = vmVolumes(vm)
    .flatMap((volume) => snapshotsOf(state, volume))
    .find((snapshot) => isPending(snapshot) && snapshot.hostId === hostId && canBeTaken(state, snapshot));
  return pending && { phase: 'building', reason: 'TakingSnapshot', message: `waits for its snapshot ${pending.name}` };
}

/** Why `readerId` may not read a snapshot; undefined when it may. Only its targets may. */
export function sendRefusal(state: ClusterState, readerId: number, id: string): string | undefined {
  const isTarget = state
    .table('snapshot')
    .get(id)
    ?.targets.some(({ hostId }) => hostId === readerId);
  return isTarget === true ? undefined : `host ${readerId} is not allowed to copy snapshot ${id}`;
}
