/**
 * Decides which other host may read a volume's data: only the target of its move to another host, and only while nobody
 * writes to it. A move is identified by the log index that began it.
 */

import type { ClusterState } from '../../machine/state/state.ts';
import { volumeOf } from '../../machine/volume/volume-of.ts';
import { isExpectedOn, moveOf } from '../../model/move/move.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { HostVolume, StoredVolume, VmVolume } from '../../model/volume/volume.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import { isOwnMark, ownMarks } from '../marks.ts';
import { hostVolume } from './copies.ts';
import { inUseProblem } from './guest-volumes.ts';

/** A request from the target of a move. */
export interface VolumeRequest {
  readonly uid: string;
  /** Raft index at which the move began. */
  readonly move: number;
}

/**
 * The volume to read, or the reason for a refusal. A host with an outdated state may refuse a valid request, so the
 * reader should retry.
 */
export type ServedVolume =
  { readonly ok: true; readonly volume: HostVolume } | { readonly ok: false; readonly message: string };

/** The host that has the volume. */
export interface ServingHost {
  readonly hostId: number;
  readonly state: ClusterState;
  /** The driver's last observation; null before the first one. */
  readonly observed: readonly ObservedVm[] | null;
}

/**
 * Whether `readerId` may read a volume of this host. Check again during the transfer, because the move may be
 * cancelled.
 */
export function servedVolume(host: ServingHost, readerId: number, { uid, move }: VolumeRequest): ServedVolume {
  const found = volumeOf(host.state, uid);
  if (found === undefined) return { ok: false, message: `volume ${uid} is not known here` };
  const { volume, vm } = found;
  const refusal =
    vm === undefined
      ? detachedRefusal(host, readerId, volume, move)
      : attachedRefusal(host, readerId, volume, vm, move);
  const message = refusal ?? inUseProblem({ ...host, observed: host.observed ?? [] }, uid, vm);
  return message === undefined ? { ok: true, volume: hostVolume(volume) } : { ok: false, message };
}

function notMovingText(uid: string, readerId: number): string {
  return `volume ${uid} does not move to host ${readerId}`;
}

function attachedRefusal(
  { hostId }: ServingHost,
  readerId: number,
  { uid }: VmVolume | StoredVolume,
  vm: Vm,
  move: number,
) {
  const now = moveOf(vm);
  if (vm.assignment?.hostId !== hostId || now?.index !== move || now.targetId !== readerId)
    return notMovingText(uid, readerId);
  return now.step === 'copy' ? undefined : `VM ${vm.name}, which has volume ${uid}, may still be running`;
}

function detachedRefusal(host: ServingHost, readerId: number, volume: VmVolume | StoredVolume, move: number) {
  const { uid, place } = volume;
  const now = 'moving' in volume ? volume.moving : undefined;
  if (place?.hostId !== host.hostId || now?.index !== move || now.targetId !== readerId)
    return notMovingText(uid, readerId);
  if (host.observed === null) return `this host has not checked yet whether anybody writes to volume ${uid}`;
  const writer = host.observed.find((vm) => isStray(host, vm));
  return (
    writer && `VM ${writer.name} still runs on this host without being assigned to it: it may write to volume ${uid}`
  );
}

/**
 * Whether a process runs here that the cluster does not know. That happens when a host is removed from the cluster
 * while its VMs keep running, and then joins again. The process may use volumes that have no VM any more.
 */
function isStray({ state, hostId }: ServingHost, { name, managed, process }: ObservedVm): boolean {
  if (process === undefined || managed === undefined) return false;
  const own = ownMarks(state, hostId);
  // A VM that another cluster left here has its own volumes.
  if (own !== undefined && managed.mark !== undefined && !isOwnMark(own, managed.mark)) return false;
  const vm = state.vm(name);
  return vm?.uid !== managed.uid || !isExpectedOn(vm, hostId);
}
