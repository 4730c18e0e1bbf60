/**
 * Derives what a VM is busy with. This lies on the path of `apply`, so each activity reads only the VM's record and
 * what an index has for that VM.
 */
import type { BackupJob } from '../../model/backup/backup-job.ts';
import { isDraining } from '../../model/host/drain.ts';
import { isArriving } from '../../model/move/live.ts';
import { liveText } from '../../model/move/live-text.ts';
import { isLeaving, moveOf, preemptedBy, streamOf } from '../../model/move/move.ts';
import type { Snapshot } from '../../model/snapshot/snapshot.ts';
import { isRenaming, type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { resolutionAdvice } from '../../model/volume/found-volumes-text.ts';
import { awaitsTakeOver } from '../../model/volume/vm-data.ts';
import { lineOf, type VmVolume } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';
import { changingPool } from '../volume/volume-of.ts';
import { ACTIVITY_KINDS, type ActivityKind } from './table.ts';

/** What one VM adds to the description of its activity. */
interface Particulars {
  /** Continues `doing`. */
  readonly detail?: string | undefined;
  /** How it proceeds. Refusals leave this out. */
  readonly progress?: string | undefined;
  /** What a user can do to see it end. */
  readonly wayOut: string;
  /** Its start in ms since 1970, if the state records that. */
  readonly sinceMs?: number;
}

interface Definition {
  /** Follows the name of a VM. */
  readonly doing: string;
  /**
   * Its word in `n3xctl work list`. Absent if it is no work, or that of a job, a snapshot or a volume. With it, `find`
   * must depend only on the VM's record, so that a watch of VMs reports each change.
   */
  readonly work?: string;
  readonly find: (state: ClusterState, vm: Vm) => Particulars | false | undefined;
}

/** Something that a VM is busy with. */
export interface Activity extends Particulars, Pick<Definition, 'work'> {
  readonly kind: ActivityKind;
  /** Follows the name of the VM, and includes `detail`. */
  readonly message: string;
}

const WAIT = 'wait for that';

function waitOrRun(command: string): string {
  return `${WAIT}, or run \`n3xctl ${command}\``;
}

function aboutMove(state: ClusterState, vm: Vm): Particulars {
  const move = moveOf(vm);
  if (move === undefined) {
    const preemptor = preemptedBy(vm);
    const why = preemptor === undefined ? 'where it has no room' : `because it is preempted for ${preemptor}`;
    return { detail: `off its host, ${why}`, wayOut: WAIT };
  }
  const target = state.host(move.targetId);
  const source = state.host(vm.assignment?.hostId);
  const isDrained =
    (move.cause === 'drain' || move.cause === 'evacuate') && source !== undefined && isDraining(source.drain);
  return {
    detail: target === undefined ? 'off its host' : `to ${target.name}`,
    progress: liveText(move),
    wayOut: waitOrRun(isDrained ? `host undrain ${source.name}` : `vm migrate ${vm.name} --cancel`),
    sinceMs: move.sinceMs,
  };
}

function aboutJob(state: ClusterState, vm: Vm, matches: (job: BackupJob) => boolean): Particulars | undefined {
  const jobs = state.indexes.jobs.of(vm).flatMap((name) => state.table('backup').get(name) ?? []);
  const job = jobs.find(matches);
  return (
    job && { detail: `by job ${job.name}`, wayOut: waitOrRun(`backup cancel ${job.name}`), sinceMs: job.createdAtMs }
  );
}

/** Whether a job is to fill the volume from a backup or a file. No job does so once the volume's host is gone. */
function isImported(state: ClusterState, { origin, place }: VmVolume): boolean {
  return origin?.type === 'outside' && state.host(place?.hostId) !== undefined;
}

function aboutFill(state: ClusterState, vm: Vm): Particulars | undefined {
  const volume = vmVolumes(vm).find((one) => one.origin !== undefined && !isImported(state, one));
  if (volume === undefined) return undefined;
  const isLost = volume.origin?.type === 'outside';
  return { detail: `(${volume.name})`, wayOut: isLost ? `run \`n3xctl backup restore ${vm.name} --in-place\`` : WAIT };
}

function pendingSnapshots(state: ClusterState, vm: Vm): Snapshot[] {
  const ids = vmVolumes(vm).flatMap((volume) => state.indexes.snapshots.pendingOf(lineOf(volume)));
  return ids.flatMap((id) => state.table('snapshot').get(id) ?? []);
}

/** A clone or an image waits for a snapshot of the VM's volumes. */
function aboutClone(state: ClusterState, vm: Vm): Particulars | undefined {
  const { images, snapshots } = state.indexes;
  for (const { id, purpose, atMs: sinceMs } of pendingSnapshots(state, vm)) {
    const image = purpose === 'image' ? images.madeFrom(id) : undefined;
    if (image !== undefined)
      return { detail: `to the image ${image}`, wayOut: waitOrRun(`image delete ${image}`), sinceMs };
    const [uid] = purpose === 'clone' ? snapshots.usersOf(id) : [];
    if (uid === undefined) continue;
    const clone = state.indexes.volumeOwner(uid);
    const command = clone === undefined ? `volume delete ${uid}` : `vm delete ${clone}`;
    return { detail: `to ${clone ?? uid}`, wayOut: waitOrRun(command), sinceMs };
  }
  return undefined;
}

export const ACTIVITIES: { readonly [Kind in ActivityKind]: Definition } = {
  deletion: {
    doing: 'is being deleted',
    work: 'deleting',
    find: (_state, { deleting, releasing }) => deleting && releasing !== true && { wayOut: 'wait until it is gone' },
  },
  release: {
    doing: 'is being handed back to its host',
    work: 'releasing',
    find: (_state, { deleting, releasing }) => deleting && releasing === true && { wayOut: WAIT },
  },
  adoption: {
    doing: 'is not fully adopted yet',
    find: (_state, vm) => awaitsTakeOver(vm) && { wayOut: `repeat \`n3xctl vm adopt ${vm.name}\`` },
  },
  difference: {
    doing: 'has used other volumes than a cluster recovery left in its record',
    find: (_state, { name, foundVolumes }) =>
      foundVolumes && { wayOut: `see \`n3xctl vm show ${name}\`, stop it, and ${resolutionAdvice(name)}` },
  },
  transfer: {
    doing: 'has data that is being transferred',
    work: 'transferring',
    find: (_state, { volumeTransfer: transfer }) =>
      transfer && { detail: transfer.type === 'adopt' ? 'into volumes' : 'back to its directory', wayOut: WAIT },
  },
  migration: {
    doing: 'is about to move',
    work: 'moving',
    find: (state, vm) => moveOf(vm)?.step === 'prepare' && aboutMove(state, vm),
  },
  departure: { doing: 'is moving', work: 'moving', find: (state, vm) => isLeaving(vm) && aboutMove(state, vm) },
  stream: { doing: 'is migrating', work: 'moving', find: (state, vm) => streamOf(vm) && aboutMove(state, vm) },
  arrival: {
    doing: 'is arriving from a live migration',
    work: 'arriving',
    find: (_state, vm) => isArriving(vm) && { wayOut: WAIT },
  },
  rename: {
    doing: 'is being renamed',
    work: 'renaming',
    find: (_state, vm) => isRenaming(vm) && { detail: `from ${vm.renamed?.from}`, wayOut: WAIT },
  },
  restore: {
    doing: 'is being restored in place',
    find: (state, vm) => aboutJob(state, vm, ({ replaces }) => replaces?.uid === vm.uid),
  },
  creation: {
    doing: 'is being created from a backup or a file',
    find: (state, vm) => aboutJob(state, vm, ({ creates }) => creates?.uid === vm.uid),
  },
  import: {
    doing: 'is being restored',
    find: (state, vm) =>
      vmVolumes(vm).some((one) => isImported(state, one)) && { wayOut: `${WAIT}, and see \`n3xctl backup jobs\`` },
  },
  rollback: {
    doing: 'is stopping for the restore of a snapshot',
    work: 'restoring',
    find: (_state, { name, stoppedForRestore }) => stoppedForRestore && { wayOut: waitOrRun(`vm start ${name}`) },
  },
  fill: { doing: 'has a volume that is being restored', find: aboutFill },
  poolMove: {
    doing: 'has a volume that moves to another pool',
    find: (state, vm) => {
      const volume = changingPool(state, vm);
      if (volume === undefined) return undefined;
      const wayOut = volume.poolMove?.step === 'copy' ? waitOrRun(`volume move ${volume.uid} --cancel`) : WAIT;
      return { detail: `(${volume.name}, to ${volume.poolMove?.pool})`, wayOut };
    },
  },
  growth: {
    doing: 'has a volume that is growing',
    find: (_state, vm) => {
      const volume = vmVolumes(vm).find(({ growing }) => growing === true);
      return volume && { detail: `(${volume.name})`, wayOut: WAIT };
    },
  },
  backup: {
    doing: 'is being backed up or exported',
    find: (state, vm) => aboutJob(state, vm, ({ saved }) => saved?.uid === vm.uid),
  },
  backupUse: {
    doing: 'has a backup that is being read or deleted',
    find: (state, vm) => aboutJob(state, vm, (job) => job.vm === vm.name && (job.saved ?? job.creates)?.uid !== vm.uid),
  },
  clone: { doing: 'is being cloned', find: aboutClone },
  snapshot: {
    doing: 'is getting a snapshot',
    find: (state, vm) => {
      const [snapshot] = pendingSnapshots(state, vm);
      return snapshot && { detail: `(${snapshot.name})`, wayOut: WAIT, sinceMs: snapshot.atMs };
    },
  },
  switch: {
    doing: 'is switching to another build',
    work: 'updating',
    find: (_state, { status }) => status.switching && { wayOut: WAIT },
  },
  update: {
    doing: 'is being updated',
    work: 'updating',
    find: (_state, { revision, power }) => revision?.state === 'pending' && power === 'running' && { wayOut: WAIT },
  },
};

function findActivity(state: ClusterState, vm: Vm, kind: ActivityKind): Activity | undefined {
  const { doing, work, find } = ACTIVITIES[kind];
  const particulars = find(state, vm);
  if (!particulars) return undefined;
  const message = particulars.detail === undefined ? doing : `${doing} ${particulars.detail}`;
  return { kind, message, ...(work && { work }), ...particulars };
}

/** The first of these activities that the VM is busy with. */
export function firstActivity(state: ClusterState, vm: Vm, kinds: readonly ActivityKind[]): Activity | undefined {
  for (const kind of kinds) {
    const activity = findActivity(state, vm, kind);
    if (activity !== undefined) return activity;
  }
  return undefined;
}

/** Everything that a VM is busy with, in the order of the table's columns. */
export function activitiesOf(state: ClusterState, vm: Vm): Activity[] {
  return ACTIVITY_KINDS.flatMap((kind) => findActivity(state, vm, kind) ?? []);
}

const WORK_KINDS = ACTIVITY_KINDS.filter((kind) => ACTIVITIES[kind].work !== undefined);

/** The first of {@link activitiesOf} that has a `work`. */
export function ownWorkOf(state: ClusterState, vm: Vm): Activity | undefined {
  return firstActivity(state, vm, WORK_KINDS);
}
