/**
 * Checks a follow against the Git branch, the requests of users, and what happens to hosts and guests. It compares the
 * outcome that the follow reports for each commit with the simulated machines. A failed check throws a `Violation`.
 *
 * A *guest* is a VM or a set, and an *edition* names one build of it. A commit first gives each host a *turn* to switch
 * its system, and then changes the guests in *steps*. To *go back* is to roll back. A follow's `change` is its pending
 * commit.
 */

import { NONE } from '@n3x/core/base/none';
import { same } from '@n3x/core/machine/state/difference';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Follow, Outcome } from '@n3x/core/model/follow/follow';
import type { ObjectChange } from '@n3x/core/model/object';
import { isTaken, type RolloutHost } from '@n3x/core/model/rollout/rollout-host';
import type { SystemChange } from '@n3x/core/ports/system';
import { type ObservedHost, Violation, type VmProcessEvent, type WorldObserver } from '../world/observer.ts';
import { type Commit, hasInHistory, type SimulatedBranch } from '../world/simulated-branch.ts';
import { KERNELS } from '../world/simulated-system.ts';
import type { World } from '../world/world.ts';
import {
  FOLLOW_APPROVAL,
  FOLLOW_BACK,
  FOLLOW_BLAME,
  FOLLOW_BUILT,
  FOLLOW_ONCE,
  FOLLOW_ORDER,
  FOLLOW_PAUSE,
  FOLLOW_TRUSTED,
  FOLLOW_TRUTH,
  FOLLOW_TURNS,
  FOLLOW_WINDOW,
} from './follow-rules.ts';
import { type DesiredGuest, desiredIn, desiredOf, GuestEditionTracker, isDown, vmNames } from './followed-guests.ts';
import type { AppliedProposal } from './reference-machine.ts';

/**
 * The daily window in which the simulated follow may reboot hosts and restart guests, in hours of UTC. It includes
 * midnight.
 */
export const WINDOW = { fromHour: 22, untilHour: 4 } as const;

/** Whether a wall clock is within that window. */
export function isInWindow(wallMs: number): boolean {
  const hour = new Date(wallMs).getUTCHours();
  return hour >= WINDOW.fromHour || hour < WINDOW.untilHour;
}

/** One attempt to deploy a commit, from its first effect until its outcome. */
interface Attempt {
  readonly commit: Commit;
  /** The guests that it has changed, with what the log asked of them before. */
  readonly guests: Map<string, DesiredGuest | undefined>;
  /** The hosts that it has changed, with the system that they ran before. */
  readonly systems: Map<string, string>;
  /** The VMs that must have been ready before its next step, with their guest's name and edition. */
  awaited: { readonly guest: string; readonly vm: string; readonly edition: string | undefined }[];
  /** The guests that its last forward step changed. */
  last: readonly string[];
  /** Whether it has begun to roll back. */
  goesBack: boolean;
  /** Set if the commit has ended before, and now only updates the guests that it left behind. */
  catchesUp?: true;
}

/** What one entry does to one guest. */
interface Effect {
  readonly name: string;
  readonly old: DesiredGuest | undefined;
  readonly next: DesiredGuest | undefined;
  readonly wasDown: boolean;
}

function restartsOrStops({ old, next }: Effect): boolean {
  return old?.runs === true && next !== undefined && (!next.runs || next.edition !== old.edition);
}

function deletesOrShrinks({ old, next }: Effect): boolean {
  return next === undefined || (next.replicas ?? 0) < (old?.replicas ?? 0);
}

/**
 * Whether a guest is rolled back to `before`. A rollback stops a new guest instead of deleting it, and does not shrink
 * a set.
 */
function isRolledBack(now: DesiredGuest | undefined, before: DesiredGuest | undefined): boolean {
  if (now === undefined || before === undefined) return now?.runs === false;
  return same({ ...now, replicas: 0 }, { ...before, replicas: 0 }) && (now.replicas ?? 0) >= (before.replicas ?? 0);
}

/** Whether the log asks of the guest exactly what the commit declares. */
function matchesCommit(now: DesiredGuest | undefined, { guests }: Commit, name: string): boolean {
  const declared = guests.get(name);
  if (now === undefined || declared === undefined) return now === declared;
  const hasPower = declared.power === undefined || now.runs === (declared.power === 'running');
  return hasPower && now.edition === declared.edition && now.tag === declared.tag && now.replicas === declared.replicas;
}

function fail(rule: string, { id }: Commit, what: string): never {
  throw new Violation(rule, `commit ${id.slice(0, 7)} ${what}`);
}

function newAttempt(commit: Commit): Attempt {
  return { commit, guests: new Map(), systems: new Map(), awaited: [], last: [], goesBack: false };
}

/** Whether the host with this id has a garbage collector root for this edition of a VM. */
type HasBuilt = (hostId: number, vm: string, edition: string | undefined) => boolean;

/** Checks the only follow of a cluster. */
export class FollowChecker implements WorldObserver {
  readonly counts = {
    commitsDeployed: 0,
    commitsReturned: 0,
    commitsRefused: 0,
    commitsCutShort: 0,
    commitsLeftOver: 0,
    followedReboots: 0,
    followedRestarts: 0,
    followedDeletions: 0,
    lateRequests: 0,
    guestsSpared: 0,
    catchUps: 0,
  };
  readonly #world: () => World;
  readonly #state: () => ClusterState | undefined;
  readonly #branch: SimulatedBranch;
  readonly #hasNoFaults: boolean;
  readonly #processes: GuestEditionTracker;
  readonly #hasBuilt: HasBuilt;
  /** Whether a failure must roll back the whole commit. */
  #rollsAllBack = false;
  /**
   * The guests that the checks excuse: they were down before their last step, or their host has gone away during it.
   */
  readonly #excusedGuests = new Set<string>();
  /** The uids of the VMs that had a host, and should run there, when the present commit was planned. */
  #placedUids = new Set<string>();
  #attempt: Attempt | undefined;
  /** The last commit that was acted on. */
  #lastCommit: Commit | undefined;
  /** The position in the branch's history of heads when the last commit ended. No earlier head may begin. */
  #minHeadPosition = 0;
  #isPaused = false;
  /** The results of the commits that have ended since a user last resumed the follow. */
  readonly #endedCommits = new Map<Commit, Outcome['result']>();
  /** One entry for each approval that is not used up. */
  readonly #approvals: Commit[] = [];
  /** One entry for each time that a deployed commit was deployed again. */
  readonly #repeats: Commit[] = [];
  /**
   * The guests and hosts that something other than the follow has changed, since the last commit ended or since the
   * follow's step for that guest.
   */
  readonly #changedByOthers = new Set<string>();
  /** The rollouts that users have rolled back. */
  readonly #rolledBackByUsers = new Set<string>();
  /** The system switches that the log has ordered, by token. */
  readonly #turns = new Map<number, RolloutHost>();

  /** `hasNoFaults` means that the run has no faults that could prevent a rollback. */
  constructor(
    world: () => World,
    state: () => ClusterState | undefined,
    branch: SimulatedBranch,
    hasNoFaults: boolean,
    hasBuilt: HasBuilt,
  ) {
    this.#hasBuilt = hasBuilt;
    this.#world = world;
    this.#state = state;
    this.#branch = branch;
    this.#hasNoFaults = hasNoFaults;
    this.#processes = new GuestEditionTracker(world);
  }

  course(host: ObservedHost, course: VmProcessEvent): void {
    if (course.type === 'ended') this.#processes.ending(host, course.uid, course);
  }

  vm(host: ObservedHost, uid: string, runs: boolean): void {
    if (!runs) this.#processes.ending(host, uid);
  }

  /**
   * Checks that a machine which begins to change its system does so as the log has ordered. `way` is `live` or
   * `reboot`.
   */
  activating({ name }: ObservedHost, { token, to, way }: SystemChange): void {
    const turn = this.#turns.get(token);
    if (turn?.host !== name || turn.to !== to || turn.way !== way)
      throw new Violation(FOLLOW_TRUTH, `${name} changes to ${to} (${way}), which was not its turn`);
  }

  applied(changes: readonly ObjectChange[], applied: AppliedProposal | undefined): void {
    const state = this.#state();
    // Skip a repeated request, which has the result of an earlier index.
    if (state === undefined || applied?.result.index !== applied?.index || applied === undefined) return;
    const { by, atMs } = applied.proposal;
    if (applied.result.ok) this.#trackUserCommand(state, applied);
    else if (by?.commit !== undefined) this.counts.lateRequests++;
    const effects = changes
      .map(({ name, before, object }) => ({
        name,
        old: desiredOf(before),
        next: desiredOf(object),
        wasDown: isDown(state, before),
      }))
      .filter(({ old, next }) => !same(old, next));
    if (by?.commit !== undefined && effects.length > 0)
      this.#checkStep(state, this.#branch.commit(by.commit), effects, atMs);
    // A guest's automatic rollback from a commit is part of the follow, so it does not count as outside interference.
    else for (const { name } of effects) if (by || !this.#attempt?.guests.has(name)) this.#changedByOthers.add(name);
    for (const { before, object } of changes) {
      if (object?.kind === 'rollouthost' && before?.kind === object.kind)
        this.#checkHostTurn(state, before, object, atMs);
      if (object?.kind === 'follow' && before?.kind === object.kind) this.#followChanged(state, before, object);
    }
    for (const { guest, vm } of this.#attempt?.awaited ?? [])
      if (state.host(state.vm(vm)?.assignment?.hostId)?.reachable === false) this.#excusedGuests.add(guest);
  }

  /** Handles a change of the follow's record: checks a new outcome, and prepares the checks of a new pending commit. */
  #followChanged(state: ClusterState, before: Follow, follow: Follow): void {
    const { change, outcomes, settings } = follow;
    this.#rollsAllBack = settings.rollback !== 'failed';
    // Another commit is pending now, or the same commit begins or ceases to catch up.
    const isNewChange =
      change !== undefined &&
      (change.commit !== before.change?.commit || !change.catchesUp !== !before.change.catchesUp);
    if (before.change?.catchesUp && (change === undefined || isNewChange)) this.#attempt = undefined;
    const outcome = same(outcomes, before.outcomes) ? undefined : outcomes.at(-1);
    // The pending commit was replaced if the newest outcome says so, or if that outcome is of another commit. The
    // latter happens when a refused head replaces it.
    const isReplaced = outcome?.result === 'replaced' || outcome?.commit !== before.change?.commit;
    if (outcome !== undefined && isReplaced && !before.change?.catchesUp) this.#checkReplaced(state, before);
    if (outcome !== undefined && outcome.result !== 'replaced') this.#checkOutcome(state, outcome, before);
    if (!isNewChange) return;
    const { builds = [], steps } = change;
    const declared = steps.flatMap(({ items }) => items.map(({ name }) => name));
    // A plan may be older than its entry, so only a plan with builds says which VMs it has seen.
    const wasSeenByPlan = (vm: string) => this.#hasNoFaults || builds.some(({ name }) => name === vm);
    const placed = [...state.vms()].filter(
      (vm) => !isDown(state, vm) && vm.power === 'running' && declared.includes(vm.memberOf?.set ?? vm.name),
    );
    this.#placedUids = new Set(placed.flatMap(({ name, uid }) => (wasSeenByPlan(name) ? uid : [])));
    if (!change.catchesUp) return;
    const commit = this.#branch.commit(change.commit);
    if (commit !== this.#lastCommit) fail(FOLLOW_ORDER, commit, 'catches up, although a later one has begun');
    const unexpected = declared.find((name) => !this.#excusedGuests.has(name));
    if (unexpected !== undefined)
      fail(FOLLOW_ONCE, commit, `changes ${unexpected} again, which it has not left behind`);
    this.#attempt = { ...newAttempt(commit), catchesUp: true };
    this.counts.catchUps++;
  }

  #trackUserCommand(state: ClusterState, { proposal: { command } }: AppliedProposal): void {
    if (command.type === 'followPause' || command.type === 'followResume')
      this.#isPaused = command.type === 'followPause';
    if (command.type === 'followResume') this.#endedCommits.clear();
    if (command.type === 'followApprove') this.#approvals.push(this.#branch.commit(command.commit));
    if (command.type !== 'rolloutSet' || command.back !== true) return;
    this.#rolledBackByUsers.add(command.name);
    for (const { name } of state.hosts()) this.#changedByOthers.add(name);
  }

  /**
   * Returns the attempt that an effect of `commit` belongs to. At the commit's first effect, checks that it may begin.
   */
  #attemptOf(commit: Commit): Attempt {
    if (this.#attempt?.commit === commit) return this.#attempt;
    const { heads } = this.#branch;
    if (this.#attempt !== undefined) fail(FOLLOW_ORDER, commit, 'begins before the previous one has ended');
    if (heads.lastIndexOf(commit) < this.#minHeadPosition)
      fail(FOLLOW_ORDER, commit, 'begins although the branch had moved on');
    if (!commit.isSigned) fail(FOLLOW_TRUSTED, commit, 'is not signed');
    if (this.#lastCommit !== undefined && !hasInHistory(commit, this.#lastCommit.id)) {
      if (!this.#approvals.includes(commit)) fail(FOLLOW_TRUSTED, commit, 'has rewritten the history');
      // It needs another approval for its deletions.
      this.#approvals.splice(this.#approvals.indexOf(commit), 1);
    } else if (this.#endedCommits.has(commit)) {
      // An ended commit may begin again only if it was deployed, and only once for each push that has made it the head
      // again.
      const times = (list: readonly Commit[]) => list.filter((one) => one === commit).length;
      this.#repeats.push(commit);
      if (this.#endedCommits.get(commit) !== 'deployed' || times(this.#repeats) >= times(heads))
        fail(FOLLOW_ONCE, commit, `was ${this.#endedCommits.get(commit)}, and begins again`);
    }
    this.#lastCommit = commit;
    this.#attempt = newAttempt(commit);
    return this.#attempt;
  }

  /** Checks a host that begins to drain or to switch its system in a rollout. */
  #checkHostTurn(state: ClusterState, before: RolloutHost, one: RolloutHost, atMs: number): void {
    const { host, hostId, step, to = '', way, token } = one;
    // The host has gone back to building, so its turn was interrupted and has changed nothing.
    if (step === 'building' && isTaken(before)) this.#attempt?.systems.delete(host);
    if (step === before.step || (step !== 'draining' && step !== 'switching')) return;
    if (token !== undefined) this.#turns.set(token, one);
    if (one.back === true && this.#rolledBackByUsers.has(one.rollout)) return;
    const commit = this.#branch.commit(state.table('rollout').get(one.rollout)?.spec.flake ?? '');
    const attempt = this.#attemptOf(commit);
    if (this.#isPaused) fail(FOLLOW_PAUSE, commit, `has ${host} ${step} during a pause`);
    // A host that has begun to drain may finish after the window.
    if (before.step === 'draining') return;
    // A second turn of a host must roll it back. An `ill` host did not stay healthy, so it needs no other reason.
    if (attempt.systems.has(host)) {
      if (attempt.systems.get(host) !== to) fail(FOLLOW_ONCE, commit, `changes ${host} again, to ${to}`);
      if (one.ill !== true) this.#assertHostRollbackJustified(attempt, host);
      attempt.goesBack = true;
      return;
    }
    if (!to.endsWith(`-${commit.systems.get(host)}`)) fail(FOLLOW_TRUTH, commit, `does not declare ${to}`);
    if (attempt.goesBack) fail(FOLLOW_BACK, commit, `goes back, and yet changes ${host}`);
    if (way === 'reboot' && !isInWindow(atMs)) fail(FOLLOW_WINDOW, commit, `reboots ${host} outside the window`);
    if (way === 'reboot') this.counts.followedReboots++;
    attempt.systems.set(host, this.#world().hostById(hostId)?.system.systems.running ?? '');
  }

  /**
   * Checks that rolling back a healthy host is justified. Without faults, that needs a system on which no guest boots,
   * or a guest without a good previous build.
   */
  #assertHostRollbackJustified({ commit, guests, last, systems }: Attempt, host: string): void {
    const running = this.#world().hosts.map(({ system }) => system.systems.running);
    const hasBadSystem = [...running, ...systems.values(), ...commit.systems.values()].some((one) =>
      one.includes(KERNELS.noGuests),
    );
    const hasNoWayBack = last.some((name) => guests.get(name) === undefined || this.#isBroken(name, guests.get(name)));
    if (this.#rollsAllBack || !this.#hasNoFaults || hasBadSystem || hasNoWayBack || this.#changedByOthers.size > 0)
      return;
    fail(FOLLOW_BLAME, commit, `takes ${host} back, although the previous builds work there`);
  }

  /** Whether any commit declares this edition of the guest with a planted flaw. */
  #isBroken(name: string, asked: DesiredGuest | undefined): boolean {
    const declared = this.#branch.heads.map(({ guests }) => guests.get(name));
    return declared.some((one) => one?.flaw !== undefined && one.edition === asked?.edition);
  }

  /** Checks that the host of a running guest has built the new edition before the guest changes to it. */
  #assertBuilt(state: ClusterState, commit: Commit, { name, old, next, wasDown }: Effect): void {
    if (wasDown || old?.runs !== true || next?.runs !== true || old.edition === next.edition) return;
    for (const vm of this.#changedByOthers.has(name) ? [] : vmNames(name, next).flatMap((one) => state.vm(one) ?? [])) {
      if (!this.#placedUids.has(vm.uid) || this.#hasBuilt(vm.assignment?.hostId ?? NONE, vm.name, next.edition))
        continue;
      fail(FOLLOW_BUILT, commit, `changes ${vm.name}, whose host does not have ${next.edition}`);
    }
  }

  /** Checks one entry that changes guests for `commit`, forwards or as a rollback. */
  #checkStep(state: ClusterState, commit: Commit, effects: readonly Effect[], atMs: number): void {
    const attempt = this.#attemptOf(commit);
    const names = (some: readonly Effect[]) => some.map(({ name }) => name).join(', ');
    if (this.#isPaused) fail(FOLLOW_PAUSE, commit, `changes ${names(effects)} during a pause`);
    // A guest that the attempt has changed before is now rolled `back`. The others go `on` to the commit.
    const { back = [], on = [] } = Object.groupBy(effects, ({ name }) => (attempt.guests.has(name) ? 'back' : 'on'));
    for (const one of back) {
      if (!isRolledBack(one.next, attempt.guests.get(one.name))) fail(FOLLOW_ONCE, commit, `changes ${one.name} again`);
      if (deletesOrShrinks(one)) fail(FOLLOW_APPROVAL, commit, `shrinks ${one.name} on its way back`);
      if (!this.#rollsAllBack && !attempt.last.includes(one.name))
        fail(FOLLOW_BLAME, commit, `takes ${one.name} back, which had passed its step`);
      attempt.goesBack = true;
    }
    if (on.length === 0) return;
    if (attempt.goesBack) fail(FOLLOW_BACK, commit, `goes back, and yet changes ${names(on)}`);
    if (!attempt.catchesUp) this.#assertHostsUpdated(state, commit, FOLLOW_TURNS);
    this.#assertAwaitedReady(attempt);
    const restarted = on.filter(restartsOrStops);
    const deleted = on.filter(deletesOrShrinks);
    if (restarted.length > 1) fail(FOLLOW_TURNS, commit, `restarts ${names(restarted)} together`);
    if (restarted.length > 0 && !isInWindow(atMs))
      fail(FOLLOW_WINDOW, commit, `restarts ${names(restarted)} outside the window`);
    if (deleted.length > 0 && !this.#approvals.includes(commit))
      fail(FOLLOW_APPROVAL, commit, `deletes or shrinks ${names(deleted)} without an approval`);
    this.counts.followedRestarts += restarted.length;
    this.counts.followedDeletions += deleted.length;
    attempt.last = on.map(({ name }) => name);
    for (const effect of on) {
      const { name, old, next, wasDown } = effect;
      this.#assertBuilt(state, commit, effect);
      if (!matchesCommit(next, commit, name)) fail(FOLLOW_TRUTH, commit, `does not declare what it makes of ${name}`);
      attempt.guests.set(name, old);
      this.#changedByOthers.delete(name);
      // A change of labels alone does not update a guest that an earlier commit has left behind.
      if (wasDown) this.#excusedGuests.add(name);
      else if (old?.edition !== next?.edition) this.#excusedGuests.delete(name);
      this.counts.guestsSpared += Number(wasDown);
      if (next?.runs !== true) continue;
      const running = old?.runs === true && old.edition === next.edition ? vmNames(name, old) : [];
      const started = vmNames(name, next).filter((vm) => !running.includes(vm));
      attempt.awaited.push(...started.map((vm) => ({ guest: name, vm, edition: next.edition })));
    }
  }

  /** Checks that the VMs which the previous step started have been ready. */
  #assertAwaitedReady(attempt: Attempt): void {
    for (const { guest, vm, edition } of attempt.awaited.splice(0)) {
      if (this.#changedByOthers.has(guest) || this.#excusedGuests.has(guest) || this.#processes.wasReady(vm, edition))
        continue;
      fail(FOLLOW_TURNS, attempt.commit, `goes on, although ${vm} was never ready with ${edition}`);
    }
  }

  /**
   * Returns the systems of a member, and its record in the newest rollout of a commit. Undefined if the host is gone,
   * or if users have interfered.
   */
  #hostSystemsOf(state: ClusterState, { id }: Commit, name: string) {
    const host = state.hostByName(name);
    const machine = this.#world().hostById(host?.id);
    const isMember = host?.membership === 'voter' || host?.membership === 'learner';
    if (!isMember || machine?.isRetired !== false || this.#changedByOthers.has(name)) return undefined;
    const rollouts = [...state.table('rollout').all()].filter(({ spec }) => spec.flake?.endsWith(id));
    const newest = rollouts.sort((a, b) => a.createdIndex - b.createdIndex).at(-1);
    return { ...machine.system.systems, record: state.table('rollouthost').get(`${newest?.name}.${host.id}`) };
  }

  /**
   * Checks that each host runs the commit's system, or was skipped because it was away. Returns whether any host was
   * skipped.
   */
  #assertHostsUpdated(state: ClusterState, commit: Commit, rule: string): boolean {
    let isLeftOut = false;
    for (const [name, system] of commit.systems) {
      const hostSystems = this.#hostSystemsOf(state, commit, name);
      if (hostSystems === undefined || hostSystems.running.endsWith(`-${system}`)) continue;
      if (hostSystems.record?.step !== 'skipped')
        fail(rule, commit, `is through with ${name}, which runs ${hostSystems.running}`);
      isLeftOut = true;
    }
    return isLeftOut;
  }

  /**
   * Checks a commit that a newer one replaces. Its changes stay, so it must not have failed, and none of its guests may
   * still be waiting to become ready.
   */
  #checkReplaced(state: ClusterState, { change }: Follow): void {
    if (change === undefined || change.phase === 'planned') return;
    const attempt = this.#attemptOf(this.#branch.commit(change.commit));
    const { commit } = attempt;
    const { heads } = this.#branch;
    this.#minHeadPosition = heads.indexOf(commit, this.#minHeadPosition) + 1;
    if (this.#minHeadPosition === heads.length)
      fail(FOLLOW_ORDER, commit, 'is replaced, although it is still the head');
    if (attempt.goesBack || change.failure !== undefined) fail(FOLLOW_BACK, commit, 'is replaced on its way back');
    // A guest that cannot start is not waited for.
    attempt.awaited = attempt.awaited.filter(({ vm, edition }) => this.#processes.running(state, vm) === edition);
    this.#assertAwaitedReady(attempt);
    this.#endedCommits.set(commit, 'replaced');
    this.#attempt = undefined;
    this.counts.commitsCutShort++;
  }

  /**
   * Checks the outcome of a commit, and ends its attempt. `returned` means rolled back. A `leftover` is something that
   * the follow could not delete or roll back.
   */
  #checkOutcome(state: ClusterState, { commit: id, result, message }: Outcome, before: Follow): void {
    const commit = this.#branch.commit(id);
    const reportsLeftover = before.change?.leftover !== undefined;
    const rollsHostsBack = this.#rollsAllBack || before.change?.takesBack === 'hosts';
    if (result === 'deployed') this.#checkDeployed(state, this.#attemptOf(commit), reportsLeftover, message !== '');
    else if (result === 'returned')
      this.#checkRolledBack(state, this.#attemptOf(commit), reportsLeftover, rollsHostsBack);
    else if (this.#attempt !== undefined) fail(FOLLOW_BACK, this.#attempt.commit, 'has begun, and is just dropped');
    else this.counts.commitsRefused++;
    if (result === 'unsigned' && commit.isSigned) fail(FOLLOW_TRUTH, commit, 'is signed, and refused as unsigned');
    if (result === 'rewritten' && hasInHistory(commit, this.#lastCommit?.id ?? id))
      fail(FOLLOW_TRUTH, commit, 'keeps the history, and is refused as rewritten');
    if (this.#attempt !== undefined) this.#endedCommits.set(commit, result);
    if (reportsLeftover) this.counts.commitsLeftOver++;
    this.#attempt = undefined;
    this.#minHeadPosition = this.#branch.heads.length - 1;
    this.#changedByOthers.clear();
  }

  /** Fails unless the processes of a guest run what the log asks of them. */
  #assertProcessesMatch(state: ClusterState, commit: Commit, name: string, rule: string): void {
    const asked = desiredIn(state, name);
    for (const vm of asked === undefined ? [] : vmNames(name, asked)) {
      const edition = this.#processes.running(state, vm);
      if (edition === undefined || (asked?.runs === true && edition === asked.edition)) continue;
      fail(rule, commit, `has ended, and ${vm} still runs ${edition}`);
    }
  }

  /** Checks that every host and guest runs what a deployed commit declares, unless it is excused. */
  #checkDeployed(state: ClusterState, attempt: Attempt, admitsLeftover: boolean, hasWarning: boolean): void {
    const { commit } = attempt;
    this.counts.commitsDeployed++;
    if (this.#assertHostsUpdated(state, commit, FOLLOW_TRUTH) && !hasWarning)
      fail(FOLLOW_TRUTH, commit, 'leaves a host out silently');
    this.#assertAwaitedReady(attempt);
    const present = [...state.vms(), ...state.table('vmset').all()].map(({ name }) => name);
    for (const name of new Set([...commit.guests.keys(), ...present])) {
      if (
        this.#changedByOthers.has(name) ||
        this.#excusedGuests.has(name) ||
        (admitsLeftover && !commit.guests.has(name))
      )
        continue;
      if (!matchesCommit(desiredIn(state, name), commit, name))
        fail(FOLLOW_TRUTH, commit, `is deployed, but not to ${name}`);
      if (attempt.guests.has(name)) this.#assertProcessesMatch(state, commit, name, FOLLOW_TRUTH);
    }
  }

  /**
   * Checks that the hosts and guests that had to roll back have done so. One may stay behind only if something can have
   * prevented its rollback, and the follow reports that.
   */
  #checkRolledBack(state: ClusterState, attempt: Attempt, admitsLeftover: boolean, rollsHostsBack: boolean): void {
    const { commit, guests, systems, awaited } = attempt;
    this.counts.commitsReturned++;
    for (const [name, system] of systems) {
      const hostSystems = this.#hostSystemsOf(state, commit, name);
      const reportsStuckHost =
        admitsLeftover || (hostSystems?.record?.back === true && hostSystems.record.step === 'updated');
      if (hostSystems === undefined || (hostSystems.running === system && hostSystems.next === system)) continue;
      if (!rollsHostsBack && hostSystems.record?.ill !== true) continue;
      if (this.#hasNoFaults || !reportsStuckHost)
        fail(FOLLOW_BACK, commit, `has failed, and ${name} still runs ${hostSystems.running}`);
    }
    const mayFail = !this.#hasNoFaults || this.#world().hosts.some(({ driver }) => !driver.bootsGuests);
    for (const [name, before] of guests) {
      const hasFailed = awaited.some(
        ({ guest, vm, edition }) => guest === name && !this.#processes.wasReady(vm, edition),
      );
      const isSpared = this.#excusedGuests.has(name);
      if (!this.#rollsAllBack && (isSpared || !hasFailed)) continue;
      if (this.#changedByOthers.has(name) || (admitsLeftover && (mayFail || isSpared || this.#isBroken(name, before))))
        continue;
      if (!isRolledBack(desiredIn(state, name), before))
        fail(FOLLOW_BACK, commit, `has failed, and ${name} is not back`);
      if (!isSpared) this.#assertProcessesMatch(state, commit, name, FOLLOW_BACK);
    }
  }
}
