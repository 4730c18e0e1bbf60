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
export class StandbyRules {
  readonly counts = { failoversToReady: 0, runnersHeld: 0, holdsRefused: 0, runnersFromPeers: 0, runnersBuiltAgain: 0 };
  readonly #world: () => World;
  readonly #stores: () => SimulatedStores;
  /** By uid: the last assignment, if it went to a ready host that has not looked into its store yet. */
  readonly #promised = new Map<string, { readonly epoch: number; readonly runner: string }>();
  #lastEntryMs = Number.NEGATIVE_INFINITY;

  constructor(world: () => World, stores: () => SimulatedStores) {
    this.#world = world;
    this.#stores = stores;
  }

  /** An entry was applied. */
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
      if (object?.kind === 'vm' && before?.kind === 'vm' && before.assignment === null) this.#assigned(before, object);
    }
  }

  #assigned(before: Vm, { name, uid, assignment, decision }: Vm): void {
    // A VM that returns to its host keeps its epoch, but that host may have stopped being its standby host meanwhile.
    this.#promised.delete(uid);
    const runner = wantedBuild(before)?.runner;
    const host = this.#world().hostById(assignment?.hostId);
    if (assignment === null || runner === undefined || host === undefined) return;
    const ready = readyIds(before);
    if (ready.includes(host.id)) {
      // After an update and its rollback, a report may be outdated for a moment.
      if (this.#stores().of(host).held.get(name) === runner)
        this.#promised.set(uid, { epoch: assignment.epoch, runner });
      return;
    }
    // The record of the decision lists the hosts that fitted then.
    const { ranked = [], parts = [] } = decision?.maker === 'scheduler' ? (decision.weighing ?? {}) : {};
    const better = ranked.find((id, at) => at % (parts.length + 1) === 0 && ready.includes(id));
    if (better === undefined) return;
    throw new Violation(NEVER_BUILDS, `${name} goes to ${host.name}, although host ${better} fits and is ready`);
  }

  /** A host has looked for the runner of a VM. */
  found(host: ObservedHost, { name, uid, epoch, made, claimed }: DriverVm, source: RunnerSource): void {
    if (source !== 'store') this.counts[source === 'peer' ? 'runnersFromPeers' : 'runnersBuiltAgain'] += 1;
    const promised = this.#promised.get(uid);
    if (promised?.epoch !== epoch || promised.runner !== (made ?? claimed)?.runner) return;
    this.#promised.delete(uid);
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

  #whyNotReady(state: ClusterState, vm: Vm, living: readonly SimulatedHost[]): string | undefined {
    const home = living.find(({ id }) => id === vm.assignment?.hostId);
    const runner = home?.driver.vms.get(vm.name)?.runner;
    if (vm.status.phase !== 'running' || runner === undefined) return undefined;
    const ready = living.filter(({ id }) => readyIds(vm).includes(id));
    const falselyReady = ready.find(
      (host) => this.#stores().of(host).held.get(vm.name)?.replace(FORGED, '') !== runner,
    );
    if (falselyReady !== undefined) return `counts ${falselyReady.name} as ready, which does not hold its runner`;
    const hasReplicas = vm.replication !== undefined;
    if (!hasReplicas && (!isFenced(vm.spec) || vmVolumes(vm).length > 0)) return undefined;
    const candidates = living.filter((host) => {
      const member = host === home ? undefined : state.host(host.id);
      const against = member && misfits({ ...vm, assignment: null }, member, loadsWithout(state, vm));
      return against?.every(({ rule }) => rule === 'data' && vm.replication?.hostIds.includes(host.id) === true);
    });
    if (candidates.some((host) => ready.includes(host))) return undefined;
    const able = candidates.find((host) => this.#stores().of(host).held.size < this.#stores().of(host).limit);
    return able && `has no ready host that would take it, although ${able.name} could be one`;
  }
}
