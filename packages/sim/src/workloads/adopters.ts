/**
 * Simulates users who have their own microVMs on hosts. They start some, let n3x adopt them, and take them back. This
 * file also does what a host's shell does outside the log: it sets and removes the marks that identify a microVM as
 * managed by n3x. If the host's daemon stops before that, the operation is interrupted and the users ask again.
 */
import type { Random } from '@n3x/core/base/random';
import { driverVm } from '@n3x/core/host/vm/want';
import type { Command } from '@n3x/core/machine/command';
import { type Vm, type VmSpec, vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { CommandOutcome } from '@n3x/core/ports/client';
import type { AdoptionChecker } from '../checkers/adoption.ts';
import type { Trace } from '../trace/trace.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';

/** Mean time between two requests, in ms. */
const PAUSE_MS = 500;
/** Time limit for a request, in ms. */
const TIMEOUT_MS = 5_000;
/** Maximum time in ms from the log entry until the marks are set or removed. */
const MARK_DELAY_MAX_MS = 300;
/** Number of the users' own microVMs per host. */
const VMS_PER_HOST = 2;

/** A microVM that existed on a host before n3x. */
interface ExistingVm {
  readonly name: string;
  readonly uid: string;
  readonly host: SimulatedHost;
  readonly spec: VmSpec;
}

/** Adopts and releases VMs until it must stop, then only finishes what it has begun. */
export class AdoptionWorkload {
  readonly #world: World;
  readonly #random: Random;
  readonly #trace: Trace;
  readonly #checker: AdoptionChecker;
  readonly #existingVms: ExistingVm[] = [];
  #stopping = false;
  #sequence = 1;

  constructor(world: World, random: Random, trace: Trace, checker: AdoptionChecker) {
    this.#world = world;
    this.#random = random;
    this.#trace = trace;
    this.#checker = checker;
  }

  /** Starts acting on a random host at random intervals. */
  start(): void {
    this.#world.timeline.after(this.#random.below(2 * PAUSE_MS), () => {
      const up = this.#world.hosts.filter((host) => host.isUp && !host.isStalled && !host.isRetired);
      const host = up[this.#random.below(Math.max(1, up.length))];
      if (host !== undefined) this.#act(host);
      this.start();
    });
  }

  /** Starts nothing new, but continues interrupted work. */
  finish(): void {
    this.#stopping = true;
  }

  /** Describes the first unfinished adoption or release. Returns undefined if there is none. */
  busy(): string | undefined {
    for (const existing of this.#existingVms) {
      if (existing.host.isRetired) continue;
      const vm = this.#vmOf(existing);
      if (vm?.deleting === true) return `${existing.name} is being handed back`;
      if (vm !== undefined && !existing.host.driver.manages(existing.name))
        return `${existing.name} is being taken over`;
    }
    return undefined;
  }

  /** The VM as its own host knows it. */
  #vmOf({ name, uid, host }: ExistingVm): Vm | undefined {
    const vm = host.loop?.state.vm(name);
    return vm?.uid === uid ? vm : undefined;
  }

  /** Creates a microVM on the host, or adopts or releases one of its microVMs. */
  #act(host: SimulatedHost): void {
    const here = this.#existingVms.filter((existing) => existing.host === host);
    if (!this.#stopping && here.length < VMS_PER_HOST && this.#random.below(3) === 0) {
      this.#createExistingVm(host, `own-${host.name}-${here.length}`);
      return;
    }
    const existing = here[this.#random.below(Math.max(1, here.length))];
    if (existing === undefined) return;
    const vm = this.#vmOf(existing);
    const isManaged = host.driver.manages(existing.name);
    // First resume an adoption or release that was interrupted.
    if (vm !== undefined && !vm.deleting && !isManaged) this.#adopt(existing, vm.power);
    else if (vm?.releasing === true) this.#release(existing);
    else if (this.#stopping || this.#random.below(2) === 0) return;
    else if (vm === undefined && !isManaged)
      this.#adopt(existing, host.driver.runs(existing.name) ? 'running' : 'stopped');
    else if (vm !== undefined) this.#release(existing);
  }

  /** Puts a new microVM on the host, outside n3x. Three in four are running. */
  #createExistingVm(host: SimulatedHost, name: string): void {
    const isPinned = this.#random.below(2) === 0;
    const spec = vmSpecSchema.parse({
      source: { kind: 'flake', ref: 'github:people/own', attribute: name },
      vcpu: 1,
      memoryMib: 64,
      failover: 'stay',
      ...(isPinned ? { placement: { requireLabels: {}, host: host.name } } : {}),
    });
    this.#existingVms.push({ name, uid: `uid-${name}`, host, spec });
    host.driver.place(name, `uid-${name}`, this.#random.below(4) > 0);
    this.#trace.record({ type: 'note', text: `somebody has a microVM ${name} on ${host.name}` });
  }

  #adopt(existing: ExistingVm, power: Vm['power']): void {
    const { name, uid, spec, host } = existing;
    this.#send(existing, { type: 'vmAdopt', name, uid, spec, power, hostId: host.id }, () => {
      const vm = this.#vmOf(existing);
      if (vm?.assignment == null || vm.deleting) return;
      host.driver.adopt(driverVm(vm, vm.assignment.epoch));
    });
  }

  #release(existing: ExistingVm): void {
    const { name, uid, host } = existing;
    this.#send(existing, { type: 'vmRelease', name }, () => {
      if (this.#vmOf(existing)?.releasing !== true) return;
      host.driver.release(name, uid);
      this.#checker.released(uid);
    });
  }

  /**
   * Sends the command to the VM's own host. After a success, calls `mark` a moment later, unless the host's daemon has
   * stopped or is stalled.
   */
  #send(existing: ExistingVm, command: Extract<Command, { type: 'vmAdopt' | 'vmRelease' }>, mark: () => void): void {
    const { host, name, uid } = existing;
    const { loop } = host;
    const done = (outcome: CommandOutcome | undefined): void => {
      if (outcome?.type !== 'result' || !outcome.result.ok) return;
      if (command.type === 'vmAdopt') this.#checker.adopted(uid);
      this.#world.timeline.after(this.#random.below(MARK_DELAY_MAX_MS), () => {
        if (host.loop === loop && !host.isStalled) mark();
      });
    };
    this.#trace.record({ type: 'note', text: `somebody asks for ${command.type} of ${name} on ${host.name}` });
    host.command(`adopter.${this.#sequence++}`, command, TIMEOUT_MS, done);
  }
}
