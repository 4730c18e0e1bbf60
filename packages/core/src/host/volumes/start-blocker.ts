/**
 * Decides whether a VM may start with the volumes on its host. If an image is missing, a runner would create a new,
 * empty one. So a VM starts only after each volume was found, its creation is in the log, and its image is up to date.
 * For that, the epoch stored beside the image must be at least the volume's `writer`, the epoch of its last writer
 * according to the log.
 */

import { restoreAdvice } from '../../machine/backup/record.ts';
import { originProblem } from '../../machine/snapshot/find.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { hasArrived } from '../../machine/volume/pool-move.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import type { AttachedVolume, VmVolume } from '../../model/volume/volume.ts';
import type { FailedPool, ObservedCopy, ObservedVolume } from '../../ports/volumes.ts';
import type { ActionFailure } from '../attempts.ts';
import { copyToAccept } from './copies.ts';
import { type HostGuests, inUseProblem } from './guest-volumes.ts';

/** The volumes of this host, as the reconciler of VMs sees them. */
export interface VolumeView {
  /** By uid; null before the first observation. */
  readonly observed: ReadonlyMap<string, ObservedVolume> | null;
  /** Copies that are not volumes yet, by uid. */
  readonly copies: ReadonlyMap<string, ObservedCopy>;
  /** The pools that do not work. */
  readonly failed?: readonly FailedPool[] | undefined;
  /** Uids of the volumes that exist, but cannot be read. */
  readonly unreadable?: readonly string[] | undefined;
  /** Why the last attempt to create a volume, or to turn a copy into the volume, failed. */
  failure(uid: string): ActionFailure | undefined;
  /** Whether an action on a volume is in progress. */
  isBusy?(uid: string): boolean;
}

/** Why a VM does not start yet, or must not start. */
export interface StartBlocker {
  readonly phase: 'building' | 'failed';
  readonly reason: string;
  readonly message: string;
}

/** Why an existing volume must not be used. */
export interface VolumeProblem extends StartBlocker {
  readonly reason: 'VolumeMissing' | 'VolumeStale';
}

function recreateAdvice(vm: string, volume: string): string {
  return `to start with an empty one, stop the VM and run n3xctl vm recreate-volumes ${vm} --volume ${volume}`;
}

/** Checks a created volume, as found on the host that should have it. `host` is the name of that host. */
export function volumeProblem(
  vm: string,
  volume: Pick<AttachedVolume, 'declared' | 'uid' | 'name' | 'writer'>,
  found: Pick<ObservedVolume, 'epoch'> | undefined,
  host: string,
): VolumeProblem | undefined {
  const { uid, name, writer } = volume;
  if (found === undefined) {
    const at = volume.declared?.path.startsWith('/') ? ` at ${volume.declared.path}` : '';
    const message = `volume ${name} (${uid}) is missing on ${host}, which should have its data${at}: bring ${at === '' ? 'its disk' : 'that'} back, or, ${recreateAdvice(vm, name)}`;
    return { phase: 'failed', reason: 'VolumeMissing', message };
  }
  if (found.epoch < writer) {
    const message = `volume ${name} (${uid}) on ${host} is outdated: it was last written at epoch ${found.epoch}, but its newest data is from ${writer}. Bring that back, or, ${recreateAdvice(vm, name)}`;
    return { phase: 'failed', reason: 'VolumeStale', message };
  }
  return undefined;
}

/** Why a VM must not start with a volume that is being restored; undefined for other volumes. */
export function originBlocker(state: ClusterState, vm: Vm, volume: VmVolume): StartBlocker | undefined {
  if (volume.origin === undefined) return undefined;
  const sourceProblem = originProblem(state, volume);
  if (sourceProblem !== undefined) {
    const message = `volume ${volume.name} cannot be restored, because ${sourceProblem}, or, ${recreateAdvice(vm.name, volume.name)}`;
    return { phase: 'failed', reason: 'RestoreFailed', message };
  }
  if (volume.problem !== undefined) return { phase: 'failed', reason: 'RestoreFailed', message: volume.problem };
  return { phase: 'building', reason: 'RestoringVolumes', message: `restores its volume ${volume.name}` };
}

/** Why a VM must not start while its volume may be in another pool than the state says. */
function poolMoveBlocker(
  state: ClusterState,
  volume: VmVolume,
  image: ObservedVolume | undefined,
  { failed }: VolumeView,
): StartBlocker | undefined {
  const { name, poolMove } = volume;
  const arrived = image !== undefined && hasArrived(volume, image, state.index) ? image : undefined;
  // The new pool is the one in which the moved image was found, or else the target of a move in its step `switch`.
  const { pool } = arrived ?? (poolMove?.step === 'switch' ? poolMove : {});
  if (pool === undefined) return undefined;
  const failure = failed?.find((one) => one.pool === pool);
  if (failure === undefined)
    return { phase: 'building', reason: 'CopyingVolumes', message: `switches its volume ${name} to the pool ${pool}` };
  const message = `volume ${name} may have switched to the pool ${pool}, which has failed: ${failure.message}. Bring it back`;
  return { phase: 'failed', reason: 'VolumeMissing', message };
}

/** Returns why one volume keeps its VM from starting, if it does. */
function blockerOf(
  state: ClusterState,
  vm: Vm,
  hostId: number,
  volume: VmVolume,
  view: VolumeView,
): StartBlocker | undefined {
  // mirrors/start-blocker.ts decides about these.
  if (volume.mirror !== undefined) return undefined;
  if (view.observed === null) return { phase: 'building', reason: 'CreatingVolumes', message: 'looks for its volumes' };
  if (!volume.created) {
    const failure = view.failure(volume.uid);
    if (failure !== undefined) return { phase: 'failed', reason: failure.reason, message: failure.message };
    return { phase: 'building', reason: 'CreatingVolumes', message: `creates its volume ${volume.name}` };
  }
  // A `declared` volume holds data that the guest's own configuration names. A `release` action copies that data back
  // to the VM's directory, and may still be writing although the log has abandoned it.
  if (
    volume.declared !== undefined &&
    (volume.origin ?? volume.poolMove) === undefined &&
    view.isBusy?.(volume.uid) === true
  )
    return {
      phase: 'building',
      reason: 'CreatingVolumes',
      message: `waits for an operation on its volume ${volume.name}`,
    };
  const { place } = volume;
  if (place?.hostId !== hostId) {
    const message = `volume ${volume.name} (${volume.uid}) is on ${place?.host ?? 'no host'}, not here`;
    return { phase: 'failed', reason: 'VolumeElsewhere', message };
  }
  if (volume.origin !== undefined) return originBlocker(state, vm, volume);
  // Until the copy is in place, an image with the volume's name is an older one.
  if (copyToAccept(volume, hostId, view.copies) !== undefined) {
    const failure = view.failure(volume.uid);
    if (failure !== undefined) return { phase: 'failed', reason: failure.reason, message: failure.message };
    const message = `puts the copy of its volume ${volume.name} in place`;
    return { phase: 'building', reason: 'CopyingVolumes', message };
  }
  const image = view.observed.get(volume.uid);
  const switching = poolMoveBlocker(state, volume, image, view);
  if (switching !== undefined) return switching;
  // An image in another pool is one that the volume has left.
  const found = image?.pool === volume.pool ? image : undefined;
  const failedPool = view.failed?.find(({ pool }) => pool === volume.pool);
  if (found === undefined && failedPool !== undefined) {
    const message = `volume ${volume.name} (${volume.uid}) is in the pool ${volume.pool} of ${place.host}, which has failed: ${failedPool.message}. Bring it back, or, ${recreateAdvice(vm.name, volume.name)}`;
    return { phase: 'failed', reason: 'VolumeMissing', message };
  }
  if (found === undefined && view.unreadable?.includes(volume.uid) === true) {
    const message = `volume ${volume.name} (${volume.uid}) is in the pool ${volume.pool} of ${place.host}, but its stamp.json is gone, or a file cannot be read. Repair that, or, ${recreateAdvice(vm.name, volume.name)}`;
    return { phase: 'failed', reason: 'VolumeMissing', message };
  }
  // The guest sees the size of a disk when it boots. If the disk cannot grow, it boots with the old size.
  const mustGrow =
    found?.fsType !== 'folder' && (found?.sizeMib ?? volume.sizeMib) < volume.sizeMib && vm.moving === undefined;
  if (mustGrow && view.failure(volume.uid) === undefined) {
    return { phase: 'building', reason: 'GrowingVolumes', message: `enlarges its volume ${volume.name}` };
  }
  const problem = volumeProblem(vm.name, volume, found, place.host);
  return problem && { ...problem, message: `${problem.message}${restoreAdvice(vm)}` };
}

/** Why the VM must not start with its current volumes; undefined when it may. */
export function volumeBlocker(state: ClusterState, vm: Vm, hostId: number, view: VolumeView): StartBlocker | undefined {
  for (const volume of vmVolumes(vm)) {
    const blocker = blockerOf(state, vm, hostId, volume, view);
    if (blocker !== undefined) return blocker;
  }
  return undefined;
}

/** Why the VM must not start while another guest has one of its volumes; undefined when none has. */
export function inUseBlocker(host: HostGuests, vm: Vm): StartBlocker | undefined {
  const [message] = vmVolumes(vm).flatMap(({ uid }) => inUseProblem(host, uid, vm) ?? []);
  return message === undefined ? undefined : { phase: 'failed', reason: 'VolumeInUse', message };
}
