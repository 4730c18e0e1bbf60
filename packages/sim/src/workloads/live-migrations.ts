/**
 * Simulates live migrations: users move guests that keep writing, and faults are injected at each stage of a transfer.
 */

import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type MirrorEngine, poolEngine } from '@n3x/core/model/mirror/mirror';
import { isArriving } from '@n3x/core/model/move/live';
import { streamOf } from '@n3x/core/model/move/move';
import type { ObjectChange } from '@n3x/core/model/object';
import { FIRST_HARDWARE } from '@n3x/core/model/vm/hardware-revision';
import { vmSpecSchema, vmVolumes } from '@n3x/core/model/vm/vm';
import { DEFAULT_POOL } from '@n3x/core/model/volume/volume';
import { isMigrationUnderWay } from '@n3x/core/ports/live';
import { GuestMemoryChecker } from '../checkers/guest-memory.ts';
import { checkLivePromise } from '../checkers/live-promise.ts';
import { SameHardwareChecker } from '../checkers/same-hardware.ts';
import { checkSwitchedMove } from '../checkers/switches.ts';
import type { Trace } from '../trace/trace.ts';
import type { WorldObserver } from '../world/observer.ts';
import { processorOf } from '../world/processors.ts';
import { type Side, SimulatedTransfers, type Stage } from '../world/simulated-transfers.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

const VM_COUNT = 8;
/**
 * The number of the guest that is created with the first hardware revision. Its owner then removes the revision from
 * its spec.
 */
const OLD_GUEST = 6;
const FAULTS = ['qemu', 'daemon', 'power', 'stall', 'cut', 'leader'] as const;
/** The base odds of a fault: one in this many stages of a transfer. The actual odds are scaled for each stage. */
const FAULT_ODDS = 14;
/** Maximum duration of a fault in ms. It is longer than a lease. */
const FAULT_MS = 14_000;

type MigrationRequest = Extract<
  Command,
  {
    type:
      | 'vmCreate'
      | 'vmUpdate'
      | 'vmMove'
      | 'vmMigrateCancel'
      | 'vmSnapshot'
      | 'vmRestart'
      | 'vmSetPower'
      | 'vmDelete'
      | 'hostDrain'
      | 'hostUndrain';
  }
>;

/**
 * Returns the volumes of guest `number`. With mirrored pools, the first volume is in such a pool, and some guests have
 * a second volume in any pool.
 */
function volumesOf(number: number, pick: PickRandom, engines: readonly MirrorEngine[]) {
  if (engines.length === 0) return number < 2 ? [] : [{ name: 'data', sizeMib: 64 }];
  const pools = [pick(engines), ...(number % 3 === 1 ? [pick([...engines, DEFAULT_POOL])] : [])];
  return pools.map((pool, at) => ({ name: `data${at}`, sizeMib: 64, pool }));
}

/** Draws a guest, and returns a request that creates, changes or migrates it, or that drains or undrains a host. */
function chooseRequest(
  state: ClusterState,
  pick: PickRandom,
  random: Random,
  engines: readonly MirrorEngine[],
): MigrationRequest | undefined {
  const number = random.below(VM_COUNT);
  const name = `guest-${number}`;
  const vm = state.vm(name);
  const host = pick([...state.hosts()]);
  if (vm === undefined) {
    // Hosts report their pools a moment after they have joined.
    if (engines.some((engine) => !poolEngine(host, engine))) return undefined;
    const volumes = volumesOf(number, pick, engines);
    const spec = vmSpecSchema.parse({
      source: { kind: 'inline', interfaces: [], volumes, ...(number === OLD_GUEST && { hardware: FIRST_HARDWARE }) },
      memoryMib: 64,
      ...((number === 2 || (engines.length > 0 && number % 3 !== 1)) && { failover: 'restart' }),
      ...(number === 7 && { cpu: 'host' }),
    });
    return { type: 'vmCreate', name, uid: `g${random.below(2 ** 30)}`, spec, power: 'running' };
  }
  if (vm.spec.source.kind === 'inline' && vm.spec.source.hardware !== undefined) {
    const { hardware: _, ...source } = vm.spec.source;
    return { type: 'vmUpdate', name, spec: { ...vm.spec, source }, rebuild: false };
  }
  const roll = random.below(100);
  if (vm.power === 'stopped' || roll === 0)
    return { type: 'vmSetPower', name, power: roll === 0 ? 'stopped' : 'running' };
  if (roll < 4) return { type: roll === 1 ? 'vmDelete' : 'vmRestart', name };
  if (roll < 10) return { type: 'vmMigrateCancel', name };
  // A VM in the middle of a live migration gets a snapshot instead of another move.
  if (roll < 20 || streamOf(vm) !== undefined) return { type: 'vmSnapshot', name };
  if (host === undefined || vm.assignment === null) return undefined;
  if (host.drain !== undefined) return { type: 'hostUndrain', name: host.name };
  if (roll < 22) return { type: 'hostDrain', name: host.name, mode: 'drain', parallel: 2 };
  // A mirrored VM moves to the host that has its mirror.
  const targetId = vmVolumes(vm).find(({ mirror }) => mirror?.peer)?.mirror?.peer?.hostId ?? host.id;
  // `way: 'live'` forces a live migration. Without it, the move is live where possible.
  const way = roll < 26 ? {} : ({ way: 'live' } as const);
  return { type: 'vmMove', name, uid: vm.uid, epoch: vm.assignment.epoch, cause: 'migrate', targetId, ...way };
}

/** What a run needs to exercise and check live migrations. */
export class LiveMigrationFeature implements WorkloadFeature {
  readonly #world: () => World;
  readonly #random: Random;
  readonly #engines: readonly MirrorEngine[];
  readonly #transfers: SimulatedTransfers;
  readonly #hardware = new SameHardwareChecker();
  readonly #counts: Record<string, number> = {};
  /** Ends the current fault. Undefined while there is none. */
  #repair: (() => void) | undefined;
  #users: SimulatedUsers<MigrationRequest> | undefined;
  #trace: Trace | undefined;

  readonly checker = {
    counts: this.#counts,
    applied: (changes: readonly ObjectChange[]): void => {
      for (const { before, object } of changes) {
        if (before === null && object?.kind === 'vm') this.#hardware.created(object);
        // Count only the changes that end the transfer of a live migration.
        if (before?.kind !== 'vm' || object?.kind !== 'vm' || !streamOf(before) || streamOf(object)) continue;
        this.#count(isArriving(object) ? 'liveHandOvers' : 'liveGivenUp');
      }
    },
  };

  readonly observer: WorldObserver = {
    course: ({ name }, course) => {
      if (course.type === 'started') this.#hardware.started(name, course.vm);
    },
    // Resumes the guest after a snapshot is taken, no matter who paused it.
    snapshot: ({ id, loop }, event) => {
      const host = this.#world().hostById(id);
      const name = loop?.state.table('snapshot').get(event.id)?.vm;
      if (event.type !== 'taken' || host === undefined || name === undefined) return;
      const vm = host.driver.vms.get(name);
      // The process may belong to a deleted VM of the same name, and still be sending its guest. The real driver does
      // not resume such a process (`RunningGuests`).
      const isDeleted = vm?.uid !== loop?.state.vm(name)?.uid;
      if (vm !== undefined && !(isDeleted && isMigrationUnderWay(vm.transfer))) this.#transfers.cont(host, vm);
    },
  };

  constructor(world: () => World, random: Random, engines: readonly MirrorEngine[] = []) {
    this.#world = world;
    this.#engines = engines;
    this.#random = random;
    const memory = new GuestMemoryChecker();
    this.#transfers = new SimulatedTransfers(world, random.fork('transfers'), {
      staged: (stage, source, target) => {
        if (stage === 'waiting') checkLivePromise(source, target);
        if (stage === 'waiting') checkSwitchedMove(source, target);
        this.#injectFault(stage, source, target);
      },
      copied: (source, target) => memory.copied(source.vm, target.vm),
      continues: (host, vm) => memory.continues(host.name, vm),
    });
  }

  around(inner: Tampering): Tampering {
    return {
      ...inner,
      ports: (observed, ports, deliver) => {
        const host = this.#world().hosts.find((one) => one === observed);
        if (host !== undefined) this.#transfers.attach(host);
        return inner.ports?.(observed, ports, deliver) ?? ports;
      },
      input: (host, original) => {
        const input =
          original.type === 'hostInfo'
            ? { ...original, facts: { ...original.facts, processor: processorOf(host.id) } }
            : original;
        return inner.input?.(host, input) ?? [input];
      },
    };
  }

  start(trace: Trace): void {
    this.#trace = trace;
    this.#users = new SimulatedUsers(this.#world(), this.#random, trace, {
      name: 'live',
      pauseMs: 150,
      choose: (state, _through, pick) => [chooseRequest(state, pick, this.#random, this.#engines) ?? []].flat(),
      text: ({ type, name }) => `asks for ${type} of ${name}`,
    });
    this.#users.start();
  }

  finish(): void {
    this.#users?.finish();
    this.#transfers.isFlaky = false;
    this.#repair?.();
  }

  whyNotSettled(state: ClusterState): string | undefined {
    for (const { name, driver } of this.#world().hosts) {
      const vm = [...driver.vms.values()].find(
        (one) => one.process && (one.paused || isMigrationUnderWay(one.transfer)),
      );
      if (vm !== undefined) return `VM ${vm.name} is still in a transfer on ${name}`;
    }
    const vm = [...state.vms()].find(isArriving);
    return vm && `VM ${vm.name} has not arrived`;
  }

  #count(what: string): void {
    this.#counts[what] = (this.#counts[what] ?? 0) + 1;
  }

  /**
   * Makes the source learn of the hand-over late: either the source is cut off, or its daemon restarts while the target
   * stalls.
   */
  #delayHandOver(source: Side['host'], target: Side['host']): void {
    this.#count('liveLateHandOvers');
    this.#trace?.record({ type: 'note', text: `${source.name} will learn late of a hand-over to ${target.name}` });
    if (this.#random.below(2) === 0) {
      const repair = this.#world().network.block((from, to) => from === source.id || to === source.id);
      this.#repairAfter(FAULT_MS / 2, repair);
      return;
    }
    target.stall();
    source.crash('process');
    source.start();
    this.#repairAfter(FAULT_MS / 4, () => target.resume());
  }

  /** Ends the current fault with `repair` after `ms`, or earlier if the load finishes. */
  #repairAfter(ms: number, repair: () => void): void {
    this.#repair = () => {
      this.#repair = undefined;
      repair();
    };
    this.#world().timeline.after(ms, () => this.#repair?.());
  }

  /**
   * Sometimes injects a mirror fault, and returns whether it did. Either one side loses its storage network, or the
   * source's daemon crashes while its devices stay open. The crash happens only at the stage `whole`, when the target
   * has everything.
   */
  #injectMirrorFault(stage: Stage, source: Side['host'], target: Side['host']): boolean {
    const random = this.#random;
    if (random.below(stage === 'whole' ? 3 : FAULT_ODDS * 2) > 0) return false;
    const crashesSource = stage === 'whole' && random.below(3) > 0;
    const host = crashesSource || random.below(2) === 0 ? source : target;
    if (!host.isUp) return false;
    this.#count(crashesSource ? 'liveSourcesAbandoned' : 'liveStorageCuts');
    this.#trace?.record({
      type: 'note',
      text: `${host.name} loses its ${crashesSource ? 'daemon' : 'storage network'} at ${stage}`,
    });
    if (crashesSource) host.crash('process');
    const repair = crashesSource ? () => host.start() : host.volumes.mirrors?.cut();
    this.#repairAfter(crashesSource ? FAULT_MS : 100 + random.below(FAULT_MS / 2), () => repair?.());
    return true;
  }

  /**
   * Sometimes injects a fault at this stage of a transfer. Only one such fault is active at a time, in addition to the
   * faults of the run's profile.
   */
  #injectFault(stage: Stage, source: Side, target: Side): void {
    const world = this.#world();
    const random = this.#random;
    // Faults are more likely around the hand-over: when the source has released the guest (`letGo`), and when the
    // target has everything (`whole`).
    const odds = stage === 'whole' || stage === 'letGo' ? FAULT_ODDS / 2 : FAULT_ODDS * 2;
    if (!this.#transfers.isFlaky || this.#repair !== undefined) return;
    if (this.#engines.length > 0 && this.#injectMirrorFault(stage, source.host, target.host)) return;
    if (random.below(odds) > 0) return;
    if (stage === 'whole' && random.below(3) === 0) {
      this.#delayHandOver(source.host, target.host);
      return;
    }
    const fault = FAULTS[random.below(FAULTS.length)];
    const side = random.below(2) === 0 ? source : target;
    const host = fault === 'leader' ? world.hosts.find(({ loop }) => loop?.status.role === 'leader') : side.host;
    if (host?.isUp !== true) return;
    this.#count(`liveFaultsAt${stage.charAt(0).toUpperCase()}${stage.slice(1)}`);
    this.#trace?.record({ type: 'note', text: `the fault ${fault} hits ${host.name} at ${stage} of ${side.vm.name}` });
    if (fault === 'qemu') {
      host.driver.processes.kill(side.vm);
      host.driver.processes.report();
      return;
    }
    let repair = (): void => (fault === 'stall' ? host.resume() : host.start());
    if (fault === 'cut') repair = world.network.block((from, to) => from === host.id || to === host.id);
    else if (fault === 'stall') host.stall();
    else host.crash(fault === 'power' ? 'power' : 'process');
    this.#repairAfter(100 + random.below(random.below(3) === 0 ? FAULT_MS : 1_500), repair);
  }
}
