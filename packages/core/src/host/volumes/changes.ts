/** Plans the actions that restore and grow the volumes of a host, and the reports about them. Pure. */

import { inForce } from '../../machine/in-force.ts';
import { isForMirror } from '../../machine/mirror/awaited.ts';
import { snapshotsOf } from '../../machine/snapshot/find.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { VolumeCommand } from '../../machine/volume/commands.ts';
import { volumeOf } from '../../machine/volume/volume-of.ts';
import { holds, isPending } from '../../model/snapshot/snapshot.ts';
import { createdIndexOf, lineOf, type VmVolume } from '../../model/volume/volume.ts';
import type { ObservedVolume, VolumeAction } from '../../ports/volumes.ts';
import { type ActionFailure, failureText } from '../attempts.ts';
import { isBeforeRecovery } from '../lost-future.ts';
import { hostVolume } from './copies.ts';

/** Reports about restored and grown volumes. */
export type ChangeCommand = VolumeCommand<'volumeRestored' | 'volumeGrown'>;

/** Input of a reconciliation. */
export interface ChangeInput {
  readonly state: ClusterState;
  readonly hostId: number;
  /** By uid. */
  readonly observed: ReadonlyMap<string, ObservedVolume>;
  /** Why the last action on a volume failed. */
  readonly failure?: (uid: string) => ActionFailure | undefined;
}

/**
 * Whether a snapshot that was requested at a smaller size is still to be taken. Growth must wait for it, or the
 * snapshot would be larger than the log says.
 */
export function hasSmallerPending(state: ClusterState, volume: VmVolume): boolean {
  return snapshotsOf(state, volume).some(
    (one) => isPending(one) && one.parts.some(({ uid, sizeMib }) => uid === volume.uid && sizeMib < volume.sizeMib),
  );
}

/** The actions to offer, and the reports to propose. */
export interface ChangeSteps {
  readonly actions: VolumeAction[];
  readonly reports: ChangeCommand[];
}

/** Runs one reconciliation for one host. */
export function reconcileChanges(input: ChangeInput): ChangeSteps {
  const { state, hostId, observed } = input;
  const steps: ChangeSteps = { actions: [], reports: [] };
  for (const uid of state.indexes.snapshots.restoringOn(hostId)) restore(input, steps, uid);
  for (const found of observed.values()) addGrowStep(input, steps, found);
  return steps;
}

/** Why the last action on a volume failed, unless the state has that problem already. */
function newProblem({ failure }: ChangeInput, uid: string, known: string | undefined): string | undefined {
  const failed = failure?.(uid);
  return failed === undefined || failureText(failed) === known ? undefined : failureText(failed);
}

/**
 * Adds the next step for a volume that is being restored. Its `origin` says from where: `empty`, a snapshot, or
 * `outside` data, which a backup job writes.
 */
function restore(input: ChangeInput, { actions, reports }: ChangeSteps, uid: string): void {
  const { state, hostId, observed } = input;
  const volume = volumeOf(state, uid)?.volume;
  if (volume !== undefined && isForMirror(state, volume)) return;
  if (observed.has(uid)) reports.push({ type: 'volumeRestored', hostId, uid });
  if (observed.has(uid) || volume?.origin === undefined || volume.origin.type === 'outside') return;
  const problem = newProblem(input, uid, volume.problem);
  if (problem !== undefined) reports.push({ type: 'volumeRestored', hostId, uid, problem });
  if (volume.origin.type === 'empty') {
    // The name becomes the label that a guest mounts.
    actions.push({ type: 'create', volume: hostVolume({ ...volume, name: volume.madeAs ?? volume.name }) });
    return;
  }
  const { type: _, ...from } = volume.origin;
  const snapshot = state.table('snapshot').get(from.snapshot);
  if (snapshot === undefined || !holds(snapshot, hostId)) return;
  const mayUseUp = isOnlyForFailover(state, snapshot.id, uid);
  actions.push({ type: 'restore', volume: hostVolume(volume), from, ...(mayUseUp && { mayUseUp }) });
}

/** Whether a VM has failed over to a snapshot, and no volume of anybody else waits for it. `uid` is a volume of that VM. */
function isOnlyForFailover(state: ClusterState, id: string, uid: string): boolean {
  const vm = volumeOf(state, uid)?.vm;
  const users = state.indexes.snapshots.usersOf(id).flatMap((one) => volumeOf(state, one) ?? []);
  const hasFailedOver = users.some(
    ({ volume }) =>
      'replaced' in volume &&
      volume.replaced?.by === 'failover' &&
      createdIndexOf(lineOf(volume)) === createdIndexOf(uid),
  );
  return inForce(state, 9) && hasFailedOver && users.every((one) => one.volume.origin === undefined || one.vm === vm);
}

/** Adds the next step for a volume whose image, of `has` MiB, may need to grow. */
function addGrowStep(
  input: ChangeInput,
  { actions, reports }: ChangeSteps,
  { uid, sizeMib: has, fsType }: ObservedVolume,
): void {
  const { state, hostId } = input;
  const { volume, vm } = volumeOf(state, uid) ?? {};
  if (has === undefined || volume?.place?.hostId !== hostId || volume.origin !== undefined) return;
  if (fsType === 'folder') {
    // A folder has no limit, so a growth that was asked of its former image is done.
    if (volume.growing === true) reports.push({ type: 'volumeGrown', hostId, uid, sizeMib: volume.sizeMib });
    return;
  }
  // An image must not change while another host copies it. Only a volume without a VM has a `kind`, and its own move or
  // deletion.
  if (vm?.moving !== undefined || ('kind' in volume && (volume.moving ?? volume.deleting) !== undefined)) return;
  // A recovery has lost the entry that grew the volume, so report the real size. With the old size in the state,
  // backups would be truncated.
  if (has > volume.sizeMib && volume.mirror === undefined && isBeforeRecovery(state, createdIndexOf(uid))) {
    reports.push({ type: 'volumeGrown', hostId, uid, sizeMib: has });
    return;
  }
  if (has < volume.sizeMib && hasSmallerPending(state, volume)) return;
  const { sizeMib, growing } = volume;
  if (has < sizeMib) actions.push({ type: 'grow', volume: hostVolume(volume), ...(vm && { vm: vm.name }) });
  const problem = has < sizeMib ? newProblem(input, uid, volume.problem) : undefined;
  // Report only on a growth that the log waits for, once it is complete or has a new problem.
  if (growing !== true || (has < sizeMib && problem === undefined)) return;
  reports.push({ type: 'volumeGrown', hostId, uid, sizeMib, ...(problem === undefined ? {} : { problem }) });
}
