/**
 * Checks a follow that no user attends to, by what the machines run at the end of each simulated week. It needs a run
 * without faults. An *edition* names one build of a guest, such as `edition-7`. A *flaw* makes an edition fail to build
 * or boot.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { followProblems } from '@n3x/core/machine/warning/follows';
import type { Follow } from '@n3x/core/model/follow/follow';
import type { ObjectChange } from '@n3x/core/model/object';
import { Violation } from '../world/observer.ts';
import type { Commit, SimulatedBranch } from '../world/simulated-branch.ts';
import type { World } from '../world/world.ts';
import { FOLLOW_ALONE, FOLLOW_BLAME } from './follow-rules.ts';
import { desiredOf, GuestEditionTracker, vmNames } from './followed-guests.ts';

function editionNumber(edition: string | undefined): number {
  return Number(edition?.slice('edition-'.length));
}

/** Whether every guest of a commit builds and boots. */
export function isGood({ guests }: Commit): boolean {
  return [...guests.values()].every(({ flaw }) => flaw === undefined);
}

/** The rules of weekly commits. */
export class UnattendedFollowChecker {
  readonly #world: () => World;
  readonly #branch: SimulatedBranch;
  readonly #processes: GuestEditionTracker;
  /** The name of the guest that is unhealthy at times. */
  readonly #flakyGuest: string;

  constructor(world: () => World, branch: SimulatedBranch, flakyGuest: string) {
    this.#world = world;
    this.#branch = branch;
    this.#processes = new GuestEditionTracker(world);
    this.#flakyGuest = flakyGuest;
  }

  /** Checks that a guest is downgraded only if its later edition (build) has a flaw. */
  applied(changes: readonly ObjectChange[]): void {
    for (const { name, before, object } of changes) {
      const from = desiredOf(before)?.edition;
      const to = desiredOf(object)?.edition;
      if (name === this.#flakyGuest || !(editionNumber(to) < editionNumber(from))) continue;
      const declared = this.#branch.heads.map(({ guests }) => guests.get(name));
      if (declared.some((one) => one?.flaw !== undefined && one.edition === from)) continue;
      throw new Violation(FOLLOW_BLAME, `the healthy ${name} is downgraded from ${from} to ${to}`);
    }
  }

  /** The names of the hosts and guests that do not run what a commit declares. */
  lacking(state: ClusterState, { systems, guests }: Commit): string[] {
    const hosts = [...systems].filter(
      ([name, system]) => this.#world().host(name)?.system.systems.running.endsWith(`-${system}`) !== true,
    );
    const outdated = [...guests].filter(([name, { edition, replicas }]) =>
      vmNames(name, { edition, tag: '', runs: true, ...(replicas && { replicas }) }).some(
        (vm) => this.#processes.running(state, vm) !== edition || !this.#processes.wasReady(vm, edition),
      ),
    );
    return [...hosts, ...outdated].map(([name]) => name);
  }

  /**
   * Checks a good commit whose deployment has ended. Only the hosts and guests in `excused` may lack it, and the follow
   * must list them and raise exactly one warning.
   */
  assertDeployed(state: ClusterState, follow: Follow, commit: Commit, excused: readonly string[]): void {
    const fail = (what: string): never => {
      throw new Violation(FOLLOW_ALONE, `commit ${commit.id.slice(0, 7)} ${what}`);
    };
    const outcome = follow.outcomes.findLast((one) => one.commit === commit.id);
    if (outcome?.result !== 'deployed') fail(`is good, and was ${outcome?.result}: ${outcome?.message}`);
    const lacking = this.lacking(state, commit);
    const unexcused = lacking.find((name) => !excused.includes(name));
    if (unexcused !== undefined) fail(`has not reached ${unexcused}`);
    const unreported = lacking.find((name) => follow.behind?.some((one) => one.name === name) !== true);
    const warnings = followProblems(state, follow, this.#world().leader?.clock.wallMs ?? 0).map(({ code }) => code);
    if (unreported !== undefined) fail(`has left ${unreported} behind in silence`);
    if (lacking.length > 0 && warnings.filter((code) => code === 'FollowBehind').length !== 1)
      fail(`has left something behind, with the warnings ${warnings.join(', ')}`);
  }
}
