/** A cluster for tests, in which everything that can refer to a VM refers to one. Its hosts do all work immediately. */
import { assert } from '../base/assert.ts';
import { planPlacement } from '../control/placement.ts';
import { planSets } from '../control/vm-sets.ts';
import { applyProposal } from '../machine/apply.ts';
import { activeJobs } from '../machine/backup/queue.ts';
import { COMMAND_FORMATS, type Command } from '../machine/command.ts';
import type { CommandResult } from '../machine/command-result.ts';
import { card } from '../machine/device/test-cluster.ts';
import { sampleSpec } from '../machine/sample.ts';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import { moveOf } from '../model/move/move.ts';
import { networkSpecSchema } from '../model/network/network.ts';
import type { VmSet } from '../model/set/vm-set.ts';
import { type Vm, type VmSpec, vmVolumes } from '../model/vm/vm.ts';
import type { VmVolume } from '../model/volume/volume.ts';

/** The labels that the schedule, a network rule and a placement rule look for. */
export const PROD = { tier: 'prod' };
/** The volume with the data of the shop. */
export const DATA = { name: 'data', sizeMib: 10, fsType: 'ext4' } as const;
/** The name of the VM, or of its set. */
export const APP = 'app';

/** The shop runs on n1, as a single VM or as the only member of a set. Only the pool of n2 asks for replicas. */
export class Shop extends DataCluster {
  /** The name of the VM that the user takes for the shop. */
  name: string;
  /** Its spec in the user's file. */
  readonly file: VmSpec;
  /** Whether the next new build fails. */
  failsBuild = false;

  constructor(isSet: boolean) {
    super({ source: { kind: 'inline' } });
    this.name = isSet ? `${APP}-0` : APP;
    this.pool(2, { replicateSeconds: 3600 });
    this.#addReferences();
    const made = this.apply({ type: 'volumeCreateDetached', ...DATA, host: 'n1' });
    assert(made.ok, 'n1 has room');
    this.work();
    const volumes = [isSet ? DATA : { ...DATA, from: String(made.values?.['uid']) }];
    const interfaces = [{ type: 'tap', network: 'lan' } as const];
    const source = { kind: 'inline' as const, volumes, interfaces, devices: ['gpu'] };
    this.file = sampleSpec({ source, failover: 'restart' });
    this.applyFile(isSet, this.file);
    this.run({ type: 'volumeSet', uid: this.uid(), changes: { snapshotSeconds: 3600, retention: { days: 3 } } });
    this.run({ type: 'vmSnapshot', name: this.name });
  }

  #addReferences(): void {
    const rules = [{ labels: PROD }, { vm: this.name }].map((from) => ({ from, to: {}, outside: 'none' }));
    const spec = networkSpecSchema.parse({ ipv4: { subnet: '10.7.0.0/24' }, link: { vxlan: 7 }, rules });
    this.run({ type: 'networkCreate', name: 'lan', spec });
    this.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
    const settings = { target: 'vault', select: PROD, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
    this.run({ type: 'backupScheduleAdd', name: 'nightly', settings });
    const mappings = ['n1', 'n2', 'n3'].map((host) => card(host));
    this.run({ type: 'devicePut', name: 'gpu', mappings, projects: ['default'] });
    const rival = sampleSpec({ placement: { apart: ['tier=prod'] } });
    this.run({ type: 'vmCreate', name: 'rival', uid: 'rival', spec: rival, power: 'stopped' });
    this.run({ type: 'vmDelete', name: 'db' });
  }

  /** Skips the checks after each command, which would take most of the time. */
  override apply(command: Command): CommandResult {
    const index = this.state.index + 1;
    const proposal = { format: COMMAND_FORMATS[1], requestId: `r${index}`, atMs: this.wallMs, command };
    const outcome = applyProposal(this.state, { index, term: 1 }, proposal);
    assert(outcome.type === 'applied', 'this build reads its own format');
    return outcome.result;
  }

  override get db(): Vm {
    const vm = this.state.vm(this.name);
    assert(vm !== undefined, `${this.name} exists`);
    return vm;
  }

  get set(): VmSet | undefined {
    return this.state.table('vmset').get(APP);
  }

  get data(): VmVolume {
    const [volume] = vmVolumes(this.db);
    assert(volume !== undefined, 'the shop has its volume');
    return volume;
  }

  get hostId(): number {
    return this.data.place?.hostId ?? 0;
  }

  /** Creates the VM or the set. */
  applyFile(isSet: boolean, spec: VmSpec): void {
    const uid = `uid-${this.state.index}`;
    const limits = { replicas: 1, maxUnavailable: 1, onFailure: 'rollback' } as const;
    if (isSet) this.run({ type: 'vmSetCreate', name: APP, uid, template: spec, ...limits });
    else this.run({ type: 'vmCreate', name: this.name, uid, spec, power: 'running' });
    this.work();
  }

  /** Runs the leader and the hosts until they have nothing to do. */
  work(): void {
    const { state } = this;
    for (let round = 0; round < 30; round++) {
      const { index } = state;
      const view = { selfId: 1, inFlight: new Set<string>(), wallMs: this.wallMs };
      for (const plan of [planSets, planPlacement])
        for (const decision of plan(state, view)) if (decision.type === 'command') this.apply(decision.command);
      this.settle();
      for (const vm of [...state.vms()]) this.#serve(vm);
      for (const { hostId, index } of state.table('device').get('gpu')?.formerClaims ?? [])
        this.apply({ type: 'deviceRelease', name: 'gpu', hostId, index });
      this.#restore();
      if (state.index === index) return;
    }
    throw new Error('the cluster does not come to rest');
  }

  #serve(vm: Vm): void {
    const { name, uid, assignment } = vm;
    if (assignment === null) return;
    const move = moveOf(vm);
    if (move?.step === 'copy') {
      const hostId = move.targetId ?? 0;
      const volumes = vmVolumes(vm).map((one) => ({ uid: one.uid, epoch: one.writer }));
      this.#write(hostId, volumes);
      this.must(this.apply({ type: 'vmMoveCopied', hostId, name, uid, index: move.index, volumes }));
    } else if (vm.deleting || move !== undefined) {
      this.must(this.apply({ type: 'vmRemoved', name, uid, ...assignment, ...(move && { moveIndex: move.index }) }));
    } else if (vm.status.phase !== vm.power || vm.status.observedGeneration < vm.generation) {
      this.#report(vm, assignment.hostId, assignment.epoch);
    }
  }

  #report({ name, uid, power, generation, restarts, revision }: Vm, hostId: number, epoch: number): void {
    const observed = { observedGeneration: generation, observedRestarts: restarts, currentRunner: '/runner' };
    const status = { phase: power, reason: '', message: '', sinceMs: 0, ...observed };
    const isTrial = power === 'running' && revision?.state === 'pending';
    const outcome = this.failsBuild ? 'failed' : 'ready';
    const gate = isTrial && ({ generation: revision.generation, outcome, message: '' } as const);
    if (isTrial) this.failsBuild = false;
    this.must(this.apply({ type: 'vmReport', hostId, reports: [{ name, uid, epoch, status, ...(gate && { gate }) }] }));
  }

  #write(hostId: number, volumes: readonly { readonly uid: string }[]): void {
    for (const { uid } of volumes) this.volumes.get(hostId)?.set(uid, { uid, pool: 'default', epoch: 0, usedBytes: 0 });
  }

  #restore(): void {
    for (const { name: job, hostId, replaces, creates } of activeJobs(this.state)) {
      this.#write(hostId, replaces?.volumes ?? this.state.vm(creates?.name)?.volumes ?? []);
      this.settle();
      if (replaces === undefined) this.run({ type: 'backupEnd', hostId, job, ok: true, message: '', bytes: 0 });
      else this.run({ type: 'backupExchange', hostId, job, bytes: 0 });
    }
  }
}
