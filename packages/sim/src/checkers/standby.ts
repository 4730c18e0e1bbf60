/**
 * Checks standby hosts. A failover never builds: it goes to a ready host if one fits, and that host has the runner.
 * Once faults stop, every VM that may fail over gets a ready host where possible, no host holds other runners, and no
 * more entries about standby hosts are written.
 */
import { loadsWithout } from '@n3x/core/machine/move/moving';
import { misfits } from '@n3x/core/machine/placement/fit';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import { isFenced, type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { wantedBuild } from '@n3x/core/model/vm/wanted-build';
import type { DriverVm } from '@n3x/core/ports/driver';
import { type ObservedHost, Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { RunnerSource, SimulatedStores } from '../world/simulated-stores.ts';
import type { World } from '../world/world.ts';
import type { AppliedProposal } from './reference-machine.ts';
import { FORGED } from './vouching.ts';

export const NEVER_BUILDS = rule('failover-never-builds', {
  summary: 'a failover goes to a ready host if one fits, and that host has the runner',
  promise: 'A failover goes to a ready host if one fits, and a host that says it is ready has the runner.',
  broken: 'A VM had to be built or copied after a failover. Look at its standby hosts, and at their last reports.',
  shows: ['entries', 'applies'],
});

/**
 * Time in ms without an entry about standby hosts after which they count as settled. It exceeds the first back-offs.
 */
const QUIET_MS = 10_000;

/** Ids of the hosts that have reported the VM's runner. */
function readyIds(vm: Vm): number[] {
  const runner = wantedBuild(vm)?.runner;
  const ready = vm.standbyHosts?.filter((one) => one.runner === runner && one.problem === undefined) ?? [];
  return runner === undefined ? [] : ready.map(({ hostId }) => hostId);
}

/** The rules about standby hosts. */
export class StandbyChecker {
  readonly counts = { failoversToReady: 0, runnersHeld: 0, holdsRefused: 0, runnersFromPeers: 0, runnersBuiltAgain: 0 };
  readonly #world: () => World;
  readonly #stores: () => SimulatedStores;
  /**
   * By uid: the VM's last assignment, if it went to a ready host that has not yet looked for the runner in its Nix
   * store.
   */
  readonly #readyAssignments = new Map<string, { readonly epoch: number; readonly runner: string }>();
  #lastEntryMs = Number.NEGATIVE_INFINITY;

  constructor(world: () => World, stores: () => SimulatedStores) {
    this.#world = world;
    this.#stores = stores;
  }

  /** Call this for each applied entry. Checks the reports of standby hosts, and each new assignment of a VM. */
  applied(changes: readonly ObjectChange[], applied: AppliedProposal | undefined): void {
    const command = applied?.proposal.command;
    if (command?.type === 'standbyChoose' || command?.type === 'standbyReport') {
      this.#lastEntryMs = this.#world().timeline.nowMs;
    }
    if (command?.type === 'standbyReport') {
      const host = this.#world().hostById(command.hostId);
      for (const { name, runner, problem } of command.reports) {
        if (host === undefined || runner === undefined) continue;
        this.counts[problem === undefined ? 'runnersHeld' : 'holdsRefused'] += 1;
        if (problem !== undefined || this.#stores().of(host).everHeld.has(runner)) continue;
        throw new Violation(NEVER_BUILDS, `${host.name} reports a runner of ${name} that it has never held`);
      }
    }
    for (const { object, before } of changes) {
      if (object?.kind === 'vm' && before?.kind === 'vm' && before.assignment === null)
        this.#checkAssignment(before, object);
    }
  }

  /** Checks that a VM which has just got a host went to a ready host, if one fitted. */
  #checkAssignment(before: Vm, { name, uid, assignment, decision }: Vm): void {
    // A VM that returns to its host keeps its epoch, but that host may have stopped being its standby host meanwhile.
    this.#readyAssignments.delete(uid);
    const runner = wantedBuild(before)?.runner;
    const host = this.#world().hostById(assignment?.hostId);
    if (assignment === null || runner === undefined || host === undefined) return;
    const ready = readyIds(before);
    if (ready.includes(host.id)) {
      // After an update and its rollback, a report may be outdated for a moment.
      if (this.#stores().of(host).held.get(name) === runner)
        this.#readyAssignments.set(uid, { epoch: assignment.epoch, runner });
      return;
    }
    // The decision lists the hosts that fitted. `ranked` is flat: each host's id is followed by one number for each
    // part of its score.
    const { ranked = [], parts = [] } = decision?.maker === 'scheduler' ? (decision.weighing ?? {}) : {};
    const skippedReadyId = ranked.find((id, at) => at % (parts.length + 1) === 0 && ready.includes(id));
    if (skippedReadyId === undefined) return;
    throw new Violation(
      NEVER_BUILDS,
      `${name} goes to ${host.name}, although host ${skippedReadyId} fits and is ready`,
    );
  }

  /** Call this when a host has obtained the runner of a VM. A host that was ready must have had it in its store. */
  found(host: ObservedHost, { name, uid, epoch, made, claimed }: DriverVm, source: RunnerSource): void {
    if (source !== 'store') this.counts[source === 'peer' ? 'runnersFromPeers' : 'runnersBuiltAgain'] += 1;
    const expected = this.#readyAssignments.get(uid);
    // `made` is the VM's previous build. `claimed` replaces it if only an agent vouches for that build.
    if (expected?.epoch !== epoch || expected.runner !== (made ?? claimed)?.runner) return;
    this.#readyAssignments.delete(uid);
    // The VM may have been stopped, deleted or reassigned meanwhile.
    const vm = host.loop?.state.vm(name);
    if (vm?.assignment?.epoch !== epoch || vm.deleting || vm.generation !== vm.status.observedGeneration) return;
    if (source !== 'store')
      throw new Violation(NEVER_BUILDS, `${host.name} was ready for ${name}, but lacks its runner`);
    this.counts.failoversToReady += 1;
  }

  /** The first reason why standby hosts have not settled. Undefined when they have. */
  whyNotSettled(state: ClusterState): string | undefined {
    const { hosts, timeline } = this.#world();
    const living = hosts.filter(({ id, isRetired }) => !isRetired && state.host(id) !== undefined);
    for (const host of living) {
      for (const name of this.#stores().of(host).held.keys()) {
        const vm = state.vm(name);
        const isWanted = vm?.power === 'running' && vm.assignment?.hostId !== host.id;
        if (isWanted && vm.standbyHosts?.some(({ hostId }) => hostId === host.id) === true) continue;
        return `${host.name} holds a runner of ${name} that nobody needs`;
      }
    }
    for (const vm of state.vms()) {
      const why = this.#whyNotReady(state, vm, living);
      if (why !== undefined) return `VM ${vm.name} ${why}`;
    }
    return timeline.nowMs - this.#lastEntryMs < QUIET_MS ? 'entries about standby hosts do not end' : undefined;
  }

  /** Why a running VM still lacks a ready host that it could have, or counts a host as ready that is not. */
  #whyNotReady(state: ClusterState, vm: Vm, living: readonly SimulatedHost[]): string | undefined {
    const currentHost = living.find(({ id }) => id === vm.assignment?.hostId);
    const runner = currentHost?.driver.vms.get(vm.name)?.runner;
    if (vm.status.phase !== 'running' || runner === undefined) return undefined;
    const ready = living.filter(({ id }) => readyIds(vm).includes(id));
    const falselyReady = ready.find(
      (host) => this.#stores().of(host).held.get(vm.name)?.replace(FORGED, '') !== runner,
    );
    if (falselyReady !== undefined) return `counts ${falselyReady.name} as ready, which does not hold its runner`;
    const hasReplicas = vm.replication !== undefined;
    if (!hasReplicas && (!isFenced(vm.spec) || vmVolumes(vm).length > 0)) return undefined;
    // Other hosts that could take the VM. Missing data is no obstacle for a host that gets the VM's replicas.
    const candidates = living.filter((host) => {
      const member = host === currentHost ? undefined : state.host(host.id);
      const obstacles = member && misfits({ ...vm, assignment: null }, member, loadsWithout(state, vm));
      return obstacles?.every(({ rule }) => rule === 'data' && vm.replication?.hostIds.includes(host.id) === true);
    });
    if (candidates.some((host) => ready.includes(host))) return undefined;
    const candidateWithRoom = candidates.find(
      (host) => this.#stores().of(host).held.size < this.#stores().of(host).limit,
    );
    return candidateWithRoom && `has no ready host that would take it, although ${candidateWithRoom.name} could be one`;
  }
}
