/**
 * Clones VMs. One entry creates the VM, requests a snapshot of its source, and gives it volumes that will be restored
 * from that snapshot. The hosts do the rest as for any restore, and the snapshot expires afterwards.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Cluster } from '../../model/cluster/cluster.ts';
import type { Host } from '../../model/host/host.ts';
import { poolEngine } from '../../model/mirror/mirror.ts';
import { type Snapshot, snapshotId, snapshotIndex } from '../../model/snapshot/snapshot.ts';
import { clonedSpec, guestNotes } from '../../model/vm/clone-spec.ts';
import { hardwareOf } from '../../model/vm/hardware-revision.ts';
import { bootOf, type Vm, type VmSpec, vmSpecSchema, vmVolumes } from '../../model/vm/vm.ts';
import { pinsToKeep } from '../../model/vm/vm-pins.ts';
import { dataPlacesText } from '../../model/volume/data-place-text.ts';
import { poolAbilities } from '../../model/volume/pool.ts';
import { declarationsOf, unsavedPlaces } from '../../model/volume/vm-data.ts';
import { createdIndexOf, DEFAULT_POOL, lineOf, type VmVolume } from '../../model/volume/volume.ts';
import { aboutVm } from '../about.ts';
import { CLAIMS_SINCE, collisionAdvice, expectedCollisions } from '../claim/collisions.ts';
import { inForce } from '../in-force.ts';
import type { Entry } from '../kind.ts';
import { peerProblem } from '../mirror/fill-problem.ts';
import { assign } from '../placement/assign.ts';
import { misfits } from '../placement/fit.ts';
import { explainMisfit, remedy } from '../placement/fit-text.ts';
import { requestSnapshot, snapshotProblem } from '../snapshot/request.ts';
import { partOf, sourceProblem } from '../snapshot/restore.ts';
import { putWithTargets } from '../snapshot/snapshot.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, type Verdict } from '../verdict.ts';
import type { VmCommand } from './commands.ts';
import { findSourceVm, type NamedDraft } from './new-name.ts';
import { applyVmCreate, draftVm } from './vm.ts';

type Clone = VmCommand<'vmClone'>;

/** The data that a clone gets. */
interface CloneData {
  /** The id of the snapshot. Absent if the source has no data. */
  readonly snapshot?: string;
  /** Volumes of the source. `part` is the uid that the volume has in the snapshot. */
  readonly volumes: readonly (VmVolume & { readonly part: string })[];
  /** Describes the volumes that the clone does not get. */
  readonly leftOut: readonly string[];
}

/** A clone that `apply` would create. Without `host`, the scheduler places it. */
interface CloneDraft extends NamedDraft {
  readonly source: Vm;
  readonly data: CloneData;
  readonly host: Host | undefined;
}

/** Returns the data for a clone of the VM as it is now, or why no snapshot of it can be taken. */
function currentData(state: ClusterState, vm: Vm, index: number): CloneData | string {
  const volumes = vmVolumes(vm).map((volume) => ({ ...volume, part: volume.uid }));
  if (!volumes.some(({ created }) => created) && vm.foundVolumes === undefined) return { volumes, leftOut: [] };
  return snapshotProblem(state, { vm, purpose: 'clone' }) ?? { snapshot: snapshotId(index), volumes, leftOut: [] };
}

/** Returns the data for a clone from an existing snapshot, or why that snapshot cannot be used. */
function snapshotData(state: ClusterState, vm: Vm, snapshot: Snapshot): CloneData | string {
  const { id, name, parts } = snapshot;
  const volumes = vmVolumes(vm).flatMap((volume) => {
    const part = partOf(snapshot, volume);
    return part === undefined ? [] : { ...volume, part: part.uid };
  });
  if (volumes.length === 0) return `snapshot ${id} has none of its volumes`;
  const problem = sourceProblem(state, snapshot, vm.name);
  if (problem !== undefined) return `snapshot ${name} cannot be used, because ${problem}`;
  const lacking = vmVolumes(vm).filter((volume) => partOf(snapshot, volume) === undefined);
  const older = lacking.find((volume) => createdIndexOf(lineOf(volume)) < snapshotIndex(id));
  if (older !== undefined)
    return `snapshot ${name} lacks its volume ${older.name}: use a snapshot of all its volumes, or detach that one first`;
  const detached = parts.filter(({ uid }) => !volumes.some(({ part }) => part === uid));
  const leftOut = [
    ...lacking.map((one) => `the volume ${one.name}, which is newer than the snapshot`),
    ...detached.map((one) => `the volume ${one.name}, which was detached since`),
  ];
  return { snapshot: id, volumes, leftOut };
}

/** Why a host cannot restore these volumes from their snapshot. */
function copyProblem(state: ClusterState, host: Host, volumes: readonly VmVolume[]): string | undefined {
  for (const { pool, mirror } of volumes) {
    const where = `the pool ${pool} of ${host.name}`;
    if ((poolAbilities(host, pool)?.snapshots ?? 'none') === 'none')
      return `${where} cannot hold snapshots: choose another --host`;
    if (mirror !== undefined && poolEngine(host, pool) !== mirror.engine)
      return `${where} is no ${mirror.engine} pool: choose another --host`;
  }
  return peerProblem(state, host, volumes);
}

/**
 * Returns the first host that fits the clone, or why none does. The host with the data comes first, because there
 * nothing has to cross the network.
 */
function hostFor(
  state: ClusterState,
  vm: Vm,
  { snapshot, volumes }: CloneData,
  asked: Host | undefined,
): Host | string {
  const dataRank = ({ id }: Host): number => Number(id === volumes[0]?.place?.hostId);
  const hosts = asked ? [asked] : [...state.hosts()].sort((a, b) => dataRank(b) - dataRank(a) || a.id - b.id);
  const problems: string[] = [];
  for (const host of hosts) {
    const [misfit] = misfits(vm, host, state.indexes);
    const cannotCopy = snapshot === undefined ? undefined : copyProblem(state, host, volumes);
    if (misfit !== undefined) problems.push(`${host.name} ${explainMisfit(misfit)}: ${remedy(misfit, host.name)}`);
    else if (cannotCopy === undefined) return host;
    else problems.push(cannotCopy);
  }
  return problems.slice(0, 3).join('; ');
}

/** Describes the settings and data that a VM has outside its spec, which a clone does not get. */
function uncopiedExtras(state: ClusterState, vm: Vm): string[] {
  const rules = (vm.allocation.addresses ?? []).flatMap(
    ({ network }) => state.table('network').get(network)?.spec.rules ?? [],
  );
  const scheduled = vmVolumes(vm).filter(({ protection }) => protection !== undefined);
  return [
    ...scheduled.map(({ name }) => `the settings for replicas, snapshots and backups of volume ${name}`),
    rules.some(({ from, to }) => from.vm === vm.name || to.vm === vm.name) &&
      `the rules of networks that name ${vm.name}`,
    vm.protected && 'the protection against deletion',
    vm.collection && `the membership in the collection ${vm.collection.name}`,
    vm.annotations && 'the annotations',
    vm.shape && `the shape ${vm.shape}`,
    unsavedPlaces(vm).length > 0 && `the data in ${dataPlacesText(unsavedPlaces(vm))}`,
  ].filter((one) => typeof one === 'string');
}

/**
 * Returns the fields that a clone inherits because the copied data depends on them: the same system, with the same
 * locked versions of its sources (`pins`), and the same kind of machine.
 */
function inheritedFields(
  state: ClusterState,
  source: Vm,
): Pick<Vm, 'clonedFrom' | 'stateVersion' | 'identity' | 'keyChange'> {
  const { name, stateVersion, identity: { machineType } = {} } = source;
  const pins = pinsToKeep(source) ?? [];
  const needsOwnKeys = inForce(state, 9) && bootOf(source.spec.source) === undefined;
  return {
    clonedFrom: { name, ...(pins.length > 0 && { pins: [...pins] }), ...(needsOwnKeys && { needsOwnKeys }) },
    ...(stateVersion && { stateVersion }),
    ...(source.keyChange && { keyChange: { ...source.keyChange, generation: 1, restarts: 0 } }),
    ...(bootOf(source.spec.source) && { identity: { isClone: true, ...(machineType && { machineType }) } }),
  };
}

/** The `vmCreate` command for the clone. `declared` lists the volumes that the source's own Nix code defines. */
function createCommand({ to: name, uid, power }: Clone, spec: VmSpec, { snapshot, volumes }: CloneData, source: Vm) {
  const declared = declarationsOf(source).flatMap((one) => {
    const found = volumes.find((volume) => volume.name === one.name);
    return found ? { ...one, sizeMib: found.sizeMib } : [];
  });
  return {
    declared,
    type: 'vmCreate',
    name,
    uid,
    power,
    spec,
    isClone: true,
    ...(snapshot !== undefined && { isRestored: true as const }),
  } as const;
}

/** Computes the effect of `vmClone` in the entry `at` without applying it. */
function draftClone(
  state: ClusterState,
  cluster: Cluster,
  command: Clone,
  at: { readonly index: number; readonly atMs: number },
): CloneDraft | Verdict {
  const { name, to } = command;
  const source = findSourceVm(state, name, to, 'clone');
  if ('ok' in source) return source;
  const refuse = (why: string): Verdict => no(ERROR_CODES.refused, `VM ${name} cannot be cloned: ${why}`, { name });
  if (source.spec.source.kind === 'flake') {
    return refuse(
      `your flake sets its MACs and disks. Add a guest there, and run \`n3xctl vm create ${to} --flake REF\``,
    );
  }
  // Find writable data of the source's Nix code at an absolute path, which the clone would share.
  const sharedPlace = source.dataPlaces?.find(
    ({ type, path, fullPath, readOnly }) =>
      !readOnly && (fullPath !== undefined || (type === 'image' && path.startsWith('/'))),
  );
  if (sharedPlace !== undefined)
    return refuse(
      `both guests would write to ${sharedPlace.fullPath ?? sharedPlace.path}. Give its module a relative path`,
    );
  const snapshot = state.table('snapshot').get(command.snapshot);
  if (command.snapshot !== undefined && snapshot === undefined) return notFound('snapshot', command.snapshot);
  const requestedHost = state.hostByName(command.host);
  if (command.host !== undefined && requestedHost === undefined) {
    return notFound('host', command.host);
  }
  const data = snapshot === undefined ? currentData(state, source, at.index) : snapshotData(state, source, snapshot);
  if (typeof data === 'string') return refuse(data);
  // A volume may have grown beyond its spec.
  const volumes = source.spec.source.volumes.flatMap((one) => {
    const found = data.volumes.find((volume) => volume.name === one.name);
    const mustNamePool = found?.pool !== DEFAULT_POOL || one.pool !== undefined;
    return found ? { ...one, sizeMib: found.sizeMib, ...(mustNamePool && { pool: found.pool }) } : [];
  });
  // A source that is pinned to a host gives a clone that is pinned to the requested host, if there is one.
  const placement = {
    ...source.spec.placement,
    ...(source.spec.placement.host && requestedHost && { host: requestedHost.name }),
  };
  const { spec, leftOut } = clonedSpec(
    { ...source.spec, placement, source: { ...source.spec.source, volumes } },
    command.interfaces,
  );
  // The ports and probes of the source may need its interfaces.
  const [specIssue] = (command.interfaces && vmSpecSchema.safeParse(spec).error?.issues) ?? [];
  if (specIssue !== undefined) return refuse(`${specIssue.message}: choose other interfaces`);
  const draft = draftVm(state, cluster, createCommand(command, spec, data, source), at);
  if (draft.type === 'refused') return draft.verdict;
  const vm = {
    ...draft.vm,
    ...inheritedFields(state, source),
    ...(draft.vm.hardware && { hardware: hardwareOf(source) }),
    ...(inForce(state, CLAIMS_SINCE) && { copyOf: { name, uid: source.copyOf?.uid ?? source.uid } }),
  };
  const host =
    data.snapshot === undefined && requestedHost === undefined ? undefined : hostFor(state, vm, data, requestedHost);
  if (typeof host === 'string') return refuse(host);
  const collisions = expectedCollisions(state, vm, source, host?.id);
  if (collisions.length > 0 && command.power === 'running')
    return draftClone(state, cluster, { ...command, power: 'stopped' }, at);
  const omissions = [...leftOut, ...data.leftOut, ...uncopiedExtras(state, source)];
  const notes = [
    ...(omissions.length === 0 ? [] : [`left out: ${omissions.join('; ')}`]),
    ...(data.snapshot === undefined
      ? [`${name} has no data on volumes, so no file is copied`]
      : guestNotes(name, spec.source)),
    ...(spec.source.shares ?? []).map((share) => `the folder ${share.name} is not copied`),
    ...(collisions.length === 0 ? [] : [`${to} stays stopped, because ${collisionAdvice(vm, collisions)}`]),
  ];
  return { vm, source, data, host, notes };
}

/**
 * Returns the clone with volumes that will be restored from the snapshot. Each starts its own history, so it has none
 * of the source's snapshots.
 */
function withSnapshotOrigin(vm: Vm, snapshot: string, data: CloneData): Vm {
  const volumes = vmVolumes(vm).map((volume, at): VmVolume => {
    const { part = '', madeAs } = data.volumes[at] ?? {};
    return { ...volume, created: true, origin: { type: 'snapshot', snapshot, uid: part }, ...(madeAs && { madeAs }) };
  });
  return { ...vm, volumes };
}

export function applyVmClone(tx: Transaction, command: Clone, entry: Entry): Verdict {
  const { state } = tx;
  const { name, to, quiesce } = command;
  const draft = draftClone(state, entry.cluster, command, tx);
  if ('ok' in draft) return draft;
  const { source, data, host, notes } = draft;
  return tx.allOrNothing(() => {
    const created = applyVmCreate(
      tx,
      createCommand({ ...command, power: draft.vm.power }, draft.vm.spec, data, source),
      entry,
    );
    if (!created.ok) return created;
    const vm = tx.put(draft.vm);
    const assigned = host && assign(tx, state.cluster ?? entry.cluster, vm, host, ' as a clone', { maker: 'user' });
    if (assigned?.ok === false) return assigned;
    // The user has named no snapshot, but the source has data, so take one now.
    if (data.snapshot !== command.snapshot) {
      const requested = requestSnapshot(tx, { vm: source, purpose: 'clone', quiesce });
      if (!requested.ok) return requested;
    }
    const snapshot = state.table('snapshot').get(data.snapshot);
    if (snapshot !== undefined) {
      tx.put(withSnapshotOrigin(state.vm(to) ?? vm, snapshot.id, data));
      putWithTargets(tx, snapshot);
    }
    tx.event(aboutVm(name), 'Cloned', `is cloned as ${to}`);
    tx.event(aboutVm(to), 'Cloned', [`is a clone of ${name}`, ...notes].join('; '));
    return done({ notes: notes.join('\n') });
  });
}
