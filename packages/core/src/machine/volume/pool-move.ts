/**
 * Moves a volume to another pool of its host. The host copies it, asks for permission to switch, and switches with one
 * rename on its disk. The log then records that rename. docs/internals/decisions/pool-moves.md has the reasons.
 *
 * A field `move`, of an image or of a volume's `place`, is the log index at which the move that brought the data there
 * began. Of two images, the one with the higher index is newer.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Host } from '../../model/host/host.ts';
import { poolEngine } from '../../model/mirror/mirror.ts';
import { isMachineVolume, TPM_VOLUME } from '../../model/vm/boot-limits.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { commandsText } from '../../model/vm/ways-around.ts';
import { cannotReplicateLive, namedHypervisor, poolAbilities, poolNames } from '../../model/volume/pool.ts';
import type { PoolMove, VmVolume } from '../../model/volume/volume.ts';
import { holdsFiles } from '../../model/volume/volume.ts';
import { busyProblem } from '../activity/busy.ts';
import { jobFilling } from '../backup/queue.ts';
import { inForce } from '../in-force.ts';
import type { OwnedVolume } from '../snapshot/find.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import type { VolumeCommand } from './commands.ts';
import { foundInUseProblem } from './differing.ts';
import { notStoppedRefusal } from './quiet.ts';
import { roomProblem, spaceShortage, volatileProblem } from './room.ts';
import { unknownVolume, volumeOf } from './volume-of.ts';

/** A move fails after this many permitted switches that did not happen. */
const SWITCHES_MAX = 3;

type Changes = Partial<Pick<VmVolume, 'pool' | 'place' | 'poolMove' | 'poolMoveFailure'>>;

/** Stores a volume with these changes. `poolMove` and `poolMoveFailure` are cleared, unless `changes` has them. */
function storeVolume(tx: Transaction, { volume, vm }: OwnedVolume, changes: Changes): void {
  const changed = <T extends VmVolume>(before: T): T => {
    const next = { ...before };
    delete next.poolMove;
    delete next.poolMoveFailure;
    return { ...next, ...changes };
  };
  if (vm !== undefined) tx.put({ ...vm, volumes: vmVolumes(vm).map((one) => (one === volume ? changed(one) : one)) });
  else if ('kind' in volume) tx.put(changed(volume));
}

function addVolumeEvent(
  tx: Transaction,
  { uid, name }: VmVolume,
  reason: string,
  what: string,
  level?: 'warning',
): void {
  tx.event({ kind: 'volume', name: uid }, reason, `${name} ${what}`, level);
}

/** Why only a stopped VM can move this volume; undefined when a running one can. */
function whyOnlyStopped(state: ClusterState, { spec: { source }, status }: Vm, volume: VmVolume): string | undefined {
  if (holdsFiles(volume.fsType) || volume.declared?.path.startsWith('/'))
    return 'a folder, or an image outside the directory, changes its pool only at rest';
  if (volume.name === TPM_VOLUME.name) return 'the state of a TPM cannot move while its VM runs';
  // Only the host knows the hypervisor of a flake, and which disks of cloud-hypervisor have a storage daemon.
  const mayBeServed = source.kind === 'inline' && source.hypervisor === 'cloud-hypervisor' && inForce(state, 9);
  if (source.kind === 'inline' && source.hypervisor !== 'qemu' && !mayBeServed)
    return `${source.hypervisor} cannot move the disk of a running VM`;
  return status.phase === 'failed' ? 'its VM has failed, and may start at any time' : undefined;
}

/** Why the state of its VM keeps a volume from moving to another pool now. */
function vmProblem(state: ClusterState, vm: Vm, volume: VmVolume): string | undefined {
  const { name } = vm;
  const mayRun = vm.power === 'running' || notStoppedRefusal(state, vm, '') !== undefined;
  const why = mayRun ? whyOnlyStopped(state, vm, volume) : undefined;
  return why && `${why}: first run \`n3xctl vm stop ${name} --wait\``;
}

/** Why a volume cannot move to any pool now. */
function volumeProblem(state: ClusterState, { volume, vm }: OwnedVolume, host: Host): string | undefined {
  const { uid, former } = volume;
  const busy = vm && busyProblem(state, vm, 'poolMove', `VM ${vm.name}`);
  if (busy !== undefined) return busy;
  if ('kind' in volume && volume.deleting === true) return 'it is being deleted';
  if ('kind' in volume && volume.moving !== undefined) return 'it moves to another host: wait until it is there';
  if (volume.origin !== undefined || jobFilling(state, uid) !== undefined) return 'it is being restored: wait for that';
  if (volume.growing === true) return 'it is growing: wait for that';
  if (!host.reachable) return `its host ${host.name} is unreachable: bring that back first`;
  // The old copy from a move between hosts must go first, because its record does not name a pool of its own.
  if (former !== undefined && state.host(former.hostId) !== undefined) {
    const wayOut = vm?.power === 'stopped' ? `first run \`n3xctl vm start ${vm.name} --wait\`` : 'wait for that';
    return `${former.host} has not deleted its old copy yet: ${wayOut}`;
  }
  return foundInUseProblem(state, host.id, uid, vm?.name) ?? (vm && vmProblem(state, vm, volume));
}

/**
 * Why the replicas of a VM prevent its volume from moving to a pool. Without `--max-loss`, a move that would end
 * replication is allowed, and only gets a warning.
 */
function replicaProblem(state: ClusterState, vm: Vm, host: Host, needed: Pick<VmVolume, 'pool' | 'sizeMib'>) {
  const { pool } = needed;
  const canHoldReplicas = (other: Host): boolean =>
    other.id !== host.id &&
    (poolAbilities(other, pool)?.snapshots ?? 'none') !== 'none' &&
    poolEngine(other, pool) === undefined;
  for (const other of (vm.replication?.hostIds ?? []).flatMap((id) => state.host(id) ?? []).filter(canHoldReplicas)) {
    const spaceProblem = spaceShortage(state, other, [needed]);
    if (spaceProblem !== undefined) return `${other.name}, which holds its replicas, ${spaceProblem}`;
  }
  if (vm.spec.maxLossSeconds === undefined) return undefined;
  const reasonPrefix = `VM ${vm.name} needs replicas for its --max-loss`;
  if (cannotReplicateLive(host, pool, namedHypervisor(vm.spec)))
    return `${reasonPrefix}, and that pool has no instant snapshots: choose another pool, or remove the limit`;
  if ([...state.hosts()].some(canHoldReplicas)) return undefined;
  return `${reasonPrefix}, and no other host has a pool ${pool} for them: add one, or remove the limit`;
}

/**
 * Why a volume cannot move to this pool: one of the two pools is mirrored, space is short, or its replicas prevent it.
 */
function targetProblem(state: ClusterState, { volume, vm }: OwnedVolume, host: Host, pool: string): string | undefined {
  const mirrored = [volume.pool, pool].find((one) => poolEngine(host, one) !== undefined);
  if (mirrored !== undefined) {
    const name = vm?.name ?? 'VM';
    const lines = commandsText(`vm export ${name} FILE`, `vm import FILE --as NEW --pool ${pool}`);
    return `the pool ${mirrored} is mirrored. For a copy of ${vm ? 'the' : 'a'} VM with all its disks in ${pool}, run ${lines}`;
  }
  const needed = { pool, sizeMib: volume.sizeMib };
  const spaceProblem =
    (vm?.spec.disposable === true ? undefined : volatileProblem(host, [needed])) ?? roomProblem(state, host, [needed]);
  return spaceProblem === undefined ? vm && replicaProblem(state, vm, host, needed) : `${host.name} ${spaceProblem}`;
}

/**
 * The volumes for UEFI variables and the TPM that are in the pool of a disk. Those that can move now go `along` if that
 * is the VM's first disk, or its last one in that pool.
 */
export function machineVolumesBeside(state: ClusterState, { volume, vm }: OwnedVolume, pool: string) {
  const host = state.host(volume.place?.hostId);
  if (vm === undefined || host === undefined || isMachineVolume(volume)) return [];
  const others = vmVolumes(vm).filter((one) => one.uid !== volume.uid && one.pool === volume.pool && !one.poolMove);
  const isFirst = vmVolumes(vm).find((one) => !isMachineVolume(one))?.uid === volume.uid;
  const leads = inForce(state, 9) && (isFirst || others.every(isMachineVolume));
  return others.filter(isMachineVolume).map((one) => {
    const owned = { volume: one, vm };
    const problem = targetProblem(state, owned, host, pool) ?? volumeProblem(state, owned, host);
    return { volume: one, along: leads && one.created && problem === undefined };
  });
}

/** Applies `volumePoolMove`: starts to move a volume to another pool. */
export function applyVolumePoolMove(tx: Transaction, { uid, pool }: VolumeCommand<'volumePoolMove'>): Verdict {
  const { state } = tx;
  const found = volumeOf(state, uid);
  if (found === undefined) return unknownVolume(uid);
  const { volume, vm } = found;
  const { poolMove, place } = volume;
  // The volume is already in that pool, or on its way there.
  if ((poolMove ?? volume).pool === pool) return unchanged();
  const refuse = (why: string): Verdict =>
    no(ERROR_CODES.refused, `volume ${volume.name} cannot move to the pool ${pool}: ${why}`, { uid, pool });
  if (poolMove !== undefined)
    return refuse(`it moves to ${poolMove.pool}: wait for that, or run \`n3xctl volume move ${uid} --cancel\``);
  if (!volume.created)
    return refuse(`it does not exist yet${vm ? `: first run \`n3xctl vm start ${vm.name} --wait\`` : ''}`);
  const host = state.host(place?.hostId);
  if (host === undefined) return refuse(`its host ${place?.host} has left the cluster`);
  const problem = targetProblem(state, found, host, pool) ?? volumeProblem(state, found, host);
  if (problem !== undefined) return refuse(problem);
  const companions = machineVolumesBeside(state, found, pool).filter(({ along }) => along);
  storeVolume(tx, found, { poolMove: { index: tx.index, pool, step: 'copy' } });
  addVolumeEvent(tx, volume, 'Moving', `is copied from the pool ${volume.pool} to ${pool} on ${host.name}`);
  // One that no longer fits beside the disk is refused, and stays.
  for (const one of companions) applyVolumePoolMove(tx, { type: 'volumePoolMove', uid: one.volume.uid, pool });
  return done();
}

/** Keeps the firmware's volumes with a disk that stays. They are small, so they may have arrived already. */
function recallCompanions(tx: Transaction, { volume, vm }: OwnedVolume, { index }: PoolMove): void {
  if (vm === undefined || isMachineVolume(volume) || !inForce(tx.state, 9)) return;
  for (const { uid, poolMove, place } of vmVolumes(vm).filter(isMachineVolume)) {
    const found = volumeOf(tx.state, uid);
    if (found !== undefined && poolMove?.index === index && poolMove.step === 'copy')
      cancelPoolMove(tx, found, poolMove);
    else if (place?.move === index) applyVolumePoolMove(tx, { type: 'volumePoolMove', uid, pool: volume.pool });
  }
}

/** `volumeMoveCancel`, for a volume that moves to another pool. */
export function cancelPoolMove(tx: Transaction, found: OwnedVolume, move: PoolMove): Verdict {
  const { pool, step } = move;
  const { volume } = found;
  const { uid, name, place } = volume;
  if (step === 'copy' || place === undefined) {
    storeVolume(tx, found, {});
    addVolumeEvent(tx, volume, 'MoveCancelled', `stays in the pool ${volume.pool}, as requested`);
    recallCompanions(tx, found, move);
    return done();
  }
  // The host may have switched already. Cancelling is then allowed only if the host no longer has the target pool.
  const host = tx.state.host(place.hostId);
  if (host === undefined || poolNames(host).includes(pool)) {
    const wayOut = `wait for that. If the pool is lost, first remove it from the configuration of ${place.host}`;
    return no(ERROR_CODES.refused, `volume ${name} is switching to the pool ${pool}: ${wayOut}`, { uid, pool });
  }
  // If the target pool comes back, the image in it must not count as newer.
  storeVolume(tx, found, { place: { ...place, move: tx.index } });
  addVolumeEvent(
    tx,
    volume,
    'MoveCancelled',
    `stays in the pool ${volume.pool}, without any writes that went to ${pool}`,
    'warning',
  );
  return done();
}

function failPoolMove(tx: Transaction, found: OwnedVolume, move: PoolMove, why = 'its host has given up'): Verdict {
  storeVolume(tx, found, { poolMoveFailure: { pool: move.pool, message: why } });
  addVolumeEvent(tx, found.volume, 'MoveCancelled', `stays in the pool ${found.volume.pool}: ${why}`, 'warning');
  recallCompanions(tx, found, move);
  return done();
}

/**
 * `volumePoolMoved`. The host's disk is authoritative, so this also accepts a move that a recovery has lost from the
 * log.
 */
export function applyVolumePoolMoved(tx: Transaction, command: VolumeCommand<'volumePoolMoved'>): Verdict {
  const { hostId, index, pool } = command;
  const found = volumeOf(tx.state, command.uid);
  if (found?.volume.place?.hostId !== hostId || !hasArrived(found.volume, { pool, move: index }, tx.index))
    return unchanged();
  const { volume } = found;
  storeVolume(tx, found, { pool, place: { ...found.volume.place, move: index } });
  addVolumeEvent(tx, volume, 'Moved', `is in the pool ${pool}, and no longer in ${volume.pool}`);
  return done();
}

/**
 * Whether an image that a host has found shows that the volume has moved to a pool other than the recorded one.
 * `nowIndex` is the index of the state.
 */
export function hasArrived(
  { pool, place, created, origin, mirror }: VmVolume,
  image: { readonly pool: string; readonly move?: number | undefined },
  nowIndex: number,
): boolean {
  const { move = 0 } = image;
  const isOrdinaryImage = created && (origin ?? mirror) === undefined;
  return isOrdinaryImage && image.pool !== pool && move > (place?.move ?? 0) && move <= nowIndex;
}

/**
 * Applies `volumePoolCopy`, the host's report on its copy. `whole`: the copy is complete, and the host may switch to
 * it. `unswitched`: it was removed without being used. A report may come late, so it counts only in the step that it
 * belongs to.
 */
export function applyVolumePoolCopy(tx: Transaction, command: VolumeCommand<'volumePoolCopy'>): Verdict {
  const { hostId, index, news, copiedBytes, failure } = command;
  const found = volumeOf(tx.state, command.uid);
  const move = found?.volume.poolMove;
  if (found?.volume.place?.hostId !== hostId || move?.index !== index) return unchanged();
  if (move.step !== (news === 'unswitched' ? 'switch' : 'copy')) return unchanged();
  const switches = (move.switches ?? 0) + 1;
  if (news === 'failed' || (news === 'unswitched' && switches >= SWITCHES_MAX))
    return failPoolMove(tx, found, move, failure);
  // A new index invalidates the copy, and all reports about it.
  if (news === 'unswitched')
    storeVolume(tx, found, { poolMove: { index: tx.index, pool: move.pool, step: 'copy', switches } });
  else if (news === 'whole') storeVolume(tx, found, { poolMove: { ...move, step: 'switch' } });
  else storeVolume(tx, found, { poolMove: { ...move, copiedBytes: copiedBytes ?? 0 } });
  return done();
}
