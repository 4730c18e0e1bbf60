/**
 * Adds a follow to a simulated run: a branch, users who push to it and interfere, and clocks that jump to the edges of
 * the follow's window for reboots and restarts. When the faults have ended, the users give the follow what it waits
 * for, and repair a head that has failed.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { nextOf } from '@n3x/core/machine/follow/next';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type Follow, type FollowSettings, isChanging, lastFailure } from '@n3x/core/model/follow/follow';
import { FollowChecker, isInWindow, WINDOW } from '../checkers/follows.ts';
import type { Trace } from '../trace/trace.ts';
import { flawOf } from '../world/driver-parts.ts';
import { type Commit, SimulatedBranch } from '../world/simulated-branch.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import { CommitAuthor, specOf } from './follow-commits.ts';
import { FollowPorts } from './follow-port.ts';
import type { WorkloadFeature } from './parts.ts';

const FOLLOW_NAME = 'infra';
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** Mean times in ms between two pushes, two jumps of all clocks, and two outages of the Git server. */
const PUSH_MS = 14_000;
const JUMP_MS = 12_000;
const OUTAGE_MS = 60_000;
/**
 * Maximum number of attempts to deploy the last commit. A guest may still become unhealthy, and a host remembers a
 * system whose activation a fault has interrupted.
 */
const TRIES_MAX = 3;

/**
 * Returns the command that approves the head if `follow show` asks for that: the deployment waits for approval, or the
 * branch was rewritten.
 */
function neededApproval(state: ClusterState, follow: Follow): Command[] {
  const next = isChanging(follow) ? nextOf(state, follow) : undefined;
  const needsApproval =
    (next?.type === 'wait' && next.on === 'approval') || lastFailure(follow)?.result === 'rewritten';
  return needsApproval ? [{ type: 'followApprove', name: FOLLOW_NAME, commit: follow.head ?? '' }] : [];
}

/** Returns the command that creates the follow. Without `rollback`, the follow uses the default. */
export function followCreateCommand(random: Random, rollback?: FollowSettings['rollback']): Command {
  const time = (hour: number) => `${String(hour).padStart(2, '0')}:00`;
  const days = (['Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat', 'Sun'] as const).slice();
  const settings = {
    flake: 'git+ssh://git.example/infra?ref=main',
    intervalSeconds: 2,
    stepSeconds: 60,
    window: { days, from: time(WINDOW.fromHour), until: time(WINDOW.untilHour), timeZone: 'UTC' },
    signers: 'admin ssh-ed25519 AAAA',
    ...(rollback && { rollback }),
    rollout: { soakSeconds: random.below(2), timeoutSeconds: 30, drainSeconds: [0, 8, 30][random.below(3)] ?? 0 },
  };
  return { type: 'followCreate', name: FOLLOW_NAME, settings, draft: { secretHash: 'f'.repeat(64) } };
}

/** What a run needs to exercise and check a follow. */
export class FollowFeature implements WorkloadFeature {
  readonly checker: FollowChecker;
  readonly observer: FollowChecker;
  /** A commit may first have to fail and be rolled back. Only then are the head and its repair deployed. */
  readonly settleMs = 450_000;
  readonly #branch = new SimulatedBranch();
  readonly #world: () => World;
  readonly #state: () => ClusterState | undefined;
  readonly #random: Random;
  readonly #author: CommitAuthor;
  readonly #ports: FollowPorts;
  /**
   * `load` lasts from `start` to `finish`. In `rest` the users help the follow to finish. `over` means that the head is
   * deployed without flaws.
   */
  #stage: 'setup' | 'load' | 'rest' | 'over' = 'setup';
  /** The commit that was pushed to repair a failed head. */
  #repair: Commit | undefined;
  /** The versions of the follow at which its users have asked for another try of the repair. */
  readonly #retried = new Set<number>();

  constructor(world: () => World, state: () => ClusterState | undefined, random: Random, hasNoFaults: boolean) {
    this.#world = world;
    this.#state = state;
    this.#random = random.fork('users');
    this.#author = new CommitAuthor(this.#branch, random.fork('author'));
    const checker = new FollowChecker(world, state, this.#branch, hasNoFaults, (...one) =>
      this.#ports.builds.has(...one),
    );
    this.checker = checker;
    this.observer = checker;
    this.#ports = new FollowPorts(world, random.fork('ports'), this.#branch, (...one) => checker.activating(...one));
  }

  around(planted: Tampering): Tampering {
    return this.#ports.around(planted);
  }

  start(trace: Trace): void {
    this.#stage = 'load';
    const push = (): void => {
      const { id } = this.#author.push([...(this.#state()?.hosts() ?? [])].map((host) => host.name));
      trace.record({ type: 'note', text: `somebody pushes ${id.slice(0, 7)}` });
    };
    push();
    this.#repeat(PUSH_MS, push);
    this.#repeat(JUMP_MS, () => this.#jumpToEdge(this.#random.below(4_000)));
    this.#repeat(OUTAGE_MS, () => {
      this.#branch.isAway = true;
      this.#world().timeline.after(this.#random.below(OUTAGE_MS / 3), () => {
        this.#branch.isAway = false;
      });
    });
    // These users keep acting after the faults have ended.
    new SimulatedUsers(this.#world(), this.#random, trace, {
      name: 'follower',
      pauseMs: 1_000,
      choose: (state, _through, pick) => this.#choose(state, pick),
      text: (command) => `asks for ${command.type}${'name' in command ? ` of ${command.name}` : ''}`,
    }).start();
  }

  finish(): void {
    this.#stage = 'rest';
    this.#branch.isAway = false;
    this.#ports.isFlaky = false;
  }

  whyNotSettled(state: ClusterState): string | undefined {
    if (this.#stage === 'setup') return undefined;
    const follow = state.table('follow').get(FOLLOW_NAME);
    const why = follow === undefined ? 'does not exist' : this.#whyBusy(state, follow);
    if (why !== undefined) return `follow ${FOLLOW_NAME} ${why}`;
    return this.#stage === 'over' ? undefined : `follow ${FOLLOW_NAME} has not deployed its last commit`;
  }

  #whyBusy(state: ClusterState, follow: Follow): string | undefined {
    if (isChanging(follow)) return `is in the phase ${follow.change.phase}: ${JSON.stringify(nextOf(state, follow))}`;
    const head = this.#branch.head?.id;
    const isDone = follow.head === head && follow.outcomes.at(-1)?.commit === head;
    return isDone ? undefined : 'has neither deployed nor refused the head of the branch';
  }

  /** Runs `work` again and again while the load lasts, with a mean pause of `pauseMs`. */
  #repeat(pauseMs: number, work: () => void): void {
    this.#world().timeline.after(this.#random.below(2 * pauseMs), () => {
      if (this.#stage !== 'load') return;
      work();
      this.#repeat(pauseMs, work);
    });
  }

  /**
   * Advances the wall clocks of all hosts until the leader's clock is `beforeMs` short of opening or closing the
   * window.
   */
  #jumpToEdge(beforeMs: number): void {
    const { leader, hosts } = this.#world();
    if (leader === undefined) return;
    const { wallMs } = leader.clock;
    const edgeMs = (isInWindow(wallMs) ? WINDOW.untilHour : WINDOW.fromHour) * HOUR_MS;
    const byMs = ((edgeMs - (wallMs % DAY_MS) + DAY_MS) % DAY_MS) - beforeMs;
    for (const { clock } of hosts) clock.jumpWall(Math.max(0, byMs));
  }

  /**
   * Draws the users' next commands. During the load they act on one host's state, which may be old.
   */
  #choose(hostState: ClusterState, pick: PickRandom): Command[] {
    const state = this.#stage === 'load' ? hostState : (this.#state() ?? hostState);
    const follow = state.table('follow').get(FOLLOW_NAME);
    if (follow === undefined) return [followCreateCommand(this.#random, pick([undefined, undefined, 'all']))];
    if (this.#stage !== 'load') return this.#helpToFinish(state, follow);
    const roll = this.#random.below(100);
    if (roll < 25) return follow.paused ? [{ type: 'followResume', name: FOLLOW_NAME }] : neededApproval(state, follow);
    if (roll < 29) return [{ type: 'followPause', name: FOLLOW_NAME }];
    if (roll < 30) return [{ type: 'followResume', name: FOLLOW_NAME }];
    if (roll < 33) return [{ type: 'followApprove', name: FOLLOW_NAME, commit: pick(this.#branch.heads)?.id ?? '' }];
    if (roll < 35)
      return [{ type: 'followSet', name: FOLLOW_NAME, changes: { intervalSeconds: 1 + this.#random.below(3) } }];
    return roll < 43 ? this.#drawManualChanges(state, follow, pick) : [];
  }

  /**
   * Draws manual changes that interfere with the follow: aborting its rollout, or deleting, updating, starting or
   * stopping VMs.
   */
  #drawManualChanges(state: ClusterState, { change }: Follow, pick: PickRandom): Command[] {
    const vms = [...state.vms()].filter(({ memberOf }) => memberOf === undefined);
    const stopped = vms.filter(({ power }) => power === 'stopped');
    const vm = pick(vms);
    const roll = this.#random.below(10);
    if (roll === 0 && change?.rollout !== undefined)
      return [{ type: 'rolloutSet', name: change.rollout.name, action: 'abort', back: this.#random.below(2) === 0 }];
    if (vm === undefined) return [];
    if (roll === 1) return [{ type: 'vmDelete', name: vm.name }];
    if (roll < 4) {
      const spec = specOf(vm.name, { edition: this.#author.newEdition(), tag: 'by-hand' });
      return [{ type: 'vmUpdate', name: vm.name, spec, rebuild: false }];
    }
    if (stopped.length > 0) return stopped.map((one) => ({ type: 'vmSetPower', name: one.name, power: 'running' }));
    return (roll < 7 ? vms : [vm]).map((one) => ({ type: 'vmSetPower', name: one.name, power: 'stopped' }));
  }

  /**
   * After the faults, returns the commands that help the follow to finish. It also opens the window, and pushes a
   * repair if the head has failed.
   */
  #helpToFinish(state: ClusterState, follow: Follow): Command[] {
    const { leader } = this.#world();
    if (leader !== undefined && !isInWindow(leader.clock.wallMs)) this.#jumpToEdge(0);
    if (follow.paused) return [{ type: 'followResume', name: FOLLOW_NAME }];
    const approvals = neededApproval(state, follow);
    const isAnyHostUnreachable = [...state.hosts()].some(({ reachable }) => !reachable);
    if (approvals.length > 0 || isAnyHostUnreachable || this.#whyBusy(state, follow) !== undefined) return approvals;
    const last = follow.outcomes.at(-1);
    // Users may have started a guest that the follow has stopped.
    const hasFlaw = [...state.vms()].some(({ power, spec }) => power === 'running' && flawOf(spec) !== '');
    this.#stage = last?.result === 'deployed' && last.message === '' && !hasFlaw ? 'over' : 'rest';
    if (this.#stage === 'over') return [];
    if (this.#repair === undefined) {
      this.#repair = this.#author.pushRepair();
      return [];
    }
    this.#retried.add(follow.modifiedIndex);
    return this.#retried.size < TRIES_MAX ? [{ type: 'followResume', name: FOLLOW_NAME }] : [];
  }
}
