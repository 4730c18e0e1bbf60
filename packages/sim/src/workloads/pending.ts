/**
 * Simulates pending changes, which wait for a VM's next start. Users request them, and faults hit each step of a fence
 * change, in which a host adds a guest to its fencing watchdog or removes it.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import { wantedSpec } from '@n3x/core/model/pending/pending';
import { isFenced, type Vm, vmSpecSchema } from '@n3x/core/model/vm/vm';
import { PendingChangeChecker } from '../checkers/pending.ts';
import type { AppliedProposal } from '../checkers/reference-machine.ts';
import type { Trace } from '../trace/trace.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

/** Number of VMs with a volume that are restored while they run. The users of live migrations create further VMs. */
const RESTORED_VM_COUNT = 2;
/** One in this many steps of a fence change gets a fault. */
const FAULT_ODDS = 8;
/** Maximum duration of a fault in ms. It is longer than a lease. */
const FAULT_MS = 12_000;
/** The first memory size that users request. Each later request uses a new size. */
const FIRST_MIB = 65;

type UserRequest = Extract<
  Command,
  { type: 'vmCreate' | 'vmUpdate' | 'vmRestart' | 'vmSetPower' | 'vmRollback' | 'vmSnapshot' | 'vmRestore' }
>;

/** Returns a command that restores the VM from a random snapshot, or takes a snapshot if it has none. */
function restoreOrSnapshot(state: ClusterState, { name }: Vm, pick: PickRandom): UserRequest {
  const taken = [...state.table('snapshot').all()].filter(({ vm, moment }) => vm === name && moment !== undefined);
  const snapshot = pick(taken)?.id;
  return snapshot === undefined ? { type: 'vmSnapshot', name } : { type: 'vmRestore', name, snapshot, restart: true };
}

/** What a run needs to exercise and check pending changes. */
export class PendingChangeFeature implements WorkloadFeature {
  readonly observer: PendingChangeChecker;
  readonly checker: WorkloadFeature['checker'];
  readonly #world: () => World;
  readonly #random: Random;
  #nextMib = FIRST_MIB;
  #users: SimulatedUsers<UserRequest> | undefined;
  /** Set only from `start` to `finish`. No fault is injected without it. */
  #trace: Trace | undefined;
  /** Ends the current fault. Undefined while there is none. */
  #repair: (() => void) | undefined;

  constructor(world: () => World, random: Random) {
    this.#world = world;
    this.#random = random;
    this.observer = new PendingChangeChecker(world);
    this.checker = { counts: this.observer.counts, applied: (changes, applied) => this.#applied(changes, applied) };
  }

  around(inner: Tampering): Tampering {
    return inner;
  }

  start(trace: Trace): void {
    this.#trace = trace;
    this.#users = new SimulatedUsers(this.#world(), this.#random, trace, {
      name: 'pending',
      pauseMs: 400,
      choose: (state, _through, pick) => [this.#choose(state, pick) ?? []].flat(),
      text: ({ type, name }) => `asks for ${type} of ${name}`,
    });
    this.#users.start();
  }

  finish(): void {
    this.#users?.finish();
    this.#trace = undefined;
    this.#repair?.();
  }

  whyNotSettled(state: ClusterState): string | undefined {
    return this.observer.whyNotSettled(state);
  }

  #choose(state: ClusterState, pick: PickRandom): UserRequest | undefined {
    const random = this.#random;
    const restoredVmName = `desk-${random.below(RESTORED_VM_COUNT)}`;
    if (state.vm(restoredVmName) === undefined) {
      const source = { kind: 'inline', volumes: [{ name: 'data', sizeMib: 8 }] };
      const spec = vmSpecSchema.parse({ source, memoryMib: 64, failover: 'stay' });
      return { type: 'vmCreate', name: restoredVmName, uid: `d${random.below(2 ** 30)}`, spec, power: 'running' };
    }
    const all = [...state.vms()];
    // Prefer VMs whose fence is changing, so that requests often arrive between two steps of that change.
    const vm = (random.below(3) === 0 ? pick(all.filter(({ fenceChange }) => fenceChange)) : undefined) ?? pick(all);
    if (vm === undefined) return undefined;
    const { name, generation: ifGeneration } = vm;
    const wanted = wantedSpec(vm);
    const update = { type: 'vmUpdate', name, rebuild: false, ifGeneration } as const;
    const roll = random.below(20);
    if (vm.power === 'stopped' || roll === 0) {
      const power = vm.power === 'stopped' ? 'running' : 'stopped';
      // Usually leave a VM alone while it is stopped for a restore, since it starts again by itself.
      return vm.stoppedForRestore !== undefined && roll > 4 ? undefined : { type: 'vmSetPower', name, power };
    }
    if (roll < 3) return { type: 'vmRestart', name };
    if (roll < 8) return { ...update, spec: { ...wanted, memoryMib: this.#nextMib++ }, when: 'nextStart' };
    if (roll < 10) return { ...update, spec: { ...wanted, labels: { turn: String(random.below(9)) } } };
    // An update to the running spec withdraws the pending changes.
    if (roll === 10) return { ...update, spec: vm.spec };
    if (roll === 11 && wanted.source.kind === 'inline')
      return { ...update, spec: { ...wanted, source: { ...wanted.source, diskIops: 100 + random.below(900) } } };
    if (roll === 12) return { type: 'vmRollback', name };
    if (name.startsWith('desk')) return restoreOrSnapshot(state, vm, pick);
    return { ...update, spec: { ...wanted, failover: isFenced(wanted) ? 'off' : 'restart' } };
  }

  #applied(changes: readonly ObjectChange[], applied: AppliedProposal | undefined): void {
    this.observer.applied(changes, applied);
    for (const { before, object } of changes) {
      if (before?.kind !== 'vm' || object?.kind !== 'vm') continue;
      if (before.fenceChange?.index !== object.fenceChange?.index) this.#injectFault(object);
    }
  }

  /**
   * Sometimes kills the daemon of the VM's host, or cuts the host off from the quorum. Only one such fault is active at
   * a time, in addition to the faults of the run's profile.
   */
  #injectFault({ name, assignment }: Vm): void {
    const random = this.#random;
    const { timeline, network } = this.#world();
    const host = this.#world().hostById(assignment?.hostId);
    if (host === undefined || this.#repair !== undefined || random.below(FAULT_ODDS) > 0) return;
    // Reserve the fault now, so that no second one is scheduled meanwhile.
    this.#repair = () => {
      this.#repair = undefined;
    };
    // Defer the fault, because no host can crash while an entry is being applied.
    timeline.after(random.below(20), () => {
      if (this.#trace === undefined || !host.isUp) return this.#repair?.();
      const isCut = random.below(3) > 0;
      const text = `${host.name} loses its ${isCut ? 'links' : 'daemon'} while the fence of ${name} changes`;
      this.#trace.record({ type: 'note', text });
      if (!isCut) host.crash('process');
      const repair = isCut ? network.block((from, to) => from === host.id || to === host.id) : () => host.start();
      this.#repair = () => {
        this.#repair = undefined;
        repair();
      };
      timeline.after(100 + random.below(FAULT_MS), () => this.#repair?.());
    });
  }
}
