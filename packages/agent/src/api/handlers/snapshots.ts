/**
 * Handlers that list, take, delete and restore snapshots, and that fail a VM over to a replica by hand. A `ref` is a
 * snapshot's id (such as `s12`) or its name.
 */

import { snapshotNeed, volumeNeed } from '@n3x/core/access/data-needs';
import type { RouteQuery, RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { nearest } from '@n3x/core/base/near-miss';
import type { Command } from '@n3x/core/machine/command';
import { isOfVm, snapshotsOf } from '@n3x/core/machine/snapshot/find';
import { newestReplica } from '@n3x/core/machine/snapshot/replicas';
import { canRestoreWholeVm } from '@n3x/core/machine/snapshot/restore';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import { noteFields } from '@n3x/core/model/note';
import { type Snapshot, snapshotIndex } from '@n3x/core/model/snapshot/snapshot';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { snapshotGapNotes } from '@n3x/core/notes/backup-gaps';
import { endedSince } from '@n3x/core/notes/protections';
import { restoreNotes } from '@n3x/core/notes/restore';
import { doubtedPeerOf, doubtText } from '@n3x/core/scheduler/held';
import type { Caller } from '../../access/caller.ts';
import { replacedViews, snapshotsOfVm, snapshotView } from '../../views/snapshot-view.ts';
import { vmView } from '../../views/views.ts';
import type { Call } from '../calls/call.ts';
import { knownProject, knownVm } from '../calls/unknown-object.ts';
import { adoptOwnData } from './declared-volumes.ts';
import { changedVolume, findVolume, uidOf } from './volumes.ts';

type SnapshotFilter = Pick<RouteQuery<'getSnapshot'>, 'volume' | 'vm' | 'project'>;

const isId = (ref: string): boolean => /^s\d{1,16}$/.test(ref);

/** The caller's snapshots of a volume, a VM or a project, the oldest first. */
function visibleSnapshots(state: ClusterState, caller: Caller, { volume, vm, project }: SnapshotFilter): Snapshot[] {
  const ofVolume = volume === undefined ? undefined : findVolume(state, volume, caller).volume;
  const found = [...(ofVolume === undefined ? state.table('snapshot').all() : snapshotsOf(state, ofVolume))].filter(
    (one) => {
      const matches =
        (vm === undefined || isOfVm(state, one, vm)) && (project === undefined || project === projectOf(one.vm));
      return matches && caller.seesIn('snapshot', projectOf(one.vm));
    },
  );
  // These calls throw if the VM or project does not exist. A deleted VM may still have snapshots.
  if (found.length === 0 && vm !== undefined && caller.sees('vm', vm)) knownVm(state, vm);
  if (project !== undefined) knownProject(state, project);
  return found.sort((a, b) => snapshotIndex(a.id) - snapshotIndex(b.id));
}

/** The snapshot with this id or name. Throws `N3X_NOT_FOUND`, or `N3X_CONFLICT` when several have the name. */
function pickSnapshot(snapshots: readonly Snapshot[], ref: string, { volume, vm }: SnapshotFilter): Snapshot {
  const byId = snapshots.find(({ id }) => id === ref);
  const named = snapshots.filter(({ name }) => name === ref);
  const [only, ...others] = byId === undefined ? named : [byId];
  if (only !== undefined && others.length === 0) return only;
  if (only !== undefined) {
    const which = named
      .slice(0, 8)
      .map((one) => `${one.id} of ${one.vm}/${one.parts.map(({ name }) => name).join(',')}`);
    throw new N3xError('N3X_CONFLICT', `snapshot ${ref} is ambiguous (${which.join('; ')}): use one of these ids`);
  }
  const near = isId(ref)
    ? undefined
    : nearest(
        ref,
        snapshots.map(({ name }) => name),
      );
  const list = `n3xctl snapshot list ${volume ?? vm ?? ''}`.trimEnd();
  const ownerText = volume === undefined ? (vm === undefined ? '' : ` of VM ${vm}`) : ` of volume ${volume}`;
  const hint = near === undefined ? `\`${list}\` shows those that do` : `did you mean ${near}?`;
  throw new N3xError('N3X_NOT_FOUND', `snapshot ${ref}${ownerText} does not exist: ${hint}`);
}

/** The id of a snapshot of a VM. An id is not looked up, so that a repeated request gets the same answer. */
export async function snapshotIdOf(call: Pick<Call, 'stateFor' | 'caller'>, vm: string, ref: string): Promise<string> {
  return isId(ref) ? ref : findSnapshot(await call.stateFor('linearizable'), call.caller, ref, { vm }).id;
}

/** The caller's snapshot with this id or name. Throws `N3X_NOT_FOUND` or `N3X_CONFLICT`. */
export function findSnapshot(state: ClusterState, caller: Caller, ref: string, filter: SnapshotFilter): Snapshot {
  return pickSnapshot(visibleSnapshots(state, caller, filter), ref, filter);
}

/** `GET /v1/snapshots` */
function listSnapshots(call: Call<'listSnapshots'>): Promise<RouteResult<'listSnapshots'>> {
  return call.list(call.query, (state) =>
    visibleSnapshots(state, call.caller, call.query).map((one) => snapshotView(state, one)),
  );
}

/** `GET /v1/snapshots/:ref` */
async function getSnapshot(call: Call<'getSnapshot'>): Promise<RouteResult<'getSnapshot'>> {
  const state = await call.stateFor(call.query.consistency);
  const snapshot = findSnapshot(state, call.caller, call.params.ref, call.query);
  call.caller.require(snapshotNeed(state, 'snapshot.get', snapshot.id));
  return snapshotView(state, snapshot);
}

/** `DELETE /v1/snapshots/:ref`. An id is not looked up, so that a repeated request gets the same answer. */
async function deleteSnapshot(call: Call<'deleteSnapshot'>): Promise<RouteResult<'deleteSnapshot'>> {
  const { ref } = call.params;
  const id = isId(ref) ? ref : findSnapshot(await call.stateFor('linearizable'), call.caller, ref, {}).id;
  return await call.change({ type: 'snapshotDelete', id });
}

type CreateCall = Call<'snapshotVolume'> | Call<'snapshotVm'>;

/**
 * Returns the command's optional fields: the snapshot's name (`as`), and whether to freeze the guest's file systems
 * (`quiesce`).
 */
function snapshotOptions({ body: { name, quiesce } }: CreateCall): { as?: string; quiesce?: boolean } {
  return { ...(name === undefined ? {} : { as: name }), ...(quiesce === undefined ? {} : { quiesce }) };
}

async function takeSnapshot(call: CreateCall, command: Command): Promise<RouteResult<'snapshotVm'>> {
  const { changed, index, values } = await call.command(command);
  const state = await call.stateAt(index);
  const id = String(values?.['id']);
  const snapshot = state.table('snapshot').get(id);
  if (snapshot === undefined)
    throw new N3xError('N3X_NOT_FOUND', `snapshot ${id} was requested, but has already been deleted`);
  return { snapshot: snapshotView(state, snapshot), changed, index };
}

/** `POST /v1/volumes/:ref/snapshots` */
async function snapshotVolume(call: Call<'snapshotVolume'>): Promise<RouteResult<'snapshotVolume'>> {
  return await takeSnapshot(call, {
    type: 'volumeSnapshot',
    uid: await uidOf(call, call.params.ref),
    ...snapshotOptions(call),
  });
}

/** `POST /v1/vms/:name/snapshots` */
async function snapshotVm(call: Call<'snapshotVm'>): Promise<RouteResult<'snapshotVm'>> {
  const { name } = call.params;
  await adoptOwnData(call, name);
  const answer = await takeSnapshot(call, { type: 'vmSnapshot', name, ...snapshotOptions(call) });
  return { ...answer, ...noteFields(snapshotGapNotes(knownVm(call.stateNow(), name))) };
}

/**
 * Returns the field `restart` for a restore command, if it was requested and the VM runs. So only a running VM needs
 * the rights to stop and start it.
 */
function restartOf(vm: Vm | undefined, isAsked = false): { restart?: true } {
  // A VM that is stopping for a restore counts as running, because a retry must repeat the command of its first
  // attempt.
  const runs = vm?.power === 'running' || vm?.stoppedForRestore !== undefined;
  return isAsked && runs ? { restart: true } : {};
}

/** `POST /v1/volumes/:ref/restore` */
async function restoreVolume(call: Call<'restoreVolume'>): Promise<RouteResult<'restoreVolume'>> {
  const { caller, params, body } = call;
  const before = await call.stateFor('linearizable');
  const { uid } = findVolume(before, params.ref, caller).volume;
  caller.require(volumeNeed(before, 'volume.restore', uid));
  const snapshot = isId(body.snapshot)
    ? body.snapshot
    : findSnapshot(before, caller, body.snapshot, { volume: params.ref }).id;
  // With `as`, the snapshot becomes a new volume of that name, and replaces nothing.
  const as = body.as === undefined ? {} : { as: body.as };
  const restart = restartOf(volumeOf(before, uid)?.vm, body.restart && body.as === undefined);
  const result = await call.command({ type: 'volumeRestore', uid, snapshot, ...as, ...restart });
  const state = await call.stateAt(result.index);
  // The value `stops` names a VM that must shut down first. Then nothing has been replaced yet.
  const stopping = state.vm(String(result.values?.['stops']));
  if (result.values?.['stops'] !== undefined && stopping !== undefined)
    return { ...changedVolume(state, uid, result), replaced: [], stopping: vmView(state, stopping) };
  const replaced = body.as === undefined ? replacedViews(state, (volume) => volume.uid === uid) : [];
  return { ...changedVolume(state, String(result.values?.['uid']), result), replaced };
}

/** The newest finished snapshot that a user took of all volumes that the VM had then. Throws if there is none. */
function newestFullSnapshot(snapshots: readonly Snapshot[], vm: Vm): Snapshot {
  const found = snapshots.findLast(
    (one) => one.purpose === 'user' && one.moment !== undefined && canRestoreWholeVm(one, vm),
  );
  if (found !== undefined) return found;
  if (vmVolumes(vm).length === 0)
    throw new N3xError('N3X_REFUSED', `VM ${vm.name} has no volumes, so it has no data to restore`);
  const message = `there is no manual snapshot of all current volumes of VM ${vm.name}: \`n3xctl snapshot create ${vm.name}\` takes one, and --snapshot names another`;
  throw new N3xError('N3X_NOT_FOUND', message);
}

/** Runs a command that gives a VM the volumes of a snapshot, and builds the answer. */
async function replaceVolumes(
  call: Call<'restoreVm'> | Call<'failoverVm'>,
  vm: Vm,
  snapshot: Snapshot,
  command: Command,
) {
  const { changed, index, values } = await call.command(command);
  const state = await call.stateAt(index);
  const replaced = replacedViews(state, ({ uid }) => vmVolumes(vm).some((old) => old.uid === uid));
  const view = snapshotView(state, state.table('snapshot').get(snapshot.id) ?? snapshot);
  return { answer: { vm: vmView(state, knownVm(state, vm.name)), snapshot: view, replaced, changed, index }, values };
}

/** `POST /v1/vms/:name/restore` */
async function restoreVm(call: Call<'restoreVm'>): Promise<RouteResult<'restoreVm'>> {
  const { name } = call.params;
  const { snapshot: ref, withBuild } = call.body;
  const state = await call.stateFor('linearizable');
  const vm = knownVm(state, name);
  const vmSnapshots = snapshotsOfVm(state, vm).filter((one) => call.caller.seesIn('snapshot', projectOf(one.vm)));
  const snapshot =
    ref === undefined ? newestFullSnapshot(vmSnapshots, vm) : pickSnapshot(vmSnapshots, ref, { vm: name });
  const command = { type: 'vmRestore', name, snapshot: snapshot.id, ...(withBuild ? { withBuild } : {}) } as const;
  const { answer } = await replaceVolumes(call, vm, snapshot, {
    ...command,
    ...restartOf(vm, call.body.restart),
  });
  return { ...answer, ...noteFields(restoreNotes(state, call.stateNow(), vm, snapshot, withBuild)) };
}

function noReplicaError({ name, volumes, replication }: Vm): N3xError {
  const [first] = volumes ?? [];
  const advice =
    replication === undefined
      ? `While its host is up, \`n3xctl volume set ${first?.uid} replicate=5m\` makes replicas`
      : `\`n3xctl vm show ${name}\` says why`;
  const why =
    first === undefined
      ? `it has no volumes, so it needs no replica. \`n3xctl vm migrate ${name}\` moves it, and --failover restart does that when its host is lost`
      : `no other host has a replica of all its volumes. ${advice}`;
  return new N3xError('N3X_REFUSED', `VM ${name} cannot fail over: ${why}`, { details: { name } });
}

/** `POST /v1/vms/:name/failover` */
async function failoverVm(call: Call<'failoverVm'>): Promise<RouteResult<'failoverVm'>> {
  const { name } = call.params;
  const { host, acceptLoss, snapshot: id } = call.body;
  const state = await call.stateFor('linearizable');
  const vm = knownVm(state, name);
  const doubt = vm.assignment === null && id === undefined ? doubtedPeerOf(state, vm) : undefined;
  if (doubt !== undefined) {
    if (!acceptLoss) {
      const wayOut = `To continue there anyway: \`n3xctl vm failover ${name} --accept-loss\``;
      const message = `VM ${name} cannot fail over: ${doubtText(state, doubt)}. ${wayOut}`;
      throw new N3xError('N3X_REFUSED', message, { details: { name } });
    }
    const { changed, index } = await call.command({ type: 'vmPlace', name, host: host ?? doubt.peer });
    const after = await call.stateAt(index);
    return { vm: vmView(after, knownVm(after, name)), replaced: [], changed, index };
  }
  const snapshot =
    id === undefined ? newestReplica(state, vm)?.snapshot : pickSnapshot(snapshotsOfVm(state, vm), id, { vm: name });
  if (snapshot === undefined) throw noReplicaError(vm);
  const { answer, values } = await replaceVolumes(call, vm, snapshot, {
    type: 'vmUseReplica',
    name,
    snapshot: snapshot.id,
    ...(host === undefined ? {} : { host }),
    ...(acceptLoss ? { acceptLoss } : {}),
  });
  return { ...answer, lossMs: Number(values?.['lossMs']), ...noteFields(endedSince(call.stateNow(), vm)) };
}

/** Handlers for snapshots, by operation id. */
export const SNAPSHOT_HANDLERS = {
  listSnapshots,
  getSnapshot,
  deleteSnapshot,
  snapshotVolume,
  snapshotVm,
  restoreVolume,
  restoreVm,
  failoverVm,
};
