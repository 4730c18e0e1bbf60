/** Changes of an existing volume that need no stop of its VM: its size, its replicas and its scheduled snapshots. */

import { ERROR_CODES } from '../../base/errors.ts';
import { NONE } from '../../base/none.ts';
import type { VolumeMirror } from '../../model/mirror/mirror.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import { maxRetained } from '../../model/snapshot/retention.ts';
import { SNAPSHOTS_MAX } from '../../model/snapshot/snapshot.ts';
import { isMachineVolume } from '../../model/vm/boot-limits.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { type Protection, type ProtectionChanges, protectionSchema } from '../../model/volume/protection.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import { busyProblem } from '../activity/busy.ts';
import { dataQuotaRefusal, quotaRefusal } from '../project/quota.ts';
import type { OwnedVolume } from '../snapshot/find.ts';
import { poolProblem, replicaPoolProblem } from '../snapshot/request.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import type { VolumeCommand } from './commands.ts';
import { roomProblem, spaceShortage } from './room.ts';
import { sourceOf } from './source.ts';
import { unknownVolume, volumeOf } from './volume-of.ts';

type Changes = {
  readonly [K in 'sizeMib' | 'growing' | 'origin' | 'madeFrom' | 'problem' | 'protection']?: VmVolume[K] | undefined;
};

/** The volume with these fields changed. An undefined one is removed. */
function withChanges<T extends VmVolume>(volume: T, changes: Changes): T {
  const next = { ...volume, ...changes, sizeMib: changes.sizeMib ?? volume.sizeMib };
  for (const key of ['growing', 'origin', 'madeFrom', 'problem', 'protection'] as const)
    if (next[key] === undefined) delete next[key];
  return next;
}

function withChanged(vm: Vm, uid: string, changes: Changes): Vm {
  return { ...vm, volumes: vmVolumes(vm).map((one) => (one.uid === uid ? withChanges(one, changes) : one)) };
}

/**
 * Stores the changed volume: in its VM, or as its own record if it is detached. Only a detached volume has a `kind`.
 */
function putChanges(tx: Transaction, { volume, vm }: OwnedVolume, changes: Changes): void {
  if (vm !== undefined) tx.put(withChanged(vm, volume.uid, changes));
  else if ('kind' in volume) tx.put(withChanges(volume, changes));
}

/** Why the quotas of its project do not let a volume change. `what` completes the message, as in `get 2G for data`. */
function changeQuotaRefusal(
  state: ClusterState,
  { volume, vm }: OwnedVolume,
  changes: Changes,
  what: string,
): Verdict | undefined {
  if (vm !== undefined) return quotaRefusal(state, vm, withChanged(vm, volume.uid, changes), what);
  if (!('formerVm' in volume)) return undefined;
  const growth = { before: [volume], after: [withChanges(volume, changes)] };
  return dataQuotaRefusal(state, volume.formerVm, `volume ${volume.uid} cannot ${what}`, growth);
}

/** Why a mirrored volume cannot grow now. Only an open device can grow, and on DRBD only together with its peer. */
function mirrorGrowProblem({ peer }: VolumeMirror, volume: VmVolume, vm: Vm | undefined): string | undefined {
  if (vm === undefined)
    return `it is mirrored, and grows only in a VM: attach it with \`n3xctl volume attach ${volume.uid} VM\``;
  if (volume.origin !== undefined) return 'it is being restored: try again when that is done';
  return peer?.inSync === false
    ? `its image on ${peer.host} is out of date: try again when that is in sync`
    : undefined;
}

/** Why a volume cannot grow to this size now; undefined if it can. */
function growProblem(state: ClusterState, { volume, vm }: OwnedVolume, sizeMib: number): string | undefined {
  if (volume.fsType === 'folder') return 'it is a folder, which can take all free space of its file system';
  if (sizeMib < volume.sizeMib) {
    return `it has ${formatSizeMib(volume.sizeMib)}, and volumes never shrink: copy its data to a smaller one in the guest`;
  }
  const mirrored = volume.mirror && mirrorGrowProblem(volume.mirror, volume, vm);
  if (mirrored !== undefined) return mirrored;
  if (!volume.created) return 'it does not exist yet: its host creates it before the VM first starts';
  const busy = vm && busyProblem(state, vm, 'growth', `VM ${vm.name}`);
  if (busy !== undefined) return busy;
  if ('deleting' in volume && volume.deleting === true) return 'it is being deleted';
  if (volume.poolMove !== undefined || ('moving' in volume && volume.moving !== undefined)) {
    return 'it is moving: try again when it has arrived';
  }
  const hostId = volume.place?.hostId ?? NONE;
  if (state.host(hostId) === undefined) return `its host ${volume.place?.host} has left the cluster`;
  const more = [{ pool: volume.pool, sizeMib: sizeMib - volume.sizeMib }];
  const peer = state.host(volume.mirror?.peer?.hostId);
  const peerProblem = peer && roomProblem(state, peer, more);
  if (peerProblem !== undefined) return `its peer ${peer?.name} ${peerProblem}`;
  for (const host of [hostId, ...(vm?.replication?.hostIds ?? [])].flatMap((id) => state.host(id) ?? [])) {
    // Replica hosts are checked only for space. A failed pool there must not keep the volume from growing.
    const spaceProblem = (host.id === hostId ? roomProblem : spaceShortage)(state, host, more);
    if (spaceProblem !== undefined)
      return `${host.name}${host.id === hostId ? '' : ', which holds its replicas,'} ${spaceProblem}`;
  }
  return undefined;
}

/** Why a volume cannot get this larger size. Undefined if it can. */
export function growRefusal(state: ClusterState, found: OwnedVolume, sizeMib: number): Verdict | undefined {
  const { uid, name } = found.volume;
  const size = formatSizeMib(sizeMib);
  const problem = growProblem(state, found, sizeMib);
  if (problem !== undefined) return no(ERROR_CODES.refused, `volume ${name} cannot get ${size}: ${problem}`, { uid });
  return changeQuotaRefusal(state, found, { sizeMib }, `get ${size} for ${name}`);
}

/** `volumeGrow`. The VM's spec keeps the size at creation, because a change there would rebuild and restart the VM. */
export function applyVolumeGrow(tx: Transaction, { uid, sizeMib }: VolumeCommand<'volumeGrow'>): Verdict {
  const found = volumeOf(tx.state, uid);
  if (found === undefined) return unknownVolume(uid);
  const { volume } = found;
  if (sizeMib === volume.sizeMib) return unchanged();
  const refusal = growRefusal(tx.state, found, sizeMib);
  if (refusal !== undefined) return refusal;
  putChanges(tx, found, { sizeMib, growing: true });
  const mirror = tx.state.table('mirror').get(volume.mirror?.name);
  if (mirror !== undefined) tx.put({ ...mirror, sizeMib });
  const message = `${volume.name} grows from ${formatSizeMib(volume.sizeMib)} to ${formatSizeMib(sizeMib)}`;
  tx.event({ kind: 'volume', name: uid }, 'Growing', message);
  return done();
}

/** Why a volume cannot get these settings for replicas, snapshots and backups (its `protection`). */
function settingsProblem(
  state: ClusterState,
  { volume, vm }: OwnedVolume,
  changes: ProtectionChanges,
): string | undefined {
  const { replicateSeconds, snapshotSeconds, retention } = changes;
  if (changes.backup === false && isMachineVolume(volume))
    return 'it is small, and a restored guest may not boot without it, so every backup has it';
  if (replicateSeconds === 0 && vm?.spec.maxLossSeconds !== undefined) {
    return `VM ${vm.name} has a limit for lost data, which needs replicas: remove its --max-loss first`;
  }
  const replicates = (replicateSeconds ?? 0) > 0;
  if (replicates && vm === undefined) return 'only volumes of a VM are replicated: attach it first';
  if (replicates && vm?.spec.disposable === true) return `VM ${vm.name} is disposable, so its data is not kept`;
  if ((replicates || snapshotSeconds) && volume.declared?.isShared)
    return 'others use that folder too, so only backups have its files';
  const maxKept = maxRetained(retention ?? {});
  if (maxKept >= SNAPSHOTS_MAX)
    return `that keeps up to ${maxKept} snapshots, and a volume can have ${SNAPSHOTS_MAX - 1}`;
  // A replica is a snapshot of all volumes of the VM. Scheduled snapshots concern only this volume.
  const snapshotted = replicates && vm !== undefined ? vmVolumes(vm) : (snapshotSeconds ?? 0) > 0 ? [volume] : [];
  const problemOf = (one: VmVolume) =>
    replicates && !(one === volume && snapshotSeconds)
      ? replicaPoolProblem(state, vm, one, true)
      : poolProblem(state, one, vm !== undefined);
  return snapshotted.map((one) => (one.created ? problemOf(one) : undefined)).find(Boolean);
}

/** Applies `volumeSet`. In `changes`, an absent value keeps a setting, and null resets it to its default. */
export function applyVolumeSet(tx: Transaction, { uid, changes }: VolumeCommand<'volumeSet'>): Verdict {
  const found = volumeOf(tx.state, uid);
  if (found === undefined) return unknownVolume(uid);
  const { volume } = found;
  const given = Object.entries(changes).filter(([, value]) => value !== undefined);
  const merged = Object.entries({ ...volume.protection, ...Object.fromEntries(given) });
  const next: Protection = protectionSchema.parse(Object.fromEntries(merged.filter(([, value]) => value !== null)));
  if (same(next, volume.protection ?? {})) return unchanged();
  const problem = settingsProblem(tx.state, found, changes);
  if (problem !== undefined)
    return no(ERROR_CODES.refused, `volume ${volume.name} cannot get these settings: ${problem}`, { uid });
  const protection = Object.keys(next).length === 0 ? undefined : next;
  const exceeded = changeQuotaRefusal(tx.state, found, { protection }, `keep that many snapshots of ${volume.name}`);
  if (exceeded !== undefined) return exceeded;
  putChanges(tx, found, { protection });
  tx.event(
    { kind: 'volume', name: uid },
    'SettingsChanged',
    `${volume.name} has new settings for replicas, snapshots or backups`,
  );
  return done();
}

/** Records why a host cannot restore or grow a volume. */
function noteProblem(tx: Transaction, found: OwnedVolume, verb: string, problem: string): Verdict {
  const { uid, name, place, problem: before } = found.volume;
  if (before === problem) return unchanged();
  putChanges(tx, found, { problem });
  const message = `${place?.host} cannot ${verb} ${name}, and keeps trying: ${problem}`;
  if (before === undefined) tx.event({ kind: 'volume', name: uid }, 'VolumeFailed', message, 'warning');
  return done();
}

/** Applies `volumeRestored`: the host has filled the volume from its `origin`, or says why it cannot. */
export function applyVolumeRestored(tx: Transaction, command: VolumeCommand<'volumeRestored'>): Verdict {
  const found = volumeOf(tx.state, command.uid);
  if (found?.volume.origin === undefined || found.volume.place?.hostId !== command.hostId) return unchanged();
  const verb = found.volume.origin.type === 'empty' ? 'create' : 'restore';
  if (command.problem !== undefined) return noteProblem(tx, found, verb, command.problem);
  const madeFrom = sourceOf(tx.state, found);
  putChanges(tx, found, { origin: undefined, madeFrom, problem: undefined });
  return done();
}

/** `volumeGrown`. If the image is larger than the log knows, the volume takes on the image's size. */
export function applyVolumeGrown(tx: Transaction, command: VolumeCommand<'volumeGrown'>): Verdict {
  const found = volumeOf(tx.state, command.uid);
  if (found?.volume.place?.hostId !== command.hostId) return unchanged();
  const { uid, sizeMib } = command;
  if (sizeMib > found.volume.sizeMib && command.problem === undefined) {
    putChanges(tx, found, { sizeMib, growing: undefined, problem: undefined });
    const message = `${found.volume.name} has ${formatSizeMib(sizeMib)} on its disk, and not ${formatSizeMib(found.volume.sizeMib)}`;
    tx.event({ kind: 'volume', name: uid }, 'SizeFound', message);
    return done();
  }
  if (found.volume.growing !== true || found.volume.sizeMib !== sizeMib) return unchanged();
  if (command.problem !== undefined) return noteProblem(tx, found, 'grow', command.problem);
  putChanges(tx, found, { growing: undefined, problem: undefined });
  return done();
}
