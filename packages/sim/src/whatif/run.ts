/**
 * Drives one run of a what-if question on a twin (a simulated copy of a real cluster), and tracks what happens to its
 * VMs.
 */
import type { VmFate } from '@n3x/core/api/forecast-routes';
import type { ShapedHost, VmAnswer } from '@n3x/core/api/whatif';
import { N3xError } from '@n3x/core/base/errors';
import { type Random, SeededRandom } from '@n3x/core/base/random';
import { fateOf, fateWithoutQuorum } from '@n3x/core/forecast/fates';
import { shouldRun } from '@n3x/core/forecast/forecast';
import type { Command } from '@n3x/core/machine/command';
import { automaticFailover } from '@n3x/core/machine/snapshot/failover';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { leaderLimitMs, leaseTimingOf, renewEveryMs } from '@n3x/core/model/host/lease-timing';
import { linkParamsOf, unknownProfileText } from '@n3x/core/model/host/link-profile';
import { preemptedBy } from '@n3x/core/model/move/move';
import { isFenced, isHalted, type Vm } from '@n3x/core/model/vm/vm';
import type { CommandOutcome } from '@n3x/core/ports/client';
import { ElectionSafetyChecker } from '../checkers/election-safety.ts';
import { VmOnceChecker } from '../checkers/vm-once.ts';
import { type ObservedHost, Observers } from '../world/observer.ts';
import type { World } from '../world/world.ts';
import type { OriginalCluster } from './twin.ts';

/** The simulator cannot answer. The message says why. */
export class CannotSimulateError extends Error {}

/** What became of one VM in one run. */
export interface RunFate extends Omit<VmFate, 'outcome' | 'isLive'>, Pick<VmAnswer, 'outcome'> {
  /** Total time for which it was not ready. */
  readonly downMs: number;
  /** Whether the VM has moved, and was interrupted only by the pauses of live migrations. */
  readonly isLive: boolean;
}

/** The downtime of a VM that the simulated event affects. */
interface Tracked {
  downSinceMs: number | undefined;
  downMs: number;
  /** Whether a live migration has paused its guest. */
  wasPaused?: true;
  /** Whether its guest was ended or frozen. */
  wasInterrupted?: true;
  preemptedFor?: string | undefined;
}

/** Time in ms without a change of a VM after which the cluster counts as settled. */
const QUIET_MS = 2_000;
/** Time limit in ms of an election or a command. */
const ANSWER_TIMEOUT_MS = 30_000;

/**
 * One simulation of a what-if question, for one seed. The *event* is what the question asks about, such as a host's
 * death.
 */
export class Run {
  readonly original: OriginalCluster;
  readonly world: World;
  readonly random: Random;
  /** Called when a machine loses its power or reboots. */
  onPowerOff: (host: ObservedHost) => void = () => undefined;
  readonly #checkTimeLimit: () => void;
  readonly #tracked = new Map<string, Tracked>();
  readonly #dead = new Set<string>();
  #state: ClusterState;
  #vmTableVersion = -1;
  #vmsChangedMs = 0;
  /** The last time at which the cluster had a leader. */
  #hadLeaderMs = 0;
  /** The last time at which a host was rebooting. That host's return may restore the quorum. */
  #rebootedMs = 0;

  /**
   * Starts the twin, and waits until its hosts have leases. `check` is called regularly, and may throw to end the run.
   */
  constructor(original: OriginalCluster, seed: number, check: () => void) {
    this.original = original;
    this.random = new SeededRandom(seed);
    this.#state = original.state;
    this.#checkTimeLimit = check;
    const names = new Map([...original.state.vms()].map(({ uid, name }) => [uid, name]));
    const elections = new ElectionSafetyChecker();
    const observers = new Observers([
      new VmOnceChecker(true),
      {
        vm: (host, uid, runs) => {
          if (!runs) this.#stoppedOn(host, names.get(uid) ?? '');
        },
        frozen: (host, uid, isFrozen) => {
          if (isFrozen) this.#stoppedOn(host, names.get(uid) ?? '');
        },
        settled: (host, status) => elections.settled(host, status),
        stopped: (host) => this.onPowerOff(host),
      },
    ]);
    this.world = original.twin(seed, observers);
    if (!this.until(() => this.world.leader !== undefined, ANSWER_TIMEOUT_MS))
      throw new CannotSimulateError('the cluster has no quorum');
    // The event may come at any moment between two renewals of a lease.
    const renewMs = Math.ceil(renewEveryMs(leaseTimingOf(this.#state.cluster?.settings)));
    this.until(() => false, 1_000 + this.random.below(renewMs));
    this.#tracked.clear();
  }

  /** The state of the current leader, or of the last leader if there is none. */
  get state(): ClusterState {
    return this.#state;
  }

  /** Virtual time in ms. */
  get nowMs(): number {
    return this.world.timeline.nowMs;
  }

  /** Whether there has been no leader for so long that every lease has ended, and no host is about to return. */
  get hasLostQuorum(): boolean {
    const waitMs = leaderLimitMs(leaseTimingOf(this.#state.cluster?.settings)) + 2 * QUIET_MS;
    return this.nowMs - Math.max(this.#hadLeaderMs, this.#rebootedMs) > waitMs;
  }

  /** Advances the time until `ready` holds or `limitMs` have passed. Returns whether it holds. */
  until(ready: () => boolean, limitMs = Number.POSITIVE_INFINITY): boolean {
    const refreshAndTest = (): boolean => {
      this.#refresh();
      return ready();
    };
    return this.world.runUntil(refreshAndTest, limitMs, () => undefined);
  }

  /** Sends a user's command. Throws the `N3xError` with which the cluster refuses it. */
  send(command: Command): void {
    const outcomes: (CommandOutcome | undefined)[] = [];
    this.world.leader?.command('whatif', command, ANSWER_TIMEOUT_MS, (outcome) => outcomes.push(outcome));
    this.until(() => outcomes.length > 0, ANSWER_TIMEOUT_MS);
    const [outcome] = outcomes;
    if (outcome?.type !== 'result') throw new CannotSimulateError('the simulated cluster did not take the command');
    if (!outcome.result.ok) throw new N3xError(outcome.result.error.code, outcome.result.error.message);
  }

  /** Gives a host a link profile of the cluster. Throws `N3X_NOT_FOUND` for an unknown host or profile. */
  shape({ host, profile }: ShapedHost): void {
    const id = this.#state.hostByName(host)?.id;
    const links = linkParamsOf(this.#state.cluster, profile);
    if (id === undefined) throw new N3xError('N3X_NOT_FOUND', `host ${host} does not exist`);
    if (links === undefined && profile !== 'default') throw new N3xError('N3X_INVALID', unknownProfileText(profile));
    this.world.network.shape(id, links);
  }

  /** Counts the VMs of a host as affected, even if nothing happens to them. */
  track(host: string): void {
    for (const { name } of this.#state.vmsOnHost(this.#state.hostByName(host)?.id)) this.#trackedOf(name);
  }

  /** Cuts a host's power permanently. */
  kill(name: string): void {
    this.#dead.add(name);
    for (const vm of this.#state.vmsOnHost(this.#state.hostByName(name)?.id)) this.#markInterrupted(vm.name);
    this.world.host(name)?.wipe();
  }

  /** Advances the time until nothing happens to VMs any more. Returns the time of the last change. */
  settle(isBusy: () => boolean = () => false): number {
    this.#vmsChangedMs = this.nowMs;
    const isQuiet = () => this.nowMs - this.#vmsChangedMs >= QUIET_MS && this.#hadLeaderMs === this.nowMs;
    const areDeathsNoticed = () => [...this.#dead].every((name) => this.#state.hostByName(name)?.reachable !== true);
    const isUnderWay = () => [...this.#tracked.keys()].some((name) => this.#isStillChanging(name));
    this.until(() => this.hasLostQuorum || (isQuiet() && areDeathsNoticed() && !isUnderWay() && !isBusy()));
    return this.#vmsChangedMs;
  }

  /** Returns the fate of every running VM that the event affected. */
  fates(): RunFate[] {
    const before = this.original.state;
    return [...this.#tracked].flatMap(([name, tracked]) => {
      const vm = this.#state.vm(name);
      const from = before.host(before.vm(name)?.assignment?.hostId)?.name;
      if (vm === undefined || from === undefined || !shouldRun(vm)) return [];
      const fate = this.#fateOf(vm, from, tracked);
      const isLive = fate.outcome === 'moves' && tracked.wasPaused === true && tracked.wasInterrupted !== true;
      return { ...fate, downMs: tracked.downMs, isLive };
    });
  }

  /** Classifies what became of a VM. `from` is the name of its original host. */
  #fateOf(vm: Vm, from: string, tracked: Tracked): Omit<RunFate, 'downMs' | 'isLive'> {
    const { downMs, downSinceMs, wasInterrupted, preemptedFor } = tracked;
    const host = this.#state.host(vm.assignment?.hostId);
    const isDown = downSinceMs !== undefined;
    if (isDown && this.hasLostQuorum) return fateWithoutQuorum(vm, from);
    const plain = { name: vm.name, from, reason: '', message: '', remedy: '' } as const;
    if (isDown && host?.reachable === true) {
      const why = { message: `does not start: ${vm.status.message}`, remedy: `see n3xctl vm show ${vm.name}` };
      return { ...plain, ...why, outcome: 'down', to: null };
    }
    if (!isDown && downMs > 0 && host?.name === from) {
      // A rollout moves guests away and back.
      return { ...plain, outcome: wasInterrupted ? 'restarts' : 'moves', to: from };
    }
    return fateOf(this.#state, vm, from, preemptedFor);
  }

  /** Whether a VM is still expected to change: it waits for a failover, is moving, or is starting. */
  #isStillChanging(name: string): boolean {
    const vm = this.#state.vm(name);
    if (vm === undefined) return false;
    // A failover that loses writes first waits for the lost host.
    if (vm.assignment === null) {
      const wallMs = this.world.leader?.clock.wallMs;
      return wallMs !== undefined && automaticFailover(this.#state, vm, wallMs) !== undefined;
    }
    // The VM's host is dead, so only a fenced VM will still fail over.
    if (this.world.hostById(vm.assignment.hostId)?.isRetired !== false) return isFenced(vm.spec);
    const mayStart = shouldRun(vm) && !isHalted(vm) && vm.status.phase !== 'failed';
    return vm.moving !== undefined || (mayStart && !this.#isReady(vm));
  }

  #isReady({ name, assignment }: Vm): boolean {
    const guest = this.world.hostById(assignment?.hostId)?.driver.vms.get(name);
    return guest?.ready === true && !guest.frozen;
  }

  #trackedOf(name: string): Tracked {
    const tracked = this.#tracked.get(name) ?? { downSinceMs: undefined, downMs: 0 };
    this.#tracked.set(name, tracked);
    return tracked;
  }

  /**
   * Starts counting downtime when a guest stops executing on this host. Distinguishes the pause of a live migration
   * from an interruption.
   */
  #stoppedOn({ id }: ObservedHost, name: string): void {
    if (this.world.hostById(id)?.driver.vms.get(name)?.paused !== true) {
      this.#markInterrupted(name);
      return;
    }
    const tracked = this.#trackedOf(name);
    tracked.wasPaused = true;
    tracked.downSinceMs ??= this.nowMs;
  }

  #markInterrupted(name: string): void {
    const tracked = this.#trackedOf(name);
    tracked.wasInterrupted = true;
    tracked.downSinceMs ??= this.nowMs;
    tracked.preemptedFor ??= preemptedBy(this.#state.vm(name) ?? {});
  }

  /** Takes the leader's state, updates the timestamps, and ends the downtime of VMs that are ready again. */
  #refresh(): void {
    this.#checkTimeLimit();
    if (this.world.hosts.some(({ isUp, isRetired }) => !isUp && !isRetired)) this.#rebootedMs = this.nowMs;
    const leaderState = this.world.leader?.loop?.state;
    if (leaderState !== undefined) {
      this.#state = leaderState;
      this.#hadLeaderMs = this.nowMs;
    }
    const { version } = this.#state.table('vm');
    if (version !== this.#vmTableVersion) {
      this.#vmTableVersion = version;
      this.#vmsChangedMs = this.nowMs;
    }
    for (const [name, tracked] of this.#tracked) {
      const vm = this.#state.vm(name);
      if (tracked.downSinceMs === undefined || vm === undefined || !this.#isReady(vm)) continue;
      tracked.downMs += this.nowMs - tracked.downSinceMs;
      tracked.downSinceMs = undefined;
    }
  }
}
