/**
 * Simulates users who make twins of their guests: they create several VMs from one block, clone VMs, and hand guests
 * back that then run on. They start, stop, update and move all of them at random.
 */
import type { Random } from '@n3x/core/base/random';
import { CLAIMS_SINCE } from '@n3x/core/machine/claim/collisions';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type Vm, type VmSpec, vmSpecSchema } from '@n3x/core/model/vm/vm';
import { sharingAtStart } from '@n3x/core/notes/collisions';
import { CollisionChecker, type Executing } from '../checkers/collisions.ts';
import type { Trace } from '../trace/trace.ts';
import { BLOCKS, blockIn, blockText, FIRST_MISTAKEN_BLOCK } from '../world/guest-blocks.ts';
import { SHARED_STORAGE } from '../world/guest-places.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { Workload } from './operation.ts';
import { applyAdoptionsAndReleases } from './own-data.ts';
import type { WorkloadFeature } from './parts.ts';
import { SNAPSHOT_USER } from './snapshot-users.ts';

const GUESTS_MAX = 12;
/** The guests of this block are generated from a module, and are cloned. All others come from a flake. */
const MODULE_BLOCK = 1;
const MODULE_VM = 'films';

/** Returns the workload with twins, by name. `next` is what the ordinary clients do meanwhile. */
export function twinWorkloads(next: Workload['next']): Record<string, Workload> {
  const summary = 'copies of guests with their own MACs, addresses and folders, which start beside their originals';
  return {
    twins: {
      name: 'twins',
      summary,
      clients: 1,
      pauseMs: 3_000,
      membership: false,
      twins: true,
      data: 'replicas',
      moves: true,
      next,
    },
  };
}

function specOf(block: number, failover: VmSpec['failover']): VmSpec {
  const text = blockText(block);
  const source =
    block === MODULE_BLOCK
      ? { kind: 'inline', modules: [{ kind: 'text', name: 'data', text }] }
      : { kind: 'flake', ref: `github:people/${text}`, attribute: 'guest' };
  return vmSpecSchema.parse({
    source,
    memoryMib: 64,
    readyTimeoutSeconds: 8,
    sharedStorage: [SHARED_STORAGE],
    failover,
  });
}

function blockOf({ spec }: Vm): number {
  return BLOCKS.indexOf(blockIn(JSON.stringify(spec.source)) ?? {});
}

function executingIn({ hosts }: World): Executing[] {
  return hosts.flatMap(({ name: host, driver }) =>
    [...driver.vms.values()].filter((vm) => vm.process && !vm.frozen && !vm.paused).map((vm) => ({ host, vm })),
  );
}

/** Exercises copies of guests, and checks that none collides with its original (safety property S10). */
export class TwinsFeature implements WorkloadFeature {
  readonly checker: CollisionChecker;
  readonly observer: CollisionChecker;
  readonly #world: () => World;
  readonly #random: Random;
  #guestsCreated = 0;
  #isFinished = false;

  constructor(world: () => World, random: Random, hasSoundClocks: boolean) {
    this.#world = world;
    this.#random = random;
    this.checker = new CollisionChecker(() => executingIn(world()), hasSoundClocks);
    this.observer = this.checker;
  }

  around(inner: Tampering): Tampering {
    return inner;
  }

  start(trace: Trace): void {
    new SimulatedUsers<Command>(this.#world(), this.#random, trace, {
      name: SNAPSHOT_USER,
      pauseMs: 200,
      choose: (state, through, pick) => (through.isStalled ? [] : [this.#choose(state, through, pick) ?? []].flat()),
      text: (command) => `asks for ${JSON.stringify(command)}`,
    }).start();
  }

  /** From now on, users only complete their releases. */
  finish(): void {
    this.#isFinished = true;
  }

  whyNotSettled(state: ClusterState): string | undefined {
    const [name] = state.indexes.claims.waiting;
    return name && `VM ${name} still waits for its claims`;
  }

  #choose(state: ClusterState, through: SimulatedHost, pick: PickRandom): Command | undefined {
    applyAdoptionsAndReleases(through);
    if (this.#isFinished || (state.cluster?.commandFormat ?? 0) < CLAIMS_SINCE) return undefined;
    const guests = [...state.vms()].filter((one) => blockOf(one) >= 0);
    const vm = pick(guests);
    const draw = this.#random.below(40);
    if (vm === undefined || (draw < 16 && guests.length < GUESTS_MAX)) return this.#create(guests, pick);
    const { name, uid, assignment } = vm;
    if (vm.power === 'stopped' && draw < 34) {
      const shares = draw % 8 === 0 ? sharingAtStart(state, vm)?.shares : undefined;
      return { type: 'vmSetPower', name, power: 'running', ...(shares && { shares }) };
    }
    if (draw < 10) return { type: 'vmSetPower', name, power: 'stopped' };
    if (draw < 13) return { type: 'vmRestart', name };
    if (draw < 17 && blockOf(vm) >= FIRST_MISTAKEN_BLOCK) {
      const block = FIRST_MISTAKEN_BLOCK + this.#random.below(BLOCKS.length - FIRST_MISTAKEN_BLOCK);
      return { type: 'vmUpdate', name, spec: specOf(block, vm.spec.failover), rebuild: false };
    }
    const targetId = pick([...state.hosts()])?.id;
    if (draw < 21 && assignment !== null && targetId !== undefined)
      return { type: 'vmMove', name, uid, epoch: assignment.epoch, cause: 'migrate', targetId };
    // The first VM with the module stays, because all others are its clones.
    if (name === MODULE_VM) return undefined;
    if (draw >= 35 && draw < 39 && vm.status.pid !== undefined) return { type: 'vmRelease', name };
    return draw === 39 ? { type: 'vmDelete', name } : undefined;
  }

  #create(guests: readonly Vm[], pick: PickRandom): Command {
    const name = `guest-${++this.#guestsCreated}`;
    const block = this.#random.below(BLOCKS.length);
    const original = block === MODULE_BLOCK ? pick(guests.filter((one) => blockOf(one) === block)) : undefined;
    if (original !== undefined) return { type: 'vmClone', name: original.name, to: name, uid: name, power: 'running' };
    // Two VMs that a user creates with one module have declared its folder shared, so that block has one name.
    const guest = block === MODULE_BLOCK ? { name: MODULE_VM, uid: name } : { name, uid: name };
    return { type: 'vmCreate', ...guest, spec: specOf(block, pick(['restart', 'off'] as const)), power: 'running' };
  }
}
