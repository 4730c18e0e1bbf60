/**
 * Users of snapshots and replicas. They decide by the state of one host, which may be outdated, and some of their
 * requests must be refused.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { atItsData } from '@n3x/core/machine/move/parked';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type Snapshot, snapshotIndex } from '@n3x/core/model/snapshot/snapshot';
import { type Vm, type VmSpecInput, vmSpecSchema, vmVolumes } from '@n3x/core/model/vm/vm';
import type { PoolAbilities } from '@n3x/core/model/volume/pool';
import { lineOf, type StoredVolume, type VmVolume } from '@n3x/core/model/volume/volume';
import type { Trace } from '../trace/trace.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import { addVolume, clone, discard, rename } from './cloners.ts';
import { tightQuotas } from './data-quotas.ts';
import { FailoverRequests } from './failover-requests.ts';
import type { Workload } from './operation.ts';
import { destroy, protectOrLift } from './protectors.ts';

const VOLUME_NAMES = ['data', 'log', 'old'] as const;
/** Maximum number of volumes without a VM, and of users' snapshots. Beyond that, one is deleted. */
const KEPT_MAX = 5;

/** Prefix of the request ids of these users. */
export const SNAPSHOT_USER = 'snapshot-user';

/**
 * The failover settings of the VMs, by the workload's `data` and the VM's number. A VM fails over automatically, when a
 * user asks, or after its host was removed.
 */
const FAILOVERS: Readonly<Record<NonNullable<Workload['data']>, readonly Partial<VmSpecInput>[]>> = {
  snapshots: [{ failover: 'restart' }, { failover: 'stay' }, { failover: 'restart' }, { failover: 'stay' }],
  protected: [{ failover: 'restart' }, { failover: 'stay' }],
  clones: [{ failover: 'restart' }, { failover: 'stay' }, { failover: 'restart', maxLossSeconds: 24 }],
  replicas: [
    { failover: 'restart', maxLossSeconds: 24 },
    { failover: 'restart', maxLossSeconds: 15 },
    // This VM's replica often exceeds `maxLossSeconds` during the grace period.
    { failover: 'restart', maxLossSeconds: 15, hostLossGraceSeconds: 3 },
    { failover: 'restart', maxLossSeconds: 15 },
    { failover: 'restart' },
    { failover: 'restart' },
    { failover: 'restart' },
    { failover: 'stay' },
  ],
};
/** No user asks for a failover of these VMs, so a run notices if the leader leaves them waiting. */
const UNATTENDED: readonly string[] = ['db-0', 'db-1'];

/** The input for choosing one request. */
interface RequestContext {
  readonly state: ClusterState;
  readonly vm: Vm;
  /** One of the volumes of `vm`. */
  readonly volume: VmVolume | undefined;
  /** One of the volumes without a VM. */
  readonly stored: StoredVolume | undefined;
  readonly pick: PickRandom;
  readonly random: Random;
}

/** Builds one kind of request, or returns undefined if that kind does not apply now. */
type RequestMaker = (view: RequestContext) => Command | undefined;

/**
 * The snapshots of a volume, the newest first. They are matched by line, which is a volume's identity across restores
 * and failovers.
 */
function snapshotsOf(state: ClusterState, volume: VmVolume | StoredVolume): Snapshot[] {
  return [...state.table('snapshot').all()]
    .filter(({ parts }) => parts.some(({ line }) => line === lineOf(volume)))
    .sort((a, b) => snapshotIndex(b.id) - snapshotIndex(a.id));
}

function isStopped({ power, status }: Vm): boolean {
  return power === 'stopped' && status.phase === 'stopped';
}

/**
 * Wraps a request that needs a stopped VM. If the VM is not stopped, the user sometimes stops it instead of sending the
 * request.
 */
function needingStoppedVm(makeRequest: RequestMaker): RequestMaker {
  return (view) =>
    isStopped(view.vm) || view.random.below(3) > 0
      ? makeRequest(view)
      : { type: 'vmSetPower', name: view.vm.name, power: 'stopped' };
}

const idle: RequestMaker = () => undefined;

const start: RequestMaker = ({ vm }) =>
  vm.power === 'stopped' ? { type: 'vmSetPower', name: vm.name, power: 'running' } : undefined;

const takeSnapshot: RequestMaker = ({ vm, volume, stored, random }) => {
  const uid = [undefined, undefined, volume, stored][random.below(4)]?.uid;
  if (uid !== undefined) return { type: 'volumeSnapshot', uid };
  return { type: 'vmSnapshot', name: vm.name, ...(random.below(3) === 0 ? { quiesce: true } : {}) };
};

const deleteSnapshot: RequestMaker = ({ state, pick, random }) => {
  const all = [...state.table('snapshot').all()];
  const userSnapshots = all.filter(({ purpose }) => purpose === 'user');
  // Delete a user's snapshot if there are too many. Otherwise sometimes try any snapshot, whatever its purpose.
  const snapshot = pick(userSnapshots.length > KEPT_MAX ? userSnapshots : random.below(4) === 0 ? all : []);
  return snapshot && { type: 'snapshotDelete', id: snapshot.id };
};

const restore: RequestMaker = needingStoppedVm(({ state, vm, volume, stored, pick, random }) => {
  const roll = random.below(6);
  const chosen = roll === 0 ? stored : volume;
  const snapshot = chosen && pick(snapshotsOf(state, chosen))?.id;
  if (chosen === undefined || snapshot === undefined) return undefined;
  if (roll > 3) return { type: 'vmRestore', name: vm.name, snapshot, ...(roll === 4 ? { withBuild: true } : {}) };
  return { type: 'volumeRestore', uid: chosen.uid, snapshot, ...(roll === 1 ? { as: `copy-${state.index}` } : {}) };
});

const grow: RequestMaker = ({ volume, stored, pick }) => {
  const chosen = pick([volume, volume, stored]);
  return chosen && { type: 'volumeGrow', uid: chosen.uid, sizeMib: chosen.sizeMib + 16 };
};

const scheduleSnapshots: RequestMaker = ({ volume, random }) => {
  const snapshotSeconds = random.below(4) === 0 ? null : 5;
  const changes = { snapshotSeconds, retention: { last: 1 + random.below(2) } };
  return volume && { type: 'volumeSet', uid: volume.uid, changes };
};

const replicate: RequestMaker = ({ volume, random }) => {
  if (volume === undefined || (volume.protection?.replicateSeconds === 5 && random.below(4) > 0)) return undefined;
  const changes = { replicateSeconds: random.below(8) === 0 ? 0 : 5, replicas: random.below(3) === 0 ? 1 : 2 };
  return { type: 'volumeSet', uid: volume.uid, changes };
};

/** Creates, detaches or attaches a volume. */
const changeVolumes: RequestMaker = needingStoppedVm(({ vm, volume, stored, pick, random }) => {
  const name = pick(VOLUME_NAMES) ?? 'data';
  const roll = random.below(5);
  if (roll === 0) return { type: 'volumeCreate', name: vm.name, volume: { name, sizeMib: 64, fsType: 'ext4' } };
  if (roll < 3) return volume && { type: 'volumeDetach', uid: volume.uid };
  return stored && { type: 'volumeAttach', name: vm.name, uid: stored.uid, as: name };
});

const move: RequestMaker = ({ state, vm, stored, pick, random }) => {
  const { name, uid, assignment, moving } = atItsData(state, vm);
  const host = pick([...state.hosts()]);
  if (host === undefined) return undefined;
  if (random.below(4) === 0) return stored && { type: 'volumeMove', uid: stored.uid, host: host.name };
  if (moving !== undefined && random.below(4) === 0) return { type: 'vmMigrateCancel', name };
  if (assignment === null) return undefined;
  return { type: 'vmMove', name, uid, epoch: assignment.epoch, cause: 'migrate', targetId: host.id };
};

/** Drains a host. While a host has a drain, it only undrains that host, once the drain has ended. */
const drain: RequestMaker = ({ state, pick, random }) => {
  const draining = [...state.hosts()].find((host) => host.drain !== undefined);
  if (draining !== undefined) return draining.drain?.outcome && { type: 'hostUndrain', name: draining.name };
  // Prefer a host that holds the data of a VM without an assignment.
  const parked = state.vm([...state.indexes.unassignedWithData].sort()[0]);
  const host = state.host(parked && atItsData(state, parked).assignment?.hostId) ?? pick([...state.hosts()]);
  return (
    host && { type: 'hostDrain', name: host.name, mode: random.below(3) === 0 ? 'evacuate' : 'drain', parallel: 2 }
  );
};

/** Ends a drain. Replicas need hosts, so drains must not last. */
const undrain: RequestMaker = ({ state }) => {
  const host = [...state.hosts()].find(({ drain }) => drain !== undefined);
  return host && { type: 'hostUndrain', name: host.name };
};

/** A host leaves as soon as its drain has ended, unless the cluster is small. */
const leave: RequestMaker = ({ state }) => {
  const hosts = [...state.hosts()];
  const drained = hosts.find((host) => host.drain?.outcome === 'drained');
  const hasSpareVoters = hosts.filter(({ membership, reachable }) => membership === 'voter' && reachable).length >= 5;
  return hasSpareVoters && drained !== undefined ? { type: 'hostLeave', name: drained.name } : undefined;
};

/** Deletes a volume without a VM if there are too many. Otherwise sometimes deletes the VM. */
const tidy: RequestMaker = ({ state, vm, stored, random }) => {
  if (state.table('volume').size > KEPT_MAX) return stored && { type: 'volumeDelete', uid: stored.uid };
  return random.below(4) === 0 ? { type: 'vmDelete', name: vm.name, keepVolumes: random.below(2) === 0 } : undefined;
};

/** Returns a list that repeats each request by its weight, for a uniform pick. */
function weighted(...weights: (readonly [RequestMaker, number])[]): readonly RequestMaker[] {
  return weights.flatMap(([maker, weight]) => new Array<RequestMaker>(weight).fill(maker));
}

const REQUESTS_BY_WORKLOAD: Readonly<Record<NonNullable<Workload['data']>, readonly RequestMaker[]>> = {
  snapshots: weighted(
    ...([
      [start, 5],
      [takeSnapshot, 6],
      [deleteSnapshot, 3],
      [restore, 6],
      [grow, 1],
    ] as const),
    ...([
      [scheduleSnapshots, 2],
      [changeVolumes, 2],
      [move, 3],
      [drain, 1],
      [leave, 2],
      [tidy, 1],
    ] as const),
  ),
  protected: weighted(
    [protectOrLift, 3],
    [destroy, 8],
    [start, 1],
    [takeSnapshot, 2],
    [restore, 5],
    [scheduleSnapshots, 3],
    [move, 1],
  ),
  clones: [
    ...weighted([clone, 4], [rename, 3], [discard, 2], [addVolume, 1], [idle, 8]),
    ...weighted([start, 5], [takeSnapshot, 5], [deleteSnapshot, 2], [restore, 2], [replicate, 1], [move, 1], [tidy, 1]),
  ],
  replicas: weighted(
    ...([
      [idle, 100],
      [start, 60],
      [replicate, 4],
      [takeSnapshot, 3],
      [deleteSnapshot, 2],
      [restore, 3],
    ] as const),
    ...([
      [grow, 2],
      [changeVolumes, 1],
      [move, 3],
      [drain, 1],
      [undrain, 12],
      [leave, 2],
      [tidy, 2],
    ] as const),
  ),
};

function create(name: string, uid: string, failover: Partial<VmSpecInput> | undefined, random: Random): Command {
  const volumes = VOLUME_NAMES.slice(0, 1 + random.below(2)).map((name) => ({ name, sizeMib: 64 }));
  const spec = vmSpecSchema.parse({ vcpu: 1, memoryMib: 64, source: { kind: 'inline', volumes }, ...failover });
  return { type: 'vmCreate', name, uid, spec, power: 'running' };
}

/** Asks for replicas of the VMs that no user has decided about yet. */
function requestReplicas(vms: readonly Vm[], random: Random): Command[] {
  return vms.flatMap((vm): Command[] => {
    const [volume] = vmVolumes(vm);
    if (volume === undefined || vmVolumes(vm).some(({ protection }) => protection !== undefined)) return [];
    const changes = { replicateSeconds: 5, replicas: random.below(4) === 0 ? 1 : 2 };
    return [{ type: 'volumeSet', uid: volume.uid, changes }];
  });
}

/**
 * Decides whether the wall clocks of a run agree. The age of a replica is known only if they do, so they agree in most
 * runs with replicas.
 */
export function clocksAgree({ data }: Workload, random: Random): boolean {
  return data === 'replicas' && random.below(8) > 0;
}

/**
 * Returns how the pools of a host take snapshots in a workload, or undefined if they take none. Usually one host can
 * only copy. With replicas, that holds only for every fourth seed. The guests of `ownData` find only such pools
 * with every second seed.
 */
export function poolsOf(
  { data, live, lostChanges, images, mirrors, backups, ownData }: Workload,
  seed: number,
  host: string,
): PoolAbilities['snapshots'] | undefined {
  if ((mirrors && backups) || (ownData && seed % 2 === 0)) return 'copy';
  if (images) return host === 'n3' ? 'copy' : 'instant';
  // Without `data`, only the workloads `live` and `lostChanges` need snapshots.
  if (data === undefined) return (live ?? lostChanges) && 'instant';
  return (data === 'snapshots' || data === 'clones' ? host === 'n3' : host === 'n5' && seed % 4 === 0)
    ? 'copy'
    : 'instant';
}

/** Whether a workload has these users. */
export function hasSnapshotUsers({ data, ownData, twins, needs }: Workload): boolean {
  return data !== undefined && (ownData ?? twins ?? needs) === undefined;
}

/** The users of a workload about snapshots or replicas. */
export function snapshotUsers(
  world: World,
  random: Random,
  trace: Trace,
  { data: about = 'snapshots', quotas, stops, isLeftAlone }: Workload,
): SimulatedUsers<Command> {
  const hasQuotas = quotas === true;
  let vmsCreated = 0;
  const failovers = new FailoverRequests(random, stops);
  const nextRequests = (state: ClusterState, pick: PickRandom): Command[] => {
    const number = random.below(FAILOVERS[about].length);
    // Clones and renames add other names, so once there are enough VMs, the users pick among all of them.
    const picksAnyVm = about === 'clones' && state.vmCount >= FAILOVERS[about].length;
    const vm = picksAnyVm ? pick([...state.vms()]) : state.vm(`db-${number}`);
    if (vm === undefined) return [create(`db-${number}`, `d${++vmsCreated}`, FAILOVERS[about][number], random)];
    const volume = pick(vmVolumes(vm));
    const stored = pick([...state.table('volume').all()]);
    const command = pick(REQUESTS_BY_WORKLOAD[about])?.({ state, vm, volume, stored, pick, random });
    return [...(command === undefined ? [] : [command]), ...(hasQuotas ? tightQuotas(state, pick, random) : [])];
  };
  return new SimulatedUsers(world, random, trace, {
    name: SNAPSHOT_USER,
    pauseMs: 200,
    choose: (state, _through, pick) => {
      if (about !== 'replicas') return nextRequests(state, pick);
      if (vmsCreated === 0)
        return FAILOVERS[about].map((spec, at) => {
          const size = isLeftAlone && { memoryMib: 1024 * (6 + random.below(5)) };
          return create(`db-${at}`, `d${++vmsCreated}`, { ...spec, ...size }, random);
        });
      const vms = [...state.vms()];
      if (isLeftAlone) return requestReplicas(vms, random);
      const attended = vms.filter(({ name }) => !UNATTENDED.includes(name));
      return [...requestReplicas(vms, random), ...nextRequests(state, pick), ...failovers.next(state, attended, pick)];
    },
    text: ({ type, ...fields }) => {
      const words = Object.entries(fields).flatMap(([key, value]) =>
        key === 'spec' ? [] : `${key}=${JSON.stringify(value)}`,
      );
      return `asks for ${type} ${words.join(' ')}`;
    },
  });
}
