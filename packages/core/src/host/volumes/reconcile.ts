/**
 * The reconciler of a host's volumes. It compares what the cluster wants with what is on the disks, and returns the
 * next actions and reports. Pure and level-triggered, like the reconciler of VMs in `reconcile.ts`.
 *
 * It deletes only data that nobody needs: volumes that the log marks as deleted; images that were never written and are
 * not wanted here; old copies, once a newer one was written elsewhere; and the source of a copy. The source is deleted
 * once a VM has run with the copy. If the volume has no VM, it is deleted once the new host has found the copy.
 *
 * A volume counts as removed only when its pool works and has nothing of it. A pool that has failed may still have it.
 */

import type { Command } from '../../machine/command.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { volumeOf } from '../../machine/volume/volume-of.ts';
import { isArriving } from '../../model/live.ts';
import { poolEngine } from '../../model/mirror.ts';
import { isLeaving, streamOf } from '../../model/move.ts';
import { vmVolumes } from '../../model/vm.ts';
import { type HostVolume, madeAt } from '../../model/volume.ts';
import type { FoundVolumes, ObservedVolume, VolumeAction } from '../../ports/volumes.ts';
import { volumeImageOn } from '../images/gate.ts';
import { isBeforeRecovery, isFromLostFuture } from '../lost-future.ts';
import { type ChangeCommand, type ChangeInput, reconcileChanges } from './changes.ts';
import { type CopyCommand, type CopyInput, hasRunWithCopy, hostVolume, isWanted, reconcileCopies } from './copies.ts';

/** Commands from a reconciliation, each with a key that identifies the decision. */
export interface VolumeProposal {
  readonly key: string;
  readonly command:
    | Extract<Command, { type: 'volumesCreated' | 'volumeReport' | 'volumeRemoved' }>
    | CopyCommand
    | ChangeCommand;
}

/** Input of a reconciliation. */
export interface VolumeInput extends CopyInput, ChangeInput, Pick<FoundVolumes, 'failed' | 'unreadable'> {
  /** Whether the disk usage of a volume may be reported again. */
  readonly mayReport: (uid: string, change: number, sizeMib: number) => boolean;
}

/** Result of a reconciliation. */
export interface VolumeReconciliation {
  readonly actions: readonly VolumeAction[];
  readonly proposals: readonly VolumeProposal[];
}

/** Most volumes in one report. */
const REPORTS_PER_COMMAND = 256;
const MIB = 1_048_576;

type Report = Extract<Command, { type: 'volumeReport' }>['reports'][number];

/** Whether nobody needs a volume that was found here. */
function isLeftOver(state: ClusterState, hostId: number, found: ObservedVolume): boolean {
  const known = volumeOf(state, found.uid);
  if (known === undefined) return found.epoch === 0 && !isFromLostFuture(state, madeAt(found.uid));
  const { volume } = known;
  if (volume.place?.hostId === hostId) return false;
  // The host that has the volume may be this one, with its former id.
  if (volume.place !== undefined && state.host(volume.place.hostId) === undefined) return false;
  if (volume.former?.hostId === hostId) return false;
  if (volume.place === undefined || found.epoch > volume.writer) return false;
  // The volume may have moved here in the time that a recovery has lost. Then no other host has this data.
  if (isFromLostFuture(state, found.epoch)) return false;
  return found.epoch < volume.writer || !isBeforeRecovery(state, volume.place.since);
}

/**
 * Whether the source of a copy may be the newest version known to be good. That is so until a VM has run with the copy.
 * For a volume that was copied without a VM, it is so until the new host has found it.
 */
function isNewestKnown({ volume, vm }: NonNullable<ReturnType<typeof volumeOf>>): boolean {
  if (volume.place?.alone === true && volume.usedBytes !== undefined) return false;
  return vm === undefined ? !('deleting' in volume && volume.deleting === true) : !hasRunWithCopy(vm);
}

/** Whether a live move has the volume on this host. Its receiver may open the copy again, so even its name must stay. */
function isReceived(state: ClusterState, hostId: number, uid: string): boolean {
  const vm = volumeOf(state, uid)?.vm;
  return vm !== undefined && (streamOf(vm)?.targetId === hostId || isArriving(vm));
}

/** Runs one reconciliation for one host. */
export function reconcileVolumes(input: VolumeInput): VolumeReconciliation {
  const { state, hostId, observed, copies, failed = [], unreadable = [], isBusy } = input;
  const steps = reconcileCopies(input);
  const actions: VolumeAction[] = [...steps.actions];
  const proposals: VolumeProposal[] = [...steps.proposals];
  const offer = (action: VolumeAction): void => {
    if (!isBusy(action.volume.uid, action)) actions.push(action);
  };
  // A removal also deletes the copy for a move to this host. That copy replaces the old image anyway.
  const removeOld = (volume: Pick<HostVolume, 'uid' | 'pool'>): void => {
    const copy = copies.get(volume.uid);
    if (copy === undefined || !isWanted(state, hostId, copy)) offer({ type: 'remove', volume });
  };
  const isHere = (uid: string): boolean => observed.has(uid) || unreadable.includes(uid);
  const reportRemoved = ({ uid, pool }: HostVolume): void => {
    if (failed.some((one) => one.pool === pool)) return;
    proposals.push({ key: `volumeRemoved/${uid}`, command: { type: 'volumeRemoved', hostId, uid } });
  };
  for (const vm of state.vmsOnHost(hostId)) {
    if (vm.assignment === null || vm.deleting || isLeaving(vm)) continue;
    const { epoch } = vm.assignment;
    const made: string[] = [];
    for (const volume of vmVolumes(vm)) {
      if (volume.created || volume.place?.hostId !== hostId) continue;
      if (volume.mirror !== undefined || poolEngine(state.host(hostId), volume.pool) !== undefined) continue;
      const image = volumeImageOn(state, vm, volume.name, hostId);
      if (observed.has(volume.uid)) made.push(volume.uid);
      else if (image !== undefined) offer({ type: 'create', volume: hostVolume(volume), ...(image && { image }) });
    }
    if (made.length === 0) continue;
    const { name, uid } = vm;
    const command = { type: 'volumesCreated', hostId, name, uid, epoch, volumes: made } as const;
    proposals.push({ key: `volumesCreated/${uid}`, command });
  }
  for (const volume of state.table('volume').all()) {
    if (volume.deleting !== true || volume.place?.hostId !== hostId) continue;
    const { uid } = volume;
    if (isHere(uid) || copies.has(uid)) offer({ type: 'remove', volume: hostVolume(volume) });
    else reportRemoved(volume);
  }
  for (const uid of state.indexes.formerOn(hostId)) {
    const found = volumeOf(state, uid);
    if (found?.volume.former?.hostId !== hostId || isNewestKnown(found)) continue;
    if (isHere(uid)) removeOld(hostVolume(found.volume));
    else reportRemoved(found.volume);
  }
  const changes = reconcileChanges(input);
  for (const action of changes.actions) offer(action);
  for (const command of changes.reports) proposals.push({ key: `${command.type}/${command.uid}`, command });
  proposals.push(...usage(input));
  for (const found of observed.values()) {
    if (!isLeftOver(state, hostId, found)) continue;
    const { uid, pool } = found;
    removeOld({ uid, pool });
  }
  // One action per volume. The first one wins, and later ones are found again if they are still needed.
  const uids = new Set<string>();
  const first = actions.filter(({ volume: { uid } }) => !uids.has(uid) && uids.add(uid));
  return { actions: first.filter(({ volume }) => !isReceived(state, hostId, volume.uid)), proposals };
}

/** The reports about volumes on this host. */
function usage({ state, hostId, observed, mayReport }: VolumeInput): VolumeProposal[] {
  const reports: Report[] = [];
  for (const { uid, epoch, usedBytes } of observed.values()) {
    const { volume: known, vm } = volumeOf(state, uid) ?? {};
    if (known?.place === undefined || !known.created) continue;
    const isHere = known.place.hostId === hostId;
    const isBack = known.place.host === state.host(hostId)?.name && state.host(known.place.hostId) === undefined;
    if (!isHere && !isBack) continue;
    const change = Math.abs(usedBytes - (known.usedBytes ?? 0));
    const isNew = epoch > known.writer || known.usedBytes === undefined || isBack;
    // A restore may follow a stop, and needs to know how much data it keeps.
    const isFinal = vm?.status.phase === 'stopped' && change >= MIB;
    if (isNew || isFinal || (change > 0 && mayReport(uid, change, known.sizeMib)))
      reports.push({ uid, epoch, usedBytes });
  }
  const proposals: VolumeProposal[] = [];
  for (let at = 0; at < reports.length; at += REPORTS_PER_COMMAND) {
    const command = { type: 'volumeReport', hostId, reports: reports.slice(at, at + REPORTS_PER_COMMAND) } as const;
    proposals.push({ key: `volumeReport/${at}`, command });
  }
  return proposals;
}
