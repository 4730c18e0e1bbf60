/** A cluster for tests of snapshots: the real controller and reconcilers, and disks on which everything works immediately. */
import { SnapshotControl } from '../../control/snapshots.ts';
import { reconcileSnapshots } from '../../host/snapshots/reconcile.ts';
import { reconcileVolumes } from '../../host/volumes/reconcile.ts';
import type { Snapshot } from '../../model/snapshot/snapshot.ts';
import { type Vm, type VmSpecInput, vmVolumes } from '../../model/vm/vm.ts';
import type { PoolAbilities, PoolSettings } from '../../model/volume/pool.ts';
import type { ObservedSnapshot, SnapshotAction } from '../../ports/snapshots.ts';
import type { ObservedVolume, VolumeAction } from '../../ports/volumes.ts';
import type { Command } from '../command.ts';
import type { CommandResult } from '../command-result.ts';
import { SAMPLE_START_MS, sampleFacts, sampleSettings } from '../sample.ts';
import { JudgedCluster } from '../test-judged.ts';

/** A pool with reflinks. */
export const XFS: PoolAbilities = { backend: 'xfs', snapshots: 'instant', changes: true };

/** The message of a refusal, or `ok`. */
export function said(result: CommandResult): string {
  return result.ok ? 'ok' : result.error.message;
}

/** Three hosts, and a running VM `db` on the first, with the volumes `data` and `log`. Invariants are always checked. */
export class DataCluster extends JudgedCluster {
  wallMs = SAMPLE_START_MS;
  readonly volumes = new Map([1, 2, 3].map((id) => [id, new Map<string, ObservedVolume>()]));
  readonly snapshots = new Map([1, 2, 3].map((id) => [id, new Map<string, ObservedSnapshot>()]));
  readonly actions: (SnapshotAction & { hostId: number })[] = [];
  /** Types of the commands that have changed something. */
  readonly effects = new Set<string>();
  /** MiB of data that hosts find in each volume of a new snapshot. Undefined: they do not measure it. */
  usedMib: number | undefined;
  /** Whether hosts take views where they may. */
  makesViews = false;
  /** Hosts that do nothing. */
  readonly idle = new Set<number>();

  constructor(spec: Partial<VmSpecInput> = {}, can = XFS) {
    super();
    this.join('n2');
    this.join('n3');
    this.members([1, 2, 3]);
    for (const hostId of [1, 2, 3]) this.pool(hostId, { can });
    const volumes = ['data', 'log'].map((name) => ({ name, sizeMib: 100 }));
    this.create('db', { source: { kind: 'inline', volumes }, ...spec });
    this.must(this.assign('db', 1));
    this.settle();
  }

  override apply(command: Command): CommandResult {
    const result = super.apply(command, { atMs: this.wallMs });
    if (result.ok && result.changed) this.effects.add(command.type);
    return result;
  }

  must(result: CommandResult): void {
    if (!result.ok) throw new Error(result.error.message);
  }

  /** Applies a command that must succeed, and lets everything follow from it. */
  run(command: Command): void {
    this.must(this.apply(command));
    this.settle();
  }

  get db(): Vm {
    const vm = this.state.vm('db');
    if (vm === undefined) throw new Error('db is gone');
    return vm;
  }

  /** The uid of a volume of `db`. */
  uid(position = 0): string {
    return vmVolumes(this.db)[position]?.uid ?? '';
  }

  /** The snapshots in the log. */
  all(purpose?: Snapshot['purpose']): Snapshot[] {
    return [...this.state.table('snapshot').all()].filter((one) => purpose === undefined || one.purpose === purpose);
  }

  /** Changes the default pool of a host. With `failure`, it fails now. */
  pool(
    hostId: number,
    changes: { can?: PoolAbilities; sizeMib?: number; failure?: string; refusal?: string } & Partial<PoolSettings>,
  ): void {
    const { can = XFS, sizeMib = 1000, failure: message, refusal, ...rest } = changes;
    const failure = message === undefined ? {} : { failure: { message, sinceMs: this.wallMs } };
    const settings = sampleSettings({ pools: [{ name: 'default', path: '/pool', reserveMib: 0, ...rest }] });
    const health = refusal === undefined ? {} : { health: { refusal } };
    const facts = sampleFacts({ pools: [{ name: 'default', sizeMib, can, ...failure, ...health }] });
    this.must(this.apply({ type: 'hostReport', hostId, addresses: [], settings, facts }));
  }

  /** A host stops or starts to answer. */
  reach(hostId: number, reachable: boolean): void {
    if (reachable) this.idle.delete(hostId);
    else this.idle.add(hostId);
    this.must(this.apply({ type: 'hostReachable', hostId, reachable }));
  }

  /** The host of `db` is lost, and its lease ends. */
  lose(): void {
    const { hostId = 0, epoch = 0 } = this.db.assignment ?? {};
    this.reach(hostId, false);
    this.must(this.apply({ type: 'vmFailover', name: 'db', uid: 'uid-db', hostId, epoch, term: 1 }));
  }

  /** The host of `db` reports its process. */
  reportProcess(): void {
    const { name, uid, assignment, generation, status: before } = this.db;
    const status = {
      ...before,
      phase: 'starting',
      reason: '',
      message: '',
      pid: 7,
      observedGeneration: generation,
    } as const;
    const reports = [{ name, uid, epoch: assignment?.epoch ?? 0, status }];
    this.run({ type: 'vmReport', hostId: assignment?.hostId ?? 0, reports });
  }

  /** Stops `db`, and lets its host confirm that. */
  stop(): void {
    this.must(this.apply({ type: 'vmSetPower', name: this.db.name, power: 'stopped' }));
    const { name, uid, assignment, generation, status: before } = this.db;
    const status = { ...before, phase: 'stopped', reason: '', message: '', observedGeneration: generation } as const;
    const reports = [{ name, uid, epoch: assignment?.epoch ?? 0, status }];
    this.must(this.apply({ type: 'vmReport', hostId: assignment?.hostId ?? 0, reports }));
  }

  /** Lets some seconds pass, and then lets everything happen that is due. */
  settle(seconds = 0): void {
    this.wallMs += seconds * 1000;
    for (let round = 0; round < 50; round += 1) {
      const before = this.state.index + this.actions.length;
      for (const decision of new SnapshotControl().plan(this.state, 0, { wallMs: this.wallMs })) {
        if (decision.type === 'command') this.apply(decision.command);
      }
      const acted = [1, 2, 3].filter((id) => !this.idle.has(id) && this.state.host(id) && this.#work(id));
      if (acted.length === 0 && this.state.index + this.actions.length === before) return;
    }
    throw new Error('the cluster does not come to rest');
  }

  #work(hostId: number): boolean {
    const { state } = this;
    const observed = this.snapshots.get(hostId) ?? new Map<string, ObservedSnapshot>();
    const steps = reconcileSnapshots({ state, hostId, observed, running: new Map(), trouble: () => undefined });
    for (const action of steps.actions) {
      this.actions.push({ ...action, hostId });
      const moment = action.type === 'take' ? { moment: { atMs: this.wallMs, consistency: 'running' as const } } : {};
      const mib = this.usedMib;
      const used = action.type === 'take' &&
        mib !== undefined && { used: action.volumes.map(({ uid }) => ({ uid, mib })) };
      if (action.type === 'drop') observed.delete(action.id);
      else {
        const view = this.makesViews && action.type === 'take' && action.mayStayView && { isView: action.mayStayView };
        const isWhole = action.type !== 'release';
        observed.set(action.id, { id: action.id, isWhole, copiedBytes: 0, ...moment, ...used, ...view });
      }
    }
    for (const report of steps.reports) this.apply(report);
    const volumes = this.volumes.get(hostId) ?? new Map<string, ObservedVolume>();
    const { actions, proposals } = reconcileVolumes({
      state,
      hostId,
      observed: volumes,
      copies: new Map(),
      isBusy: (_: string, { type }: VolumeAction) => type === 'copy',
      trouble: () => undefined,
      mayReportProgress: () => false,
      mayReport: () => false,
    });
    for (const { type, volume } of actions) {
      if (type === 'remove') volumes.delete(volume.uid);
      else if ('sizeMib' in volume) volumes.set(volume.uid, { ...volume, epoch: 0, usedBytes: 0 });
    }
    for (const { command } of proposals) this.apply(command);
    return actions.length > 0;
  }
}
