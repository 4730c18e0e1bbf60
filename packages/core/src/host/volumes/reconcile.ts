/**
 * The reconciler of a host's volumes. It compares what the cluster wants with what is on the disks, and returns the
 * next actions and reports. Pure: it decides from the current situation alone.
 *
 * It deletes only data that nobody needs: volumes that the log marks as deleted; images that were never written and are
 * not wanted here; old copies, once a newer one was written elsewhere; and the source of a copy. The source is deleted
 * once a VM has run with the copy. If the volume has no VM, it is deleted once the new host has found the copy.
 *
 * A volume counts as removed only when its pool works and has nothing of it. A pool that has failed may still have it.
 *
 * In the log, a volume's `place` names its host, `former` the host that still has the source of its last move, and
 * `writer` the epoch of its last writer. On a disk, an image's `epoch` is that of its own last writer, or 0 if it was
 * never written.
 */

import type { Command } from '../../machine/command.ts';
import { inForce } from '../../machine/in-force.ts';
import { isForMirror } from '../../machine/mirror/awaited.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { volumeOf } from '../../machine/volume/volume-of.ts';
import { isArriving } from '../../model/move/live.ts';
import { isLeaving, streamOf } from '../../model/move/move.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { poolNames } from '../../model/volume/pool.ts';
import { createdIndexOf, type HostVolume } from '../../model/volume/volume.ts';
import type { FoundVolumes, ObservedVolume, VolumeAction } from '../../ports/volumes.ts';
import { volumeImageOn } from '../images/start-blocker.ts';
import { isBeforeRecovery, isLostOrUnapplied } from '../lost-future.ts';
import { type ChangeCommand, type ChangeInput, reconcileChanges } from './changes.ts';
import { type CopyCommand, hasRunWithCopy, hostVolume, isCopyWanted, offer, reconcileCopies } from './copies.ts';
import { type PoolMoveCommand, type PoolMoveFacts, reconcilePoolMoves } from './pool-moves.ts';
import { type TransferInput, transferStep } from './transfer.ts';

/** Commands from a reconciliation, each with a key that identifies the decision. */
export interface VolumeProposal {
  readonly key: string;
  readonly command:
    | Extract<Command, { type: 'volumesCreated' | 'volumeReport' | 'volumeRemoved' | 'vmVolumesTransferred' }>
    | CopyCommand
    | ChangeCommand
    | PoolMoveCommand;
}

/** Input of a reconciliation. */
export interface VolumeInput extends TransferInput, ChangeInput, Pick<FoundVolumes, 'failed' | 'unreadable'> {
  /** Whether the disk usage of a volume may be reported again, now that it has changed by `change` bytes. */
  readonly mayReport: (uid: string, change: number, sizeMib: number) => boolean;
  /** Whether a disk has a volume with this uid, even with the mark of another cluster or host. */
  readonly isFound?: (uid: string) => boolean;
  /** Without these, no volume moves to another pool. */
  readonly poolMoves?: PoolMoveFacts;
}

/** Result of a reconciliation. */
export interface VolumeReconciliation {
  readonly actions: VolumeAction[];
  readonly proposals: VolumeProposal[];
}

/** Maximum number of volumes in one report. */
const REPORTS_PER_COMMAND = 256;
const MIB = 1_048_576;

type Report = Extract<Command, { type: 'volumeReport' }>['reports'][number];

/** Whether nobody needs a volume that was found here. */
function isLeftOver(state: ClusterState, hostId: number, found: ObservedVolume): boolean {
  const recorded = volumeOf(state, found.uid);
  if (recorded === undefined) return found.epoch === 0 && !isLostOrUnapplied(state, createdIndexOf(found.uid));
  const { volume } = recorded;
  if (volume.place?.hostId === hostId) return false;
  // The recorded host has left the cluster. It may be this very host, which has joined again with a new id.
  if (volume.place !== undefined && state.host(volume.place.hostId) === undefined) return false;
  if (volume.former?.hostId === hostId) return false;
  if (volume.place === undefined || found.epoch > volume.writer) return false;
  // The volume may have moved here in the time that a recovery has lost. Then no other host has this data.
  if (isLostOrUnapplied(state, found.epoch)) return false;
  // Delete an older image. One with the same epoch goes only if the volume got its place after the last recovery.
  return found.epoch < volume.writer || !isBeforeRecovery(state, volume.place.since);
}

/**
 * Whether the source of a copy may still be the newest version that is known to be good. It is until a VM has run with
 * the copy or, for a volume that was copied without a VM, until the new host has found the copy.
 */
function isNewestKnown({ volume, vm }: NonNullable<ReturnType<typeof volumeOf>>): boolean {
  // `alone` means that the volume was moved without a VM. A reported `usedBytes` shows that the new host has found it.
  if (volume.place?.alone === true && volume.usedBytes !== undefined && !volume.missing) return false;
  return vm === undefined ? !('deleting' in volume && volume.deleting === true) : !hasRunWithCopy(vm);
}

/**
 * Whether a live migration is bringing the volume to this host. The receiving QEMU may reopen the copy, so not even its
 * name may change.
 */
function isReceivedLive(state: ClusterState, hostId: number, uid: string): boolean {
  const vm = volumeOf(state, uid)?.vm;
  return vm !== undefined && (streamOf(vm)?.targetId === hostId || isArriving(vm));
}

/** Runs one reconciliation for one host. */
export function reconcileVolumes(input: VolumeInput): VolumeReconciliation {
  const { state, hostId } = input;
  const steps: VolumeReconciliation = reconcileCopies(input);
  for (const vm of state.vmsOnHost(hostId)) {
    if (vm.volumeTransfer === undefined) createVolumes(input, steps, vm);
    else transferVolumes(input, steps, vm);
  }
  moveBetweenPools(input, steps);
  removeDeleted(input, steps);
  removeCopySources(input, steps);
  restoreAndGrow(input, steps);
  steps.proposals.push(...usageReports(input));
  removeLeftOvers(input, steps);
  const actions = firstPerVolume(steps.actions).filter(({ volume }) => !isReceivedLive(state, hostId, volume.uid));
  return { actions, proposals: steps.proposals };
}

/** A volume gets one action at a time. A later reconciliation finds the others again if they are still needed. */
function firstPerVolume(actions: readonly VolumeAction[]): VolumeAction[] {
  const uids = new Set<string>();
  return actions.filter(({ volume: { uid } }) => !uids.has(uid) && uids.add(uid));
}

/** Creates the missing volumes of a VM, and reports the new ones. */
function createVolumes(input: VolumeInput, steps: VolumeReconciliation, vm: Vm): void {
  const { state, hostId, observed } = input;
  if (vm.assignment === null || vm.deleting || isLeaving(vm)) return;
  const { epoch } = vm.assignment;
  const createdUids: string[] = [];
  for (const volume of vmVolumes(vm)) {
    if (volume.created || volume.place?.hostId !== hostId) continue;
    if (isForMirror(state, volume)) continue;
    const image = volumeImageOn(state, vm, volume.name, hostId);
    if (observed.has(volume.uid)) createdUids.push(volume.uid);
    else if (image !== undefined)
      offer(input, steps, { type: 'create', volume: hostVolume(volume), ...(image && { image }) });
  }
  if (createdUids.length === 0) return;
  const { name, uid } = vm;
  const command = { type: 'volumesCreated', hostId, name, uid, epoch, volumes: createdUids } as const;
  steps.proposals.push({ key: `volumesCreated/${uid}`, command });
}

function transferVolumes(input: VolumeInput, steps: VolumeReconciliation, vm: Vm): void {
  const step = transferStep(input, vm);
  if (step === undefined) return;
  if ('action' in step) offer(input, steps, step.action);
  else steps.proposals.push({ key: `vmVolumesTransferred/${vm.uid}`, command: step.report });
}

function moveBetweenPools(input: VolumeInput, steps: VolumeReconciliation): void {
  if (input.poolMoves === undefined) return;
  const { actions, reports } = reconcilePoolMoves({ ...input, ...input.poolMoves });
  for (const action of actions) offer(input, steps, action);
  for (const command of reports) steps.proposals.push({ key: `${command.type}/${command.uid}`, command });
}

/**
 * Returns the volume with the pool in which its image was found. An old image may be left in a pool that the volume has
 * moved out of.
 */
function withFoundPool({ observed }: VolumeInput, volume: HostVolume): HostVolume {
  return { ...hostVolume(volume), pool: observed.get(volume.uid)?.pool ?? volume.pool };
}

function removeDeleted(input: VolumeInput, steps: VolumeReconciliation): void {
  const { state, hostId, copies } = input;
  for (const volume of state.table('volume').all()) {
    if (volume.deleting !== true || volume.place?.hostId !== hostId) continue;
    const { uid } = volume;
    if (volume.poolMove !== undefined) continue;
    if (isOnDisk(input, uid) || copies.has(uid))
      offer(input, steps, { type: 'remove', volume: withFoundPool(input, volume) });
    else reportRemoved(input, steps, volume);
  }
}

/** Removes the originals of volumes that have moved to another host. */
function removeCopySources(input: VolumeInput, steps: VolumeReconciliation): void {
  const { state, hostId } = input;
  for (const uid of state.indexes.oldCopiesOn(hostId)) {
    const found = volumeOf(state, uid);
    if (found?.volume.former?.hostId !== hostId || isNewestKnown(found)) continue;
    if (isOnDisk(input, uid)) removeOld(input, steps, withFoundPool(input, found.volume));
    else reportRemoved(input, steps, found.volume);
  }
}

function restoreAndGrow(input: VolumeInput, steps: VolumeReconciliation): void {
  const changes = reconcileChanges(input);
  for (const action of changes.actions) offer(input, steps, action);
  for (const command of changes.reports) steps.proposals.push({ key: `${command.type}/${command.uid}`, command });
}

function removeLeftOvers(input: VolumeInput, steps: VolumeReconciliation): void {
  const { state, hostId, observed } = input;
  for (const found of observed.values()) {
    if (!isLeftOver(state, hostId, found)) continue;
    const { uid, pool } = found;
    removeOld(input, steps, { uid, pool });
  }
}

/** Removes an old image, unless the volume is moving back here: a removal would delete that copy, which replaces the image. */
function removeOld(input: VolumeInput, steps: VolumeReconciliation, volume: Pick<HostVolume, 'uid' | 'pool'>): void {
  const { state, hostId, copies } = input;
  const copy = copies.get(volume.uid);
  if (copy === undefined || !isCopyWanted(state, hostId, copy)) offer(input, steps, { type: 'remove', volume });
}

function isOnDisk({ observed, unreadable = [] }: VolumeInput, uid: string): boolean {
  return observed.has(uid) || unreadable.includes(uid);
}

function reportRemoved(
  { hostId, failed = [] }: VolumeInput,
  steps: VolumeReconciliation,
  { uid, pool }: HostVolume,
): void {
  if (failed.some((one) => one.pool === pool)) return;
  steps.proposals.push({ key: `volumeRemoved/${uid}`, command: { type: 'volumeRemoved', hostId, uid } });
}

/**
 * Yields a report for each volume that has vanished from this host. Only stopped and failed VMs count, because other
 * volumes may be newer than the last observation.
 */
function* newlyMissing(input: VolumeInput): Generator<Report> {
  const { state, hostId, copies, failed = [] } = input;
  const host = state.host(hostId);
  if (host === undefined) return;
  for (const vm of state.vmsOnHost(hostId)) {
    if (vm.status.phase !== 'stopped' && vm.status.phase !== 'failed') continue;
    for (const { uid, pool, created, origin, mirror, missing } of vmVolumes(vm)) {
      if (!created || (origin ?? mirror ?? missing) !== undefined || isOnDisk(input, uid) || copies.has(uid)) continue;
      const poolWorks = poolNames(host).includes(pool) && !failed.some((one) => one.pool === pool);
      if (poolWorks && input.isFound?.(uid) !== true) yield { uid, epoch: 0, usedBytes: 0, missing: true };
    }
  }
}

/** Yields a report for each missing volume whose image is back, although the host cannot read it yet. */
function* returnedButUnreadable({ state, hostId, unreadable = [] }: VolumeInput): Generator<Report> {
  for (const uid of unreadable) {
    const volume = volumeOf(state, uid)?.volume;
    if (volume?.missing && volume.place?.hostId === hostId) yield { uid, epoch: 0, usedBytes: 0 };
  }
}

/** Returns the reports about the volumes on this host: disk usage, last writer, and whether they are missing. */
function usageReports(input: VolumeInput): VolumeProposal[] {
  const { state, hostId, observed, mayReport } = input;
  const reports = [...newlyMissing(input), ...returnedButUnreadable(input)];
  for (const { uid, epoch, usedBytes, way } of observed.values()) {
    const { volume: known, vm } = volumeOf(state, uid) ?? {};
    if (known?.place === undefined || !known.created) continue;
    const isHere = known.place.hostId === hostId;
    // The volume is recorded on this host's name, but under the id that it had before it left and joined again.
    const isOnFormerId = known.place.host === state.host(hostId)?.name && state.host(known.place.hostId) === undefined;
    if (!isHere && !isOnFormerId) continue;
    const change = Math.abs(usedBytes - (known.usedBytes ?? 0));
    const hasNews = epoch > known.writer || known.usedBytes === undefined || known.missing || isOnFormerId;
    // A restore may follow a stop, and needs to know how much data it keeps.
    const hasChangedUntilStop = vm?.status.phase === 'stopped' && change >= MIB;
    if (
      hasNews ||
      hasChangedUntilStop ||
      (way !== undefined && way !== known.way && inForce(state, 9)) ||
      (change > 0 && mayReport(uid, change, known.sizeMib))
    )
      reports.push({ uid, epoch, usedBytes, ...(way && { way }) });
  }
  const proposals: VolumeProposal[] = [];
  for (let at = 0; at < reports.length; at += REPORTS_PER_COMMAND) {
    const command = { type: 'volumeReport', hostId, reports: reports.slice(at, at + REPORTS_PER_COMMAND) } as const;
    proposals.push({ key: `volumeReport/${at}`, command });
  }
  return proposals;
}
