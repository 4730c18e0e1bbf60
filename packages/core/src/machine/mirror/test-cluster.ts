/** A cluster for tests of mirrors. Invariants are checked after every entry. */
import type { Part } from '../../host/mirrors/comparison.ts';
import type { Growth } from '../../host/mirrors/growth.ts';
import { reconcileMirrors } from '../../host/mirrors/reconcile.ts';
import type { MirrorEngine } from '../../model/mirror/mirror.ts';
import type { VmSpecInput } from '../../model/vm/vm.ts';
import type { ObservedMirror } from '../../ports/mirrors.ts';
import { applyConfState } from '../apply.ts';
import type { Command } from '../command.ts';
import type { CommandResult } from '../command-result.ts';
import { LARGE, RUNNER } from '../move/test-live.ts';
import { SAMPLE_START_MS, sampleFacts, sampleSettings } from '../sample.ts';
import { JudgedCluster } from '../test-judged.ts';

/** The value, which must exist. */
export function there<T>(value: T | undefined | null): T {
  if (value === undefined || value === null) throw new Error('it is missing');
  return value;
}

/** A client of Ceph on a host. */
export const clientOf = (hostId: number) => `192.0.2.${hostId}:0/7`;

/** Three hosts. Each has a mirrored pool of the given MiB, or none for 0. */
export class MirrorLab extends JudgedCluster {
  /** The types of the commands that had an effect. */
  readonly effects = new Set<string>();

  constructor(sizes = [1000, 1000, 900], mirror: MirrorEngine = 'drbd') {
    super();
    for (const name of ['n2', 'n3']) this.join(name);
    this.voters([1, 2, 3]);
    for (const [at, capacityMib] of sizes.entries()) {
      const pools = capacityMib === 0 ? [] : [{ name: 'default', path: '/srv', reserveMib: 0, capacityMib, mirror }];
      const addresses = ['/ip4/127.0.0.1/tcp/1', `/ip4/192.0.2.${at + 1}/tcp/1`];
      this.apply({
        type: 'hostReport',
        hostId: at + 1,
        addresses,
        settings: sampleSettings({ pools }),
        facts: sampleFacts(),
      });
    }
  }

  voters(voters: number[]): void {
    applyConfState(this.state, this.state.index + 1, {
      voters,
      votersOutgoing: [],
      learners: [],
      learnersNext: [],
      autoLeave: false,
    });
  }

  /** What the hosts remember of a growth. */
  growth: Growth | undefined;
  /** The clock of the hosts, and the last part that they have compared. */
  wallMs = SAMPLE_START_MS;
  ended: Part | undefined;

  override apply(command: Command): CommandResult {
    const result = super.apply(command);
    if (result.ok && result.changed) this.effects.add(command.type);
    return result;
  }

  volumes(vm = 'db') {
    return there(this.state.vm(vm)?.volumes);
  }

  mirror(vm = 'db') {
    return there(this.state.table('mirror').get(there(this.volumes(vm)[0]?.mirror).name));
  }

  which(name = 'db') {
    const { uid, assignment } = there(this.state.vm(name));
    return { name, uid, ...there(assignment) };
  }

  /** A VM on n1 that asks for mirrors of its volumes. */
  paired(name = 'db', names = ['data'], spec: Partial<VmSpecInput> = {}): void {
    this.create(name, {
      source: { kind: 'inline', volumes: names.map((one) => ({ name: one, sizeMib: 300 })) },
      ...spec,
    });
    this.assign(name, 1);
    for (const { uid } of this.volumes(name)) this.apply({ type: 'mirrorPair', hostId: 1, volume: uid });
  }

  /** The same with one volume that exists and is in sync. Returns its uid. */
  running(spec: Partial<VmSpecInput> = {}): string {
    this.paired('db', ['data'], spec);
    const { uid } = there(this.volumes()[0]);
    for (const stage of ['begun', 'whole'] as const)
      this.apply({ type: 'mirrorContent', hostId: 1, name: this.mirror().name, stage });
    const { name, revision } = this.mirror();
    this.apply({ type: 'mirrorInSync', hostId: 1, name, revision });
    return uid;
  }

  /** A host reports that it has opened the mirror of `db`. */
  opened(hostId: number, epoch: number): CommandResult {
    const { name, revision, engine } = this.mirror();
    return this.apply({
      type: 'mirrorOpened',
      hostId,
      name,
      epoch,
      revision,
      ...(engine === 'rbd' && { client: clientOf(hostId) }),
    });
  }

  /** Like {@link running}, with a guest that can migrate live. */
  movable(): void {
    for (const { id: hostId, addresses, settings, facts } of [...this.state.hosts()])
      this.apply({
        type: 'hostReport',
        hostId,
        addresses,
        settings,
        facts: sampleFacts({ ...facts, processor: LARGE }),
      });
    const volumes = [{ name: 'data', sizeMib: 300 }];
    this.running({ failover: 'restart', source: { kind: 'inline', interfaces: [], volumes } });
    const { name, uid, epoch } = this.which();
    this.opened(1, epoch);
    const process = { pid: 7, currentRunner: RUNNER, bootedRunner: RUNNER, bootState: { processor: LARGE.id } };
    const built = { runner: RUNNER, pins: [], generation: 1, rebuilds: 0 };
    const seen = { phase: 'running', reason: '', observedGeneration: 1 } as const;
    const status = { ...there(this.state.vm(name)).status, ...process, ...seen, built };
    this.apply({ type: 'vmReport', hostId: 1, reports: [{ name, uid, epoch, status }] });
  }

  remove(hostId: number): void {
    this.apply({ type: 'hostRemove', name: `n${hostId}`, force: true });
    this.voters([1, 2, 3].filter((id) => id !== hostId));
    this.apply({ type: 'hostRemoved', hostId });
  }

  steps(hostId: number, found: Omit<ObservedMirror, 'pool'>[] = [], storageAddress?: string | null, count = 0) {
    const { state } = this;
    const observed = new Map(found.map((one) => [one.name, { ...one, pool: 'default' }]));
    const memory = {
      wallMs: this.wallMs,
      ended: this.ended,
      isRemoved: () => false,
      growth: () => this.growth,
      failure: () => (count === 0 ? undefined : { message: 'it failed', count }),
    };
    const { actions, proposals } = reconcileMirrors({
      state,
      host: there(state.host(hostId)),
      observed,
      storageAddress,
      ...memory,
    });
    return { actions, commands: proposals.map(({ command }) => command) };
  }
}
