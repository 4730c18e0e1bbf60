/** Snapshots, replicas and replaced volumes in the form for clients. */

import type { ReplacedView, ReplicasView, vmDataFields } from '@n3x/core/api/replica-schemas';
import type { HostView, VmView } from '@n3x/core/api/schemas';
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import { automaticFailover } from '@n3x/core/machine/snapshot/failover';
import { isOfDeletedVm, snapshotsOf, volumesOf } from '@n3x/core/machine/snapshot/find';
import { lossMs, newestReplica, replicaPlan, replicaRounds } from '@n3x/core/machine/snapshot/replicas';
import { replicaHosts, roundFailure } from '@n3x/core/machine/snapshot/standing';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isPending, type Snapshot, snapshotIndex } from '@n3x/core/model/snapshot/snapshot';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { comesFrom, createdIndexOf, holdsFiles, type StoredVolume } from '@n3x/core/model/volume/volume';
import { parkedPaths } from '@n3x/core/notes/parked';
import { copiesFields } from './warning-view.ts';

/** Lists the hosts that are taking, hold (`whole`), have lost or are copying the snapshot. */
function hostRows(state: ClusterState, snapshot: Snapshot): SnapshotView['hosts'] {
  const row = (id: number, stage: SnapshotView['hosts'][number]['state'], name = `host ${id}`, problem?: string) => {
    const host = state.host(id);
    const reachable = host?.reachable === true;
    return {
      host: host?.name ?? name,
      state: host === undefined ? 'removed' : stage,
      reachable,
      problem: problem ?? null,
    };
  };
  if (isPending(snapshot)) return [row(snapshot.hostId, 'taking')];
  return [
    // A view (`isView`) is a temporary image that serves only one replica or backup. Its end is normal, so it is not
    // shown as missing.
    ...snapshot.holders.flatMap(({ hostId, host, missing, isView }) =>
      missing && isView ? [] : row(hostId, missing ? 'missing' : 'whole', host),
    ),
    ...snapshot.targets.map(({ hostId, problem }) => row(hostId, 'copying', undefined, problem)),
  ];
}

function stateOf(snapshot: Snapshot, hosts: SnapshotView['hosts']): SnapshotView['state'] {
  // `moment` is set once a host has taken the snapshot.
  if (snapshot.moment === undefined) return isPending(snapshot) ? 'pending' : 'failed';
  const completeCopies = hosts.filter(({ state }) => state === 'whole');
  // A snapshot that only ever had temporary views has ended normally.
  if (completeCopies.length === 0) return snapshot.holders.every(({ isView }) => isView) ? 'ended' : 'lost';
  return completeCopies.some(({ reachable }) => reachable) ? 'ready' : 'unreachable';
}

/** A snapshot with its state and the names of its hosts. */
export function snapshotView(state: ClusterState, snapshot: Snapshot): SnapshotView {
  const { kind, id, name, purpose, vm, atMs, moment, failure } = snapshot;
  const hosts = hostRows(state, snapshot);
  // Its volumes may have been attached to another VM since.
  const owners = volumesOf(state, snapshot).flatMap((owned) => owned.vm?.name ?? []);
  return {
    kind,
    id,
    name,
    purpose,
    state: stateOf(snapshot, hosts),
    vm: owners.includes(vm) ? vm : (owners[0] ?? vm),
    ...(owners.length === 0 && { isDetached: true }),
    ...(isOfDeletedVm(state, snapshot) && { vmDeleted: true }),
    project: projectOf(vm),
    /** A `line` identifies a volume across restores and failovers, which change its uid. */
    volumes: snapshot.parts.map(({ uid, line, name, sizeMib }) => ({ uid, line, name, sizeMib })),
    atMs,
    consistency: moment?.consistency ?? null,
    pausedMs: moment?.pausedMs ?? null,
    note: moment?.note ?? null,
    failure: failure ?? null,
    hosts,
  };
}

/** The snapshots with any volume of a VM, the oldest first. */
export function snapshotsOfVm(state: ClusterState, vm: Vm): Snapshot[] {
  const all = new Set(vmVolumes(vm).flatMap((volume) => snapshotsOf(state, volume)));
  return [...all].sort((a, b) => snapshotIndex(a.id) - snapshotIndex(b.id));
}

/** The replicas of a VM at the wall-clock time `nowMs`. Undefined when it has none and should have none. */
export function replicasView(state: ClusterState, vm: Vm, nowMs: number): ReplicasView | undefined {
  if (vm.volumes === undefined) return undefined;
  const plan = replicaPlan(state, vm);
  // The snapshots that were taken for replication.
  const rounds = replicaRounds(state, vm);
  if (plan === undefined && rounds.length === 0) return undefined;
  const newest = newestReplica(state, vm);
  const failure = roundFailure(rounds);
  const wait = automaticFailover(state, vm, nowMs)?.wait;
  return {
    everySeconds: plan?.everySeconds ?? null,
    wanted: plan?.count ?? 0,
    problem: (failure === undefined ? vm.replication?.problem : `the last one failed: ${failure}`) ?? null,
    newest:
      newest === undefined
        ? null
        : {
            snapshot: newest.snapshot.id,
            atMs: newest.snapshot.atMs,
            hosts: newest.hosts.map(({ name }) => name),
            lossMs: lossMs(vm, newest.snapshot, nowMs),
          },
    ...(wait && { wait }),
    hosts: replicaHosts(state, vm, rounds),
  };
}

/**
 * Returns the volume that the former VM now has under the replaced volume's name. Undefined unless that VM has an
 * inline spec and is not in a set, since only such a VM can detach a disk of its spec.
 */
function successorOf(state: ClusterState, { name, formerVm, vmDeleted }: StoredVolume): ReplacedView['successor'] {
  const vm = vmDeleted ? undefined : state.vm(formerVm);
  if (vm?.spec.source.kind !== 'inline' || vm.memberOf !== undefined) return undefined;
  const inSpec = vm.spec.source.volumes.find((one) => one.name === name);
  const volume = vmVolumes(vm).find((one) => one.name === name);
  return (
    inSpec && volume && { uid: volume.uid, host: volume.place?.host ?? null, mountPoint: inSpec.mountPoint ?? null }
  );
}

/** A volume that a failover or a restore has replaced; undefined for any other. */
export function replacedView(state: ClusterState, volume: StoredVolume): ReplacedView | undefined {
  const { uid, name, formerVm, place, replaced, fsType } = volume;
  if (replaced === undefined) return undefined;
  const { by, afterMs, untilMs } = replaced;
  const successor = successorOf(state, volume);
  return {
    uid,
    name,
    vm: formerVm,
    ...(volume.vmDeleted && { vmDeleted: true }),
    host: place?.host ?? null,
    by,
    afterMs,
    ...(untilMs !== undefined && { untilMs }),
    ...(successor && { successor }),
    ...(holdsFiles(fsType) && { isShare: true }),
    ...(fsType === 'folder' && { folderPaths: parkedPaths(state, volume) }),
  };
}

/** The replaced volumes that `matches` accepts, the oldest first. */
export function replacedViews(state: ClusterState, matches: (volume: StoredVolume) => boolean): ReplacedView[] {
  const kept = [...state.table('volume').all()].filter((volume) => volume.deleting !== true && matches(volume));
  return kept
    .sort((a, b) => createdIndexOf(a.uid) - createdIndexOf(b.uid))
    .flatMap((volume) => replacedView(state, volume) ?? []);
}

/**
 * Returns the copies, replicas and replaced volumes of one VM. This scans all volumes that have no VM, so it is too
 * slow for lists.
 */
export function vmDataSafety(state: ClusterState, vm: Vm): Pick<VmView, keyof typeof vmDataFields> {
  const replicas = replicasView(state, vm, Date.now());
  const replaced = replacedViews(state, (volume) => comesFrom(volume, vm.name));
  return {
    ...copiesFields(state, vm, Date.now()),
    ...(replicas === undefined ? {} : { replicas }),
    ...(replaced.length === 0 ? {} : { replaced }),
  };
}

/** The replicas and the replaced volumes on one host, of the VMs that `maySee` accepts. */
export function hostData(
  state: ClusterState,
  host: { readonly id: number; readonly name: string },
  maySee: (vm: string) => boolean,
): Pick<HostView, 'replicas' | 'replaced'> {
  const replicas = [...state.vms()].flatMap((vm) => {
    const held = replicasView(state, vm, 0)?.hosts.find((one) => one.host === host.name);
    return held === undefined || !maySee(vm.name) ? [] : { vm: vm.name, atMs: held.atMs, problem: held.problem };
  });
  const replaced = replacedViews(state, ({ place, formerVm }) => place?.hostId === host.id && maySee(formerVm));
  return { ...(replicas.length === 0 ? {} : { replicas }), ...(replaced.length === 0 ? {} : { replaced }) };
}
