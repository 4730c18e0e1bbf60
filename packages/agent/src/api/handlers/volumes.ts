/** API handlers that list, create, delete, move, attach, grow and recreate volumes. */

import { allVolumes, visibleVolumes, volumeNeed } from '@n3x/core/access/data-needs';
import type { RouteResult } from '@n3x/core/api/routes';
import { ambiguousText, isVolumeUid, volumesMatching } from '@n3x/core/api/volume-ref';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { chooseReplicaHosts } from '@n3x/core/control/replica-hosts';
import { dataHostId, replicaPlan } from '@n3x/core/machine/snapshot/replicas';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { unknownText } from '@n3x/core/machine/unknown-text';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import { volumeSpecs } from '@n3x/core/machine/volume/volumes';
import { type Note, noteFields } from '@n3x/core/model/note';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { diskSerial, hotPluggedVolumes, plugProblem } from '@n3x/core/model/volume/hot-plug';
import { holdsFiles, tooSmall } from '@n3x/core/model/volume/volume';
import { exclusionNotes } from '@n3x/core/notes/backup-gaps';
import { poolMoveNotes } from '@n3x/core/notes/pool-move';
import { endedSince } from '@n3x/core/notes/protections';
import { resolvedNotes, takenVolumeNotes } from '@n3x/core/notes/taken-volume';
import { growthNote } from '@n3x/core/notes/vm-change';
import { doubtedPeer } from '@n3x/core/scheduler/held';
import type { Caller } from '../../access/caller.ts';
import { poolViews } from '../../views/views.ts';
import { type VolumeWithVm, volumeView } from '../../views/volume-view.ts';
import type { Call } from '../calls/call.ts';
import { checkCatalogue } from '../calls/catalogue.ts';
import { changedVm, condition } from '../calls/change.ts';
import { knownVm } from '../calls/unknown-object.ts';
import { doubtedPeerNotes } from './doubted-peer.ts';

/**
 * Finds the volume with this uid or name among those that the caller may see, together with its VM. Throws
 * `N3X_NOT_FOUND`, or `N3X_CONFLICT` when the name is ambiguous.
 */
export function findVolume(state: ClusterState, ref: string, caller: Caller): VolumeWithVm {
  if (isVolumeUid(ref)) caller.require(volumeNeed(state, 'volume.get', ref));
  const byUid = volumeOf(state, ref);
  if (byUid !== undefined) return byUid;
  const visible = visibleVolumes(state, (kind, project) => caller.seesIn(kind, project));
  const found = volumesMatching(ref, visible);
  const [only] = found;
  if (only === undefined) {
    // For the hint, guess which VM was meant: `ref` may be a VM's name, or a VM's name followed by a mistyped volume.
    const owner = visible.some(({ vm }) => vm === ref) ? ref : ref.replace(/\.[^.]*$/, '');
    const ownerVolumes = visible.filter(({ vm }) => vm === owner).map(({ name }) => `${owner}/${name}`);
    const hint = ownerVolumes.length === 0 ? undefined : `the VM ${owner} has ${ownerVolumes.join(', ')}`;
    const { message, details } = unknownText('volume', ref, hint);
    throw new N3xError('N3X_NOT_FOUND', message, { details });
  }
  if (found.length === 1) return only.owned;
  throw new N3xError('N3X_CONFLICT', ambiguousText(ref, found), { details: { kind: 'volume', name: ref } });
}

/** `GET /v1/volumes` */
function listVolumes(call: Call<'listVolumes'>): Promise<RouteResult<'listVolumes'>> {
  return call.list(call.query, (state) =>
    [...allVolumes(state)]
      .map((owned) => volumeView(state, owned))
      .filter(({ vm, formerVm }) => call.caller.seesIn('volume', projectOf(vm ?? formerVm ?? ''))),
  );
}

/** `GET /v1/pools` */
function listPools(call: Call<'listPools'>): Promise<RouteResult<'listPools'>> {
  return call.list(call.query, (state) =>
    [...state.hosts()].flatMap((host) =>
      poolViews(state, host).map(({ name, can, failure, replicateSeconds, replicas }) => {
        return { host: host.name, name, can, failure, replicateSeconds, replicas };
      }),
    ),
  );
}

/** `GET /v1/volumes/:ref` */
async function getVolume(call: Call<'getVolume'>): Promise<RouteResult<'getVolume'>> {
  const state = await call.stateFor(call.query.consistency);
  const owned = findVolume(state, call.params.ref, call.caller);
  call.caller.require(volumeNeed(state, 'volume.get', owned.volume.uid));
  return volumeView(state, owned);
}

/**
 * The uid of the volume with the reference `ref`. A uid is not looked up, so that a repeated request concerns the same
 * volume.
 */
export async function uidOf(call: Pick<Call, 'stateFor' | 'caller'>, ref: string): Promise<string> {
  return isVolumeUid(ref) ? ref : findVolume(await call.stateFor('linearizable'), ref, call.caller).volume.uid;
}

/** `DELETE /v1/volumes/:ref` */
async function deleteVolume(call: Call<'deleteVolume'>): Promise<RouteResult<'deleteVolume'>> {
  const uid = await uidOf(call, call.params.ref);
  return await call.change({ type: 'volumeDelete', uid });
}

/**
 * Builds the answer to a request that changes a volume. Its `volume` is null if the volume does not exist in `state`.
 */
export function changedVolume(
  state: ClusterState,
  uid: string | undefined,
  { changed, index }: { readonly changed: boolean; readonly index: number },
): RouteResult<'attachVolume'> {
  const owned = uid === undefined ? undefined : volumeOf(state, uid);
  return { volume: owned === undefined ? null : volumeView(state, owned), changed, index };
}

/** `POST /v1/volumes/:ref/attach` */
async function attachVolume(call: Call<'attachVolume'>): Promise<RouteResult<'attachVolume'>> {
  const uid = await uidOf(call, call.params.ref);
  const { vm, name, mountPoint } = call.body;
  const before = call.stateNow().vm(vm);
  const notes = before === undefined ? [] : takenVolumeNotes(call.stateNow(), vm, before.spec, uid, name);
  const result = await call.command({
    type: 'volumeAttach',
    name: vm,
    uid,
    ...(name === undefined ? {} : { as: name }),
    ...(mountPoint === undefined ? {} : { mountPoint }),
    ...condition(call),
  });
  const state = await call.stateAt(result.index);
  const answer = changedVolume(state, uid, result);
  const entry = volumeSpecs(knownVm(state, vm).spec).find((one) => one.name === answer.volume?.name);
  return {
    ...answer,
    mountPoint: (entry ?? answer.volume?.declared)?.mountPoint,
    ...noteFields([...notes, ...endedSince(state, before)]),
  };
}

/** `POST /v1/volumes/:ref/detach` */
async function detachVolume(call: Call<'detachVolume'>): Promise<RouteResult<'detachVolume'>> {
  const uid = await uidOf(call, call.params.ref);
  const before = volumeOf(call.stateNow(), uid)?.vm;
  const result = await call.command({ type: 'volumeDetach', uid, ...condition(call) });
  const state = await call.stateAt(result.index);
  return { ...changedVolume(state, uid, result), ...noteFields(endedSince(state, before)) };
}

/** `POST /v1/volumes/:ref/move` */
async function moveVolume(call: Call<'moveVolume'>): Promise<RouteResult<'moveVolume'>> {
  const uid = await uidOf(call, call.params.ref);
  const { host = '', pool } = call.body;
  const before = call.stateNow();
  const owned = volumeOf(before, uid);
  // The notes use the state before the command, because a small volume may have finished its move by the time of the
  // answer.
  const notes = owned === undefined || pool === undefined ? [] : poolMoveNotes(before, owned, pool);
  call.requireConsent(doubtedPeerNotes(before, owned && doubtedPeer(before, owned.volume), host));
  const result = await call.command(
    pool === undefined ? { type: 'volumeMove', uid, host } : { type: 'volumePoolMove', uid, pool },
  );
  return {
    ...changedVolume(await call.stateAt(result.index), uid, result),
    ...noteFields(result.changed ? notes : []),
  };
}

/** `POST /v1/volumes/:ref/move/cancel` */
async function cancelVolumeMove(call: Call<'cancelVolumeMove'>): Promise<RouteResult<'cancelVolumeMove'>> {
  const uid = await uidOf(call, call.params.ref);
  const result = await call.command({ type: 'volumeMoveCancel', uid });
  return changedVolume(await call.stateAt(result.index), uid, result);
}

/** `POST /v1/volumes/:ref/peer`: moves the second image of a DRBD volume to another host. */
async function replaceVolumePeer(call: Call<'replaceVolumePeer'>): Promise<RouteResult<'replaceVolumePeer'>> {
  const uid = await uidOf(call, call.params.ref);
  const result = await call.command({ type: 'volumeReplacePeer', uid, ...call.body });
  return changedVolume(await call.stateAt(result.index), uid, result);
}

/** `POST /v1/volumes/:ref/grow` */
async function growVolume(call: Call<'growVolume'>): Promise<RouteResult<'growVolume'>> {
  const uid = await uidOf(call, call.params.ref);
  const result = await call.command({ type: 'volumeGrow', uid, sizeMib: call.body.sizeMib });
  const answer = changedVolume(await call.stateAt(result.index), uid, result);
  const { volume, changed } = answer;
  // The note tells how to grow the file system in the guest. A folder has none.
  if (!changed || !volume?.vm || holdsFiles(volume.fsType)) return { ...answer, ...noteFields([]) };
  return { ...answer, ...noteFields([growthNote(volume.fsType, volume.declared !== undefined)]) };
}

/** `POST /v1/volumes/:ref/settings` */
async function setVolume(call: Call<'setVolume'>): Promise<RouteResult<'setVolume'>> {
  const uid = await uidOf(call, call.params.ref);
  const before = volumeOf(call.stateNow(), uid)?.vm;
  const result = await call.command({ type: 'volumeSet', uid, changes: call.body });
  const state = await call.stateAt(result.index);
  const answer = changedVolume(state, uid, result);
  const vm = volumeOf(state, uid)?.vm;
  const notes = exclusionNotes(before, vm);
  const problem = replicaProblem(state, vm);
  if (problem === undefined || answer.volume?.replicas === undefined) return { ...answer, ...noteFields(notes) };
  const volume = { ...answer.volume, replicas: { ...answer.volume.replicas, problem } };
  return { ...answer, volume, ...noteFields([...notes, ...replicaNotes(state, vm)]) };
}

/**
 * Predicts why the VM cannot get all its replicas, since the leader has not chosen hosts for the new settings yet.
 * Returns null if there is no problem, and undefined if the VM is not replicated.
 */
function replicaProblem(state: ClusterState, vm: Vm | undefined): string | null | undefined {
  const plan = vm && dataHostId(vm) !== undefined ? replicaPlan(state, vm) : undefined;
  return vm && plan && (chooseReplicaHosts(state, vm, plan, Date.now()).problem ?? null);
}

/** A note if the new settings of a VM's volumes ask for more replicas than it can get. */
export function replicaNotes(state: ClusterState, vm: Vm | undefined): Note[] {
  const problem = replicaProblem(state, vm);
  return problem ? [{ code: 'TooFewReplicas', message: `it has too few replicas: ${problem}` }] : [];
}

/** `POST /v1/vms/:name/volumes` */
async function createVolume(call: Call<'createVolume'>): Promise<RouteResult<'createVolume'>> {
  const { name } = call.params;
  checkCatalogue(call.body.image);
  const why = tooSmall(call.body);
  if (why !== undefined) throw new N3xError(ERROR_CODES.invalid, why);
  const before = call.stateNow().vm(name);
  const result = await call.command({
    type: 'volumeCreate',
    name,
    volume: call.body,
    ...condition(call),
  });
  const state = await call.stateAt(result.index);
  const vm = knownVm(state, name);
  const uid = vmVolumes(vm).find((one) => one.name === call.body.name)?.uid;
  const lostProtectionNotes = endedSince(state, before);
  const isHotplugged = hotPluggedVolumes(vm, vm.status.bootedRunner).includes(uid ?? '');
  return {
    ...changedVolume(state, uid, result),
    ...(isHotplugged && { notes: hotplugNotes(vm, call.body.name) }),
    ...(lostProtectionNotes.length > 0 && { ended: noteFields(lostProtectionNotes) }),
  };
}

/**
 * Returns the notes for a volume that was added to a running VM: when the guest gets the disk, how to mount it, and
 * when failover works again.
 */
function hotplugNotes({ name: vm, spec, replication }: Vm, name: string): string[] {
  const { source } = spec;
  if (source.kind !== 'inline') return [];
  const { mountPoint } = source.volumes.find((one) => one.name === name) ?? {};
  const problem = plugProblem(source, name);
  const restart = `\`n3xctl vm restart ${vm}\``;
  const serial = diskSerial(name);
  const mount = `mkdir -p ${mountPoint} && mount /dev/disk/by-id/*[-_]${serial} ${mountPoint}`;
  const plugged =
    source.boot === undefined
      ? [`the guest mounts the volume at its next start: ${restart}`]
      : [
          `the running guest gets the disk with the serial number ${serial}`,
          mountPoint && `cloud-init mounts it at the next start of the VM. To mount it now, run in the guest: ${mount}`,
        ];
  return [
    ...(problem === undefined
      ? plugged
      : [`${vm} keeps running without the disk, because ${problem}. It gets the disk at its next start: ${restart}`]),
    replication && `${vm} can fail over again once its next replica has the new volume`,
  ].filter((one) => typeof one === 'string');
}

/** `POST /v1/volumes` */
async function createDetachedVolume(call: Call<'createDetachedVolume'>): Promise<RouteResult<'createDetachedVolume'>> {
  const why = tooSmall(call.body);
  if (why !== undefined) throw new N3xError(ERROR_CODES.invalid, why);
  const result = await call.command({ type: 'volumeCreateDetached', ...call.body });
  return changedVolume(await call.stateAt(result.index), String(result.values?.['uid']), result);
}

/** `POST /v1/vms/:name/recreate-volumes` */
async function recreateVolumes(call: Call<'recreateVolumes'>): Promise<RouteResult<'recreateVolumes'>> {
  const { name } = call.params;
  const { volumes } = call.body;
  const before = call.stateNow().vm(name);
  const result = await call.command({
    type: 'volumeRecreate',
    name,
    ...(volumes === undefined ? {} : { volumes }),
    ...condition(call),
  });
  return { ...(await changedVm(call, name, result)), ...noteFields(endedSince(call.stateNow(), before)) };
}

/**
 * `POST /v1/vms/:name/resolve-volumes`: after a recovery, chooses between the volumes that the guest has used and those
 * in the VM's record.
 */
async function resolveVolumes(call: Call<'resolveVolumes'>): Promise<RouteResult<'resolveVolumes'>> {
  const { name } = call.params;
  const before = call.stateNow().vm(name);
  const result = await call.command({ type: 'vmResolveVolumes', name, ...call.body, ...condition(call) });
  const answer = await changedVm(call, name, result);
  // The uids of the volumes that were not chosen, separated by commas.
  const unchosenUids = String(result.values?.['kept'] ?? '');
  const notes = resolvedNotes(before ?? answer.vm, answer.vm, unchosenUids);
  return { ...answer, ...noteFields([...notes, ...endedSince(call.stateNow(), before)]) };
}

/** Handlers for volumes, by operation id. */
export const VOLUME_HANDLERS = {
  recreateVolumes,
  resolveVolumes,
  attachVolume,
  detachVolume,
  createVolume,
  createDetachedVolume,
  listVolumes,
  listPools,
  getVolume,
  moveVolume,
  cancelVolumeMove,
  replaceVolumePeer,
  deleteVolume,
  growVolume,
  setVolume,
};
