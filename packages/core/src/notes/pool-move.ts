/** Notes on what a move to another pool means for a volume's snapshots, replicas and backups. */

import { selects } from '../machine/backup/due.ts';
import { replicaHostProblem } from '../machine/snapshot/failover.ts';
import type { OwnedVolume } from '../machine/snapshot/find.ts';
import { replicaPlan } from '../machine/snapshot/replicas.ts';
import { poolProblem, replicaPoolProblem } from '../machine/snapshot/request.ts';
import { userAndScheduledSnapshots } from '../machine/snapshot/standing.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { machineVolumesBeside } from '../machine/volume/pool-move.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import type { Note } from '../model/note.ts';
import { type Vm, type VmSpec, vmVolumes } from '../model/vm/vm.ts';
import { isPoolInMemory, isThinPool, poolNames } from '../model/volume/pool.ts';
import { DEFAULT_POOL, lineOf, type VmVolume } from '../model/volume/volume.ts';

/**
 * Yields notes on the snapshots that stay in other pools, and on scheduled snapshots that end. `moved` is the volume in
 * its new pool.
 */
function* snapshotNotes(state: ClusterState, { volume, vm }: OwnedVolume, moved: VmVolume): Generator<Note> {
  // A part is one volume in a snapshot. A line is a volume's identity across restores and failovers.
  const parts = userAndScheduledSnapshots(state, volume).flatMap((one) =>
    one.parts.filter(({ line }) => line === lineOf(volume)),
  );
  const staying = parts.filter(({ pool }) => pool !== moved.pool);
  if (staying.length > 0) {
    const pools = [...new Set(staying.map(({ pool }) => pool))].join(', ');
    const what = staying.length === 1 ? 'its snapshot stays' : `its ${staying.length} snapshots stay`;
    const message = `${what} in the pool ${pools}, which keeps that space in use. A rollback then copies all data`;
    yield { code: 'SnapshotsKeepPool', message };
  }
  const problem = volume.protection?.snapshotSeconds && poolProblem(state, moved, vm !== undefined);
  if (problem) yield { code: 'SnapshotsEnd', message: `it gets no more scheduled snapshots: ${problem}` };
}

function* replicaNotes(state: ClusterState, vm: Vm, moved: VmVolume): Generator<Note> {
  if (replicaPlan(state, vm) === undefined) return;
  const { name } = vm;
  const after = { ...vm, volumes: vmVolumes(vm).map((one) => (one.uid === moved.uid ? moved : one)) };
  const others = [...state.hosts()].filter(({ id }) => id !== moved.place?.hostId);
  const replicaHosts = others.filter((host) => replicaHostProblem(state, after, host) === undefined);
  const plan = replicaPlan(state, after);
  // Replicas end if the new pool asks for none, cannot make them, or exists on no other suitable host.
  const whyReplicasEnd =
    plan === undefined
      ? `the pool ${moved.pool} asks for none: \`n3xctl volume set ${moved.uid} replicate=5m\` keeps them`
      : (replicaPoolProblem(state, vm, moved, true) ??
        (replicaHosts.length === 0 ? `no other host has a pool ${moved.pool} that can hold them` : undefined));
  if (whyReplicasEnd !== undefined)
    return yield { code: 'ReplicasEnd', message: `${name} gets no more replicas, because ${whyReplicasEnd}` };
  if (replicaHosts.length < (plan?.count ?? 0)) {
    const message = `only ${replicaHosts.map((host) => host.name).join(', ')} can hold its replicas in a pool ${moved.pool}`;
    yield { code: 'TooFewReplicas', message };
  }
  const message = `${name} gets no replicas during the move, and the next one is a full copy. Until then, a failover has the data from before the move`;
  yield { code: 'ReplicasWait', message };
}

/**
 * Yields the other notes for the volume's VM: on its backups, its UEFI and TPM volumes, a restart, its possible hosts
 * and its collection.
 */
function* vmNotes(state: ClusterState, vm: Vm, volume: VmVolume, pool: string): Generator<Note> {
  const { name } = vm;
  if ([...state.table('backupschedule').all()].some((one) => selects(state, one, vm))) {
    const message = `backups of ${name} wait for the end of the move, and the next one reads all of ${volume.name}`;
    yield { code: 'BackupsWait', message };
  }
  for (const { volume: one, along } of machineVolumesBeside(state, { volume, vm }, pool)) {
    const stays = `${one.name} stays in the pool ${one.pool}: \`n3xctl volume move ${one.uid} --pool ${pool}\` moves it too`;
    yield along ? { code: 'MovesAlong', message: `${one.name} moves too` } : { code: 'PoolLeftBehind', message: stays };
  }
  const volumeHost = state.host(volume.place?.hostId);
  if (
    vm.power === 'running' &&
    volumeHost !== undefined &&
    isThinPool(volumeHost, pool) &&
    !isThinPool(volumeHost, volume.pool)
  ) {
    const message = `restart ${name} after the move, when you can. Until then, a full pool ${pool} may give the guest I/O errors instead of pausing it`;
    yield { code: 'PoolNeedsRestart', message };
  }
  const others = [...state.hosts()].filter(({ id }) => id !== volume.place?.hostId);
  const lacking = others.filter((host) => poolNames(host).includes(volume.pool) && !poolNames(host).includes(pool));
  if (lacking.length > 0) {
    const which = lacking.length === 1 ? `${lacking[0]?.name}, which has` : `${lacking.length} hosts that have`;
    yield { code: 'PoolMissing', message: `${name} can then no longer move to ${which} no pool ${pool}` };
  }
  if (vm.collection !== undefined && volume.declared === undefined) {
    const message = `name the pool ${pool} in the files of the collection ${vm.collection.name} too. An apply never moves a volume back`;
    yield { code: 'PoolDiffers', message };
  }
}

/** The notes for a volume that is about to move to `pool`. */
export function poolMoveNotes(state: ClusterState, owned: OwnedVolume, pool: string): Note[] {
  const { volume, vm } = owned;
  const host = state.host(volume.place?.hostId);
  if (host === undefined) return [];
  const moved = { ...volume, pool };
  const inMemory: Note = {
    code: 'PoolInMemory',
    message: `the pool ${pool} is in memory: a reboot of ${host.name} empties it`,
  };
  return [
    ...(isPoolInMemory(host, pool) ? [inMemory] : []),
    ...snapshotNotes(state, owned, moved),
    ...(vm === undefined ? [] : [...replicaNotes(state, vm, moved), ...vmNotes(state, vm, volume, pool)]),
  ];
}

/** Returns a note for each volume that a file still declares in a pool that the volume has left. */
export function formerPoolNotes(vm: Vm, declared: VmSpec): Note[] {
  return volumeSpecs(declared).flatMap(({ name, from, pool = DEFAULT_POOL }): Note[] => {
    const recorded = vmVolumes(vm).find((one) => one.name === name);
    if (recorded === undefined || recorded.pool === pool || from !== undefined) return [];
    const message = `volume ${name} is in the pool ${recorded.pool}, and stays there: name that pool in the file, or run \`n3xctl volume move ${recorded.uid} --pool ${pool}\``;
    return [{ code: 'PoolDiffers', message }];
  });
}
