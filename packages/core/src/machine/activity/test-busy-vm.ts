/** Puts a VM into each activity, and asks each request of it. Both happen only through commands. */
import { moveOf } from '../../model/move/move.ts';
import { type Vm, type VmSpecInput, type VmStatus, vmVolumes } from '../../model/vm/vm.ts';
import type { DataPlace } from '../../model/volume/data-place.ts';
import type { Command } from '../command.ts';
import type { CommandResult } from '../command-result.ts';
import { LARGE, RUNNER } from '../move/test-live.ts';
import { SampleCluster, sampleFacts, sampleSettings, sampleSpec } from '../sample.ts';
import { XFS } from '../snapshot/test-cluster.ts';
import { STATE_LIMITS } from '../state/history.ts';
import { readRecord, recordKey } from '../state/record-codec.ts';
import { ClusterState } from '../state/state.ts';
import { Transaction } from '../state/transaction.ts';
import { RecoveredCluster } from '../volume/test-recovered.ts';
import type { ActivityKind, Request } from './table.ts';

const UID = 'uid-app';
const NO_BYTES = new Uint8Array();
const VOLUMES = ['data', 'log'].map((name) => ({ name, sizeMib: 10 }));
const PLAIN = { kind: 'inline', interfaces: [], volumes: VOLUMES } as const satisfies VmSpecInput['source'];
const WITH_MODULE: Partial<VmSpecInput> = { source: { ...PLAIN, modules: [{ kind: 'text', name: 'm', text: '{}' }] } };
const IMAGE: DataPlace = { type: 'image', path: 'var.img', mountPoint: '/var', sizeMib: 10, fsType: 'ext4' };
const NEW_VOLUME = { name: 'extra', sizeMib: 10, fsType: 'ext4' } as const;
/** A backup from before the VM got its name. */
const BACKUP = { target: 'vault', backup: 'a'.repeat(64), vm: 'former' };

/** The VM under test, whatever its name is by now. */
export function subjectOf(state: ClusterState): Vm {
  const vm = [...state.vms()].find(({ uid }) => uid === UID);
  if (vm === undefined) throw new Error('the VM is gone');
  return vm;
}

function volumeUid(vm: Vm, position: number): string {
  return vmVolumes(vm)[position]?.uid ?? 'v1-0';
}

function moveCommand({ name, uid, assignment }: Vm, way: 'live' | 'cold', targetId = 2): Command {
  return { type: 'vmMove', name, uid, epoch: assignment?.epoch ?? 0, cause: 'migrate', targetId, way };
}

function ofMove(vm: Vm) {
  return { name: vm.name, uid: vm.uid, hostId: 2, index: moveOf(vm)?.index ?? 1 };
}

function restoreCommand(vm: Vm): Command {
  const volumes = vmVolumes(vm).map(({ name, sizeMib, fsType }) => ({ name, sizeMib, fsType }));
  const on = vm.assignment?.hostId ?? 1;
  return { type: 'backupRestoreInPlace', name: vm.name, on, of: BACKUP, atMs: 5, volumes, start: true };
}

function rollbackCommand(state: ClusterState, { name }: Vm): Command {
  const { id = 's1' } = [...state.table('snapshot').all()].find((one) => one.name === 'old') ?? {};
  return { type: 'vmRestore', name, snapshot: id, restart: true };
}

/** The guest has used a volume that a recovery has lost from the log. */
function lostChangesCommand(state: ClusterState, { name, uid, generation }: Vm): Command {
  const lostUid = `v${(state.cluster?.recoveries?.[0]?.lastIndex ?? 0) + 10}-0`;
  const volumes = [{ uid: lostUid, name: 'data', pool: 'default', sizeMib: 10, fsType: 'ext4' as const }];
  const counters = { ifGeneration: generation, builtGeneration: 1, startedGeneration: generation, restarts: 0 };
  return { type: 'vmChangesLost', hostId: 1, name, uid, ...counters, volumes };
}

/** Three hosts with a second pool and a mirrored one, a backup target with a schedule, and no VM under test yet. */
export class BusyLab extends RecoveredCluster {
  #places: DataPlace[] = [];

  constructor() {
    super();
    const names = ['default', 'nvme', 'drbd'];
    const pools = names.map((name) => ({ name, path: `/${name}`, reserveMib: 0 }));
    const settings = sampleSettings({
      pools: pools.map((pool) => (pool.name === 'drbd' ? { ...pool, mirror: 'drbd' } : pool)),
    });
    const facts = sampleFacts({ processor: LARGE, pools: names.map((name) => ({ name, sizeMib: 5000, can: XFS })) });
    for (const hostId of [1, 2, 3])
      this.run({ type: 'hostReport', hostId, addresses: [`/ip4/192.0.2.${hostId}/tcp/1`], settings, facts });
    this.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
    const schedule = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
    this.run({ type: 'backupScheduleAdd', name: 'nightly', settings: schedule });
  }

  override get db(): Vm {
    return subjectOf(this.state);
  }

  /** Creates the VM on n1, where it runs. Its own configuration has `places`. */
  boot(spec: Partial<VmSpecInput>, places: DataPlace[] = []): void {
    this.#places = places;
    this.must(this.create('app', { source: PLAIN, ...spec }));
    this.must(this.assign('app', 1));
    this.settle();
    this.report({});
  }

  /** The host says that the guest runs as requested. */
  report(changes: Partial<VmStatus>): void {
    const { name, uid, assignment, generation, status: before } = this.db;
    const process = { pid: 7, currentRunner: RUNNER, bootedRunner: RUNNER, bootState: { processor: LARGE.id } };
    const evaluated = { vcpu: 1, memoryMib: 512, places: this.#places };
    const seen = { phase: 'running', reason: '', message: '', observedGeneration: generation, evaluated } as const;
    const reports = [
      { name, uid, epoch: assignment?.epoch ?? 0, status: { ...before, ...process, ...seen, ...changes } },
    ];
    this.run({ type: 'vmReport', hostId: 1, reports });
  }

  /** Applies a command that must change something, and leaves the hosts no time to act on it. */
  begin(command: Command): void {
    const result = this.apply(command);
    if (!result.ok || !result.changed) throw new Error(result.ok ? 'nothing has changed' : result.error.message);
  }

  /** A copy of the cluster in this command format. */
  copy(commandFormat: number): SampleCluster {
    // Objects never change, so the copy shares them. Decoding them would take most of the test's time.
    const objects = new Map([...this.state.objects()].map((object) => [recordKey(object), object]));
    const records = [...objects.keys()].map((key) => [key, NO_BYTES] as const);
    const record = (key: string, bytes: Uint8Array) => objects.get(key) ?? readRecord(key, bytes);
    const state = ClusterState.fromRecords(this.state.index, records, STATE_LIMITS, { record });
    const tx = new Transaction(state, state.index, this.wallMs);
    if (state.cluster !== undefined) tx.put({ ...state.cluster, commandFormat });
    tx.finish();
    return new SampleCluster(STATE_LIMITS, state);
  }
}

interface Variant {
  readonly make: (lab: BusyLab) => void;
  /** Only the pairs with one of these activities or requests need this kind of VM. Absent: all are tried. */
  readonly only?: { readonly activities?: readonly ActivityKind[]; readonly requests?: readonly Request[] };
}

function withSnapshot(spec: Partial<VmSpecInput>, places: DataPlace[], power: Vm['power']): Variant['make'] {
  return (lab) => {
    lab.boot(spec, places);
    lab.run({ type: 'vmSnapshot', name: 'app', as: 'old' });
    if (power === 'stopped') lab.stop();
  };
}

/** The kinds of VM that are tried. No single one can take every request. */
export const VARIANTS: Readonly<Record<string, Variant>> = {
  running: { make: withSnapshot({}, [], 'running') },
  stopped: {
    make: withSnapshot({}, [], 'stopped'),
    only: { activities: ['fill'], requests: ['start', 'stoppedSnapshot', 'quiet', 'detachment', 'resolution'] },
  },
  disposable: { make: (lab) => lab.boot({ disposable: true }), only: { requests: ['preemption'] } },
  'with an image of its own': {
    make: withSnapshot(WITH_MODULE, [{ ...IMAGE, isOccupied: true }], 'running'),
    only: { activities: ['transfer'], requests: ['transfer'] },
  },
  'with a declared volume': {
    make: withSnapshot(WITH_MODULE, [IMAGE], 'running'),
    only: { activities: ['transfer'], requests: ['handBack'] },
  },
  'stopped, with a declared volume': {
    make: withSnapshot(WITH_MODULE, [IMAGE], 'stopped'),
    only: { activities: ['transfer'], requests: ['handBack'] },
  },
  mirrored: {
    make: (lab) => {
      lab.boot({ source: { ...PLAIN, volumes: [{ name: 'data', sizeMib: 10, pool: 'drbd' }] } });
      lab.run({ type: 'mirrorPair', hostId: 1, volume: lab.uid() });
      const name = vmVolumes(lab.db)[0]?.mirror?.name ?? '';
      for (const stage of ['begun', 'whole'] as const) lab.run({ type: 'mirrorContent', hostId: 1, name, stage });
      const revision = lab.state.table('mirror').get(name)?.revision ?? 1;
      lab.run({ type: 'mirrorInSync', hostId: 1, name, revision });
    },
    only: { requests: ['peerChange'] },
  },
  'with a backup that has lost its snapshot': {
    make: (lab) => {
      lab.boot({});
      lab.run({ type: 'backupNow', name: 'app', target: 'vault' });
      lab.snapshots.get(1)?.clear();
      lab.settle();
    },
    only: { requests: ['backupRenewal'] },
  },
};

function restoreAsNew(lab: BusyLab): void {
  const spec = sampleSpec({ source: PLAIN });
  const labels = VOLUMES.map(({ name }) => name);
  lab.begin({ type: 'backupRestore', name: 'app', uid: UID, spec, on: 1, of: BACKUP, labels, after: 'stay' });
}

/** The activities that begin with their VM. Each creates it. */
export const BEGINNINGS = {
  adoption: (lab: BusyLab) => {
    const spec = sampleSpec({ source: { kind: 'flake', ref: 'github:acme/vms', attribute: 'app' }, disposable: true });
    lab.begin({ type: 'vmAdopt', name: 'app', uid: UID, spec, power: 'running', hostId: 1 });
  },
  import: restoreAsNew,
  creation: (lab: BusyLab) => {
    restoreAsNew(lab);
    for (const volume of vmVolumes(lab.db)) lab.volumes.get(1)?.set(volume.uid, { ...volume, epoch: 0, usedBytes: 0 });
    lab.settle();
    lab.stop();
  },
};

function beginStream(lab: BusyLab): void {
  lab.begin(moveCommand(lab.db, 'live'));
  lab.begin({ type: 'vmMoveBuilt', ...ofMove(lab.db), runner: RUNNER });
}

/** Makes an idle VM busy, or throws if that kind of VM cannot be. Work on one volume is on the first. */
export const ENTRIES: { readonly [Kind in Exclude<ActivityKind, keyof typeof BEGINNINGS>]: (lab: BusyLab) => void } = {
  deletion: (lab) => lab.begin({ type: 'vmDelete', name: 'app' }),
  release: (lab) => lab.begin({ type: 'vmRelease', name: 'app' }),
  difference: (lab) => lab.begin(lostChangesCommand(lab.state, lab.db)),
  transfer: (lab) =>
    lab.begin(
      vmVolumes(lab.db).some(({ declared }) => declared)
        ? { type: 'vmRelease', name: 'app' }
        : { type: 'vmAdoptVolumes', name: 'app', places: [{ path: IMAGE.path, mib: 10 }] },
    ),
  migration: (lab) => lab.begin(moveCommand(lab.db, 'cold')),
  departure: (lab) => {
    lab.begin(moveCommand(lab.db, 'cold'));
    lab.run({ type: 'vmMoveBuilt', ...ofMove(lab.db), runner: RUNNER });
  },
  stream: beginStream,
  arrival: (lab) => {
    beginStream(lab);
    lab.begin({ type: 'vmHandedOver', ...ofMove(lab.db), pid: 9 });
  },
  rename: (lab) => lab.begin({ type: 'vmRename', name: 'app', to: 'renamed' }),
  restore: (lab) => lab.begin(restoreCommand(lab.db)),
  rollback: (lab) => lab.begin(rollbackCommand(lab.state, lab.db)),
  fill: (lab) => lab.begin(rollbackCommand(lab.state, lab.db)),
  poolMove: (lab) => lab.begin({ type: 'volumePoolMove', uid: lab.uid(), pool: 'nvme' }),
  growth: (lab) => lab.begin({ type: 'volumeGrow', uid: lab.uid(), sizeMib: 20 }),
  backup: (lab) => lab.run({ type: 'backupExport', name: 'app' }),
  backupUse: (lab) => lab.begin({ type: 'backupVerify', on: 1, of: { ...BACKUP, vm: 'app' } }),
  clone: (lab) => lab.begin({ type: 'vmClone', name: 'app', to: 'copy', uid: 'uid-copy', power: 'stopped' }),
  snapshot: (lab) => lab.begin({ type: 'vmSnapshot', name: 'app', as: 'new' }),
  switch: (lab) => lab.db.power === 'running' && lab.report({ switching: true }),
  update: (lab) => lab.begin({ type: 'vmUpdate', name: 'app', spec: lab.db.spec, rebuild: true }),
};

/** Sends one request. Undefined if it is not meant for this VM. */
type Ask = (cluster: SampleCluster, vm: Vm) => CommandResult | undefined;

function hasDeclared(vm: Vm): boolean {
  return vmVolumes(vm).some(({ declared }) => declared !== undefined);
}

/** Work on one volume is on the second, if there is one. */
export const ASKS: { readonly [R in Request]: Ask } = {
  start: (cluster, { name }) => cluster.apply({ type: 'vmSetPower', name, power: 'running' }),
  stop: (cluster, { name }) => cluster.apply({ type: 'vmSetPower', name, power: 'stopped' }),
  restart: (cluster, { name }) => cluster.apply({ type: 'vmRestart', name }),
  deletion: (cluster, { name }) => cluster.apply({ type: 'vmDelete', name }),
  protection: (cluster, { name }) => cluster.apply({ type: 'vmProtect', name, isOn: true }),
  update: (cluster, { name, spec }) =>
    cluster.apply({ type: 'vmUpdate', name, spec: { ...spec, labels: { a: 'b' } }, rebuild: false }),
  rename: (cluster, { name }) => cluster.apply({ type: 'vmRename', name, to: 'other' }),
  release: (cluster, vm) => (hasDeclared(vm) ? undefined : cluster.apply({ type: 'vmRelease', name: vm.name })),
  handBack: (cluster, vm) => (hasDeclared(vm) ? cluster.apply({ type: 'vmRelease', name: vm.name }) : undefined),
  transfer: (cluster, { name }) =>
    cluster.apply({ type: 'vmAdoptVolumes', name, places: [{ path: IMAGE.path, mib: 10 }] }),
  migration: (cluster, vm) => cluster.apply(moveCommand(vm, 'cold', 3)),
  liveMigration: (cluster, vm) => cluster.apply(moveCommand(vm, 'live', 3)),
  stream: (cluster, vm) => {
    const begun = cluster.apply(moveCommand(vm, 'live', 3));
    if (!begun.ok) return undefined;
    return cluster.apply({ type: 'vmMoveBuilt', ...ofMove(subjectOf(cluster.state)), hostId: 3, runner: RUNNER });
  },
  preemption: (cluster, { name, uid, assignment }) => {
    const hostId = assignment?.hostId ?? 1;
    const freeMib = (cluster.state.host(hostId)?.facts?.memoryMib ?? 0) - cluster.state.load(hostId).memoryMib;
    cluster.create('vip', { source: { kind: 'inline' }, priority: 9, memoryMib: freeMib + 512 });
    const baseIndex = cluster.state.vm('vip')?.modifiedIndex ?? 0;
    const victims = [{ name, uid, epoch: assignment?.epoch ?? 1 }];
    return cluster.apply({ type: 'vmPreempt', name: 'vip', uid: 'uid-vip', hostId, baseIndex, victims });
  },
  snapshot: (cluster, vm) =>
    vm.status.phase === 'stopped' ? undefined : cluster.apply({ type: 'vmSnapshot', name: vm.name }),
  stoppedSnapshot: (cluster, vm) =>
    vm.status.phase === 'stopped' ? cluster.apply({ type: 'vmSnapshot', name: vm.name }) : undefined,
  clone: (cluster, { name }) => cluster.apply({ type: 'vmClone', name, to: 'twin', uid: 'uid-twin', power: 'stopped' }),
  backup: (cluster, { name }) => cluster.apply({ type: 'backupNow', name, target: 'vault' }),
  dueBackup: (cluster, { name, assignment, createdAtMs: slotMs }) =>
    cluster.apply({ type: 'backupDue', hostId: assignment?.hostId ?? 1, name, schedule: 'nightly', slotMs }),
  backupRenewal: (cluster) => {
    const job = [...cluster.state.table('backup').all()].find(({ type }) => type === 'backup');
    return job && cluster.apply({ type: 'backupRenew', job: job.name });
  },
  restore: (cluster, vm) => cluster.apply(restoreCommand(vm)),
  quiet: (cluster, { name, power }) =>
    power === 'running' ? undefined : cluster.apply({ type: 'volumeCreate', name, volume: NEW_VOLUME }),
  detachment: (cluster, vm) => cluster.apply({ type: 'volumeDetach', uid: volumeUid(vm, 1) }),
  rollback: (cluster, vm) => cluster.apply(rollbackCommand(cluster.state, vm)),
  resolution: (cluster, vm) => {
    cluster.apply(lostChangesCommand(cluster.state, vm));
    return cluster.apply({ type: 'vmResolveVolumes', name: vm.name, keep: 'recorded' });
  },
  hotplug: (cluster, { name, power }) =>
    power === 'running' ? cluster.apply({ type: 'volumeCreate', name, volume: NEW_VOLUME }) : undefined,
  poolMove: (cluster, vm) => cluster.apply({ type: 'volumePoolMove', uid: volumeUid(vm, 1), pool: 'nvme' }),
  growth: (cluster, vm) => cluster.apply({ type: 'volumeGrow', uid: volumeUid(vm, 1), sizeMib: 30 }),
  peerChange: (cluster, vm) => cluster.apply({ type: 'volumeReplacePeer', uid: volumeUid(vm, 0) }),
};
