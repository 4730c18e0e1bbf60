/** Simulates guests that have their own disk images and shares. Some of them exist before n3x adopts them. */
import type { Random } from '@n3x/core/base/random';
import { driverVm } from '@n3x/core/host/vm/want';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Vm } from '@n3x/core/model/vm/vm';
import { OwnDataChecker } from '../checkers/own-data.ts';
import type { Trace } from '../trace/trace.ts';
import { flawOf } from '../world/driver-parts.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import { FailoverRequests } from './failover-requests.ts';
import type { Workload } from './operation.ts';
import { drawRequest, drawSpec, URGENT } from './own-data-users.ts';
import type { WorkloadFeature } from './parts.ts';
import { SNAPSHOT_USER } from './snapshot-users.ts';

const GUEST_COUNT = 8;

/** Returns the workloads with such guests, by name. `next` is what the ordinary clients do meanwhile. */
export function ownDataWorkloads(next: Workload['next']): Record<string, Workload> {
  const base = {
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    ownData: true,
    data: 'replicas',
    views: true,
    next,
  } as const;
  return {
    'own-data': {
      ...base,
      name: 'own-data',
      summary: 'guests with their own images and shares, which become volumes, move and are handed back',
      moves: true,
      aims: { step: 30, outages: true },
    },
    'own-data-rollouts': {
      ...base,
      name: 'own-data-rollouts',
      summary: 'like own-data, while hosts get new NixOS systems',
      rollouts: true,
    },
  };
}

/** Adopts and releases VMs in the host's driver, as the host's API does once the adoption or release is in the log. */
export function applyAdoptionsAndReleases({ id, loop, driver }: SimulatedHost): void {
  for (const vm of loop?.state.vmsOnHost(id) ?? []) {
    if (vm.releasing === true) {
      if (driver.manages(vm.name)) driver.release(vm.name, vm.uid);
    } else if (!vm.deleting && vm.adoptedAt !== undefined && vm.adoptedAt === vm.assignment?.epoch) {
      driver.adopt(driverVm(vm, vm.adoptedAt));
    }
  }
}

/** Whether a user has asked for a build that cannot run, and n3x has no earlier build to return to. */
function isBroken({ spec, revision, status }: Vm): boolean {
  if (revision?.state !== 'failed') return false;
  return flawOf(spec) !== '' || (status.reason === 'DataDropped' && revision.restores === undefined);
}

/**
 * Exercises the images and shares that flakes and modules declare, and checks that no guest loses the data in them
 * unless its user gives it up (safety property S9).
 */
export class OwnDataFeature implements WorkloadFeature {
  readonly checker: OwnDataChecker;
  readonly observer: OwnDataChecker;
  readonly #world: () => World;
  readonly #random: Random;
  readonly #failovers: FailoverRequests;
  readonly #adoptsLate: boolean;
  #guestsCreated = 0;
  #isFinished = false;

  constructor(world: () => World, state: () => ClusterState | undefined, random: Random, adoptsLate = false) {
    this.#adoptsLate = adoptsLate;
    this.#world = world;
    this.#random = random;
    this.#failovers = new FailoverRequests(random);
    this.checker = new OwnDataChecker(state, (hostId, name) => world().hostById(hostId)?.driver.runs(name) === true);
    this.observer = this.checker;
  }

  around(inner: Tampering): Tampering {
    return inner;
  }

  start(trace: Trace): void {
    new SimulatedUsers<Command>(this.#world(), this.#random, trace, {
      name: SNAPSHOT_USER,
      pauseMs: 150,
      choose: (state, through, pick) => (through.isStalled ? [] : this.#choose(state, through, pick)),
      text: (command) => `asks for ${JSON.stringify(command)}`,
    }).start();
  }

  /** From now on, users only complete adoptions and releases, and stop the guests that they have broken. */
  finish(): void {
    this.#isFinished = true;
  }

  whyNotSettled(state: ClusterState): string | undefined {
    const vm = [...state.vms()].find(({ volumeTransfer }) => volumeTransfer !== undefined);
    return vm && `the transfer of the data of VM ${vm.name} has not ended`;
  }

  #choose(state: ClusterState, through: SimulatedHost, pick: PickRandom): Command[] {
    applyAdoptionsAndReleases(through);
    const vms = [...state.vms()].filter(({ name }) => name !== URGENT);
    if (this.#isFinished) {
      const broken = vms.filter((vm) => vm.power === 'running' && !vm.deleting && isBroken(vm));
      return broken.map(({ name }) => ({ type: 'vmSetPower', name, power: 'stopped' }));
    }
    const vm = pick(vms);
    if (vm === undefined || vms.length < GUEST_COUNT)
      return through.loop?.status.hasQuorum ? [this.#create(through, pick)] : [];
    if (this.#adoptsLate) return this.#lateAdoption(state, vm);
    const request = drawRequest({ state, vm, pick, random: this.#random });
    return [...(request === undefined ? [] : [request]), ...this.#failovers.next(state, vms, pick)];
  }

  /** Lets a VM fail over, and adopts its data once its host has failed. On a healthy host, an adoption ends at once. */
  #lateAdoption(state: ClusterState, { name, spec, assignment }: Vm): Command[] {
    if (spec.failover !== 'restart')
      return [{ type: 'vmUpdate', name, spec: { ...spec, failover: 'restart' }, rebuild: false }];
    const host = state.host(assignment?.hostId);
    const machine = host?.reachable === true ? this.#world().hostById(host.id) : undefined;
    const hasFailed = machine !== undefined && (!machine.isUp || machine.isStalled);
    return hasFailed ? [{ type: 'vmAdoptVolumes', name, places: [], own: 'all' }] : [];
  }

  /**
   * Returns a command that creates a guest. For some flakes it instead starts an unmanaged microVM on `host`, and
   * returns a command to adopt that.
   */
  #create(host: SimulatedHost, pick: PickRandom): Command {
    const name = `guest-${++this.#guestsCreated}`;
    const spec = drawSpec(this.#random.below(2) === 0 ? 'flake' : 'inline', pick);
    const guest = { name, uid: name, spec, power: 'running' } as const;
    if (spec.source.kind === 'inline' || this.#random.below(2) === 0) return { type: 'vmCreate', ...guest };
    host.driver.place(name, name, true, `/nix/store/${spec.source.ref}`);
    // An adopted guest cannot fail over, because no fencing watchdog knows its current process.
    const { maxLossSeconds: _, ...rest } = spec;
    return { type: 'vmAdopt', ...guest, spec: { ...rest, failover: 'off' }, hostId: host.id };
  }
}
