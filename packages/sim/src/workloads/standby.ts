/** Simulates standby hosts: Nix stores, the rules to check, and users whose VMs get new runners. */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import { StandbyChecker } from '../checkers/standby.ts';
import type { Trace } from '../trace/trace.ts';
import { SimulatedStores } from '../world/simulated-stores.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

const VM_COUNT = 6;

type UserRequest = Extract<Command, { type: 'vmCreate' | 'vmUpdate' | 'vmRollback' | 'vmSetPower' | 'vmDelete' }>;

/**
 * Returns the next request, if any. Users mostly leave VMs alone, so that the VMs last until a failover. Large VMs do
 * not fit on every standby host.
 */
function drawRequests(state: ClusterState, random: Random): UserRequest[] {
  const number = random.below(VM_COUNT);
  const name = `app-${number}`;
  const vm = state.vm(name);
  if (vm === undefined) {
    const placement = number === 1 ? { strategy: 'round-robin' } : {};
    const spec = vmSpecSchema.parse({ source: { kind: 'inline' }, memoryMib: 64, vcpu: number < 4 ? 1 : 9, placement });
    return [{ type: 'vmCreate', name, uid: `a${random.below(2 ** 30)}`, spec, power: 'running' }];
  }
  if (vm.power === 'stopped') return [{ type: 'vmSetPower', name, power: 'running' }];
  const candidates: readonly UserRequest[] = [
    { type: 'vmUpdate', name, spec: vm.spec, rebuild: true },
    { type: 'vmUpdate', name, spec: vm.spec, rebuild: true },
    { type: 'vmRollback', name },
    { type: 'vmSetPower', name, power: 'stopped' },
    { type: 'vmDelete', name },
  ];
  return [candidates[random.below(5 * candidates.length)] ?? []].flat();
}

/** What a run needs to exercise and check standby hosts. */
export class StandbyFeature implements WorkloadFeature {
  readonly stores: SimulatedStores;
  readonly checker: StandbyChecker;
  readonly #world: () => World;
  readonly #random: Random;
  #users: SimulatedUsers<UserRequest> | undefined;

  constructor(world: () => World, random: Random) {
    this.#world = world;
    this.#random = random.fork('users');
    this.checker = new StandbyChecker(world, () => this.stores);
    this.stores = new SimulatedStores(world, random.fork('stores'), (...found) => this.checker.found(...found));
  }

  around(inner: Tampering): Tampering {
    return this.stores.around(inner);
  }

  whyNotSettled(state: ClusterState): string | undefined {
    return this.checker.whyNotSettled(state);
  }

  start(trace: Trace): void {
    this.#users = new SimulatedUsers(this.#world(), this.#random, trace, {
      name: 'standby',
      pauseMs: 250,
      choose: (state) => drawRequests(state, this.#random),
      text: ({ type, name }) => `asks for ${type} of ${name}`,
    });
    this.#users.start();
  }

  /** The users stop, and copies no longer fail. */
  finish(): void {
    this.#users?.finish();
    this.stores.isFlaky = false;
  }
}
