/**
 * Simulates a follow that runs for weeks without any user action. Each Monday a commit changes every host and guest,
 * and Sunday's maintenance window opens some seconds later. One guest keeps failing for weeks, the agent host is often
 * off, Git has outages, and some commits are bad.
 */
import type { Random } from '@n3x/core/base/random';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Follow } from '@n3x/core/model/follow/follow';
import { FollowChecker, WINDOW } from '../checkers/follows.ts';
import { isGood, UnattendedFollowChecker } from '../checkers/unattended.ts';
import type { Trace } from '../trace/trace.ts';
import { type Commit, type DeclaredGuest, SimulatedBranch } from '../world/simulated-branch.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import { KERNELS, SOUND } from '../world/simulated-system.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { SimulatedUsers } from './asker.ts';
import { FollowPorts } from './follow-port.ts';
import { followCreateCommand } from './follows.ts';
import type { WorkloadFeature } from './parts.ts';

/**
 * A run gets one weekly commit per this many ms of its duration. The simulated weeks may take longer, and continue
 * after the faults end.
 */
export const WEEK_MS = 30_000;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** Time in ms from a push until its window opens. */
const WAIT_MS = 12_000;
/** Maximum duration of a Git outage, in ms. */
const OUTAGE_MS = 25_000;
/** Maximum time in ms for applying a commit under faults. */
const COMMIT_MS = 400_000;
const POLL_MS = 500;

const HEALTHY = ['app', 'db', 'web'];
const SET = 'web';
/** The guest that fails at times. By name, it comes before a healthy guest. */
const FAILING_GUEST = 'blog';
/** The guest on the host that is often off. By name, it also comes before a healthy guest. */
const GUEST_ON_AGENT = 'games';

/** Exercises and checks a follow that nobody attends. */
export class UnattendedFeature implements WorkloadFeature {
  readonly checker: WorkloadFeature['checker'];
  readonly observer: FollowChecker;
  readonly settleMs: number;
  readonly #counts = { weeks: 0, weeksWithSickGuest: 0, weeksWithoutHost: 0, gitOutages: 0 };
  readonly #branch = new SimulatedBranch();
  readonly #world: () => World;
  readonly #state: () => ClusterState | undefined;
  readonly #random: Random;
  readonly #ports: FollowPorts;
  /** Checks that good commits arrive. Undefined under faults, which can fail any commit. */
  readonly #arrivalChecker: UnattendedFollowChecker | undefined;
  readonly #totalWeeks: number;
  #trace: Trace | undefined;
  #stage: 'setup' | 'weeks' | 'over' = 'setup';
  #isGuestSick = false;
  #isAgentOff = false;

  constructor(
    world: () => World,
    state: () => ClusterState | undefined,
    random: Random,
    hasNoFaults: boolean,
    durationMs: number,
  ) {
    this.#world = world;
    this.#state = state;
    this.#random = random.fork('weeks');
    this.#totalWeeks = Math.ceil(durationMs / WEEK_MS);
    this.settleMs = (this.#totalWeeks + 2) * COMMIT_MS;
    const checker = new FollowChecker(world, state, this.#branch, hasNoFaults, (...one) =>
      this.#ports.builds.has(...one),
    );
    this.observer = checker;
    this.#ports = new FollowPorts(world, random.fork('ports'), this.#branch, (...one) => checker.activating(...one));
    this.#arrivalChecker = hasNoFaults ? new UnattendedFollowChecker(world, this.#branch, FAILING_GUEST) : undefined;
    const counts = this.#counts;
    this.checker = {
      get counts() {
        return { ...checker.counts, ...counts };
      },
      applied: (changes, applied) => {
        checker.applied(changes, applied);
        this.#arrivalChecker?.applied(changes);
      },
    };
  }

  around(planted: Tampering): Tampering {
    return this.#ports.around(planted);
  }

  start(trace: Trace): void {
    this.#trace = trace;
    this.#stage = 'weeks';
    const create = followCreateCommand(this.#random);
    new SimulatedUsers(this.#world(), this.#random.fork('owner'), trace, {
      name: 'owner',
      pauseMs: 1_000,
      choose: (state) => (state.table('follow').size === 0 ? [create] : []),
      text: () => 'creates the follow, and leaves',
    }).start();
    this.#finishWeek(this.#push(0, undefined));
  }

  finish(): void {
    this.#ports.isFlaky = false;
  }

  whyNotSettled(state: ClusterState): string | undefined {
    if (this.#stage !== 'over') return this.#stage === 'setup' ? undefined : `it is week ${this.#counts.weeks}`;
    const good = this.#branch.heads.findLast(isGood);
    const lacking = good && this.#arrivalChecker?.lacking(state, good);
    if (lacking?.length) return `the last good commit has not reached ${lacking.join(', ')}`;
    if (this.#arrivalChecker !== undefined && this.#follow?.behind !== undefined) return 'the follow still warns';
    return this.#follow?.change === undefined ? undefined : 'the follow has a commit on its way';
  }

  get #follow(): Follow | undefined {
    return [...(this.#state()?.table('follow').all() ?? [])][0];
  }

  /** The host that is often off. */
  get #agent(): SimulatedHost | undefined {
    const agent = [...(this.#state()?.hosts() ?? [])].findLast(({ settings }) => settings.role === 'agent');
    return this.#world().hostById(agent?.id);
  }

  #note(text: string): void {
    this.#trace?.record({ type: 'note', text });
  }

  #oneIn(count: number): boolean {
    return this.#random.below(count) === 0;
  }

  /** Runs `then` once `condition` holds, or `limitMs` has passed. */
  #waitUntil(condition: () => boolean, limitMs: number, then: () => void): void {
    this.#world().timeline.after(POLL_MS, () =>
      condition() || limitMs <= 0 ? then() : this.#waitUntil(condition, limitMs - POLL_MS, then),
    );
  }

  /** Advances all wall clocks to the given hour of the day, at least `days` ahead. */
  #jumpClocks(days: number, hour: number): void {
    const { leader, hosts } = this.#world();
    const wallMs = (leader ?? hosts[0])?.clock.wallMs ?? 0;
    const byMs = days * DAY_MS + ((hour * HOUR_MS - (wallMs % DAY_MS) + DAY_MS) % DAY_MS);
    for (const { clock } of hosts) clock.jumpWall(wallMs + byMs - clock.wallMs);
  }

  /** Pushes the week's commit, which changes every guest and host. With `flaw`, one healthy guest fails in that way. */
  #push(week: number, flaw: DeclaredGuest['flaw']): Commit {
    const victim = HEALTHY[this.#random.below(HEALTHY.length)];
    const guests = [...HEALTHY, FAILING_GUEST, GUEST_ON_AGENT].map((name): [string, DeclaredGuest] => [
      name,
      {
        edition: `edition-${week}`,
        tag: 'a',
        flaw: name === victim ? flaw : undefined,
        replicas: name === SET ? 2 : undefined,
        host: name === GUEST_ON_AGENT ? this.#agent?.name : undefined,
      },
    ]);
    const system = `${this.#oneIn(3) ? KERNELS.good : SOUND}${week}.0`;
    const systems = [...(this.#state()?.hosts() ?? [])].map(({ name }): [string, string] => [name, system]);
    const content = { guests: new Map(guests), systems: new Map(systems) };
    const commit = this.#branch.push({ ...content, parent: this.#branch.head, isSigned: true, evaluates: true });
    this.#note(
      `week ${week}: a job pushes ${commit.id.slice(0, 7)}${flaw ? `, whose ${victim} fails its ${flaw}` : ''}`,
    );
    return commit;
  }

  /** Makes the failing guest sick, which also kills its process, or lets it recover. */
  #setSick(isSick: boolean): void {
    if (isSick === this.#isGuestSick) return;
    this.#isGuestSick = isSick;
    this.#note(`${FAILING_GUEST} ${isSick ? 'falls sick' : 'recovers'}`);
    for (const { driver } of this.#world().hosts) {
      const vm = driver.vms.get(FAILING_GUEST);
      if (isSick) driver.sick.add(FAILING_GUEST);
      else driver.sick.delete(FAILING_GUEST);
      if (isSick && vm?.process !== undefined) driver.processes.kill(vm);
    }
  }

  #setAgentOff(isOff: boolean): void {
    const agent = this.#agent;
    if (isOff === this.#isAgentOff || agent === undefined) return;
    this.#isAgentOff = isOff;
    this.#note(`somebody switches ${agent.name} ${isOff ? 'off' : 'on'}`);
    if (isOff) agent.keepDown('power');
    else agent.start();
  }

  /** Makes the Git server unreachable for a while: for everybody, or for the builds of one host. */
  #startGitOutage(): void {
    const { hosts, timeline } = this.#world();
    const host = this.#oneIn(2) ? undefined : hosts[this.#random.below(hosts.length)]?.name;
    this.#counts.gitOutages++;
    this.#note(`Git is away for ${host ?? 'all'}`);
    if (host === undefined) this.#branch.isAway = true;
    else this.#branch.cutOff.add(host);
    timeline.after(this.#random.below(OUTAGE_MS), () => {
      this.#branch.isAway = false;
      this.#branch.cutOff.clear();
    });
  }

  /** Starts a week: changes the state of the failing guest and the agent host at random, and pushes a commit. */
  #startWeek(): void {
    const week = ++this.#counts.weeks;
    this.#jumpClocks(0, 12);
    if (this.#oneIn(this.#isGuestSick ? 5 : 2)) this.#setSick(!this.#isGuestSick);
    this.#setAgentOff(this.#oneIn(2));
    this.#counts.weeksWithSickGuest += Number(this.#isGuestSick);
    this.#counts.weeksWithoutHost += Number(this.#isAgentOff);
    // One commit in four is bad. If a guest does not boot, the guests updated before it keep that commit. The last two
    // weeks therefore have no such commit, and the last but one is always good.
    const flaw = this.#oneIn(4) ? (week < this.#totalWeeks - 1 && this.#oneIn(2) ? 'boot' : 'build') : undefined;
    const commit = this.#push(week, week === this.#totalWeeks - 1 ? undefined : flaw);
    const { timeline } = this.#world();
    if (this.#oneIn(2)) timeline.after(this.#random.below(WAIT_MS / 3), () => this.#startGitOutage());
    timeline.after(WAIT_MS, () => this.#finishWeek(commit));
  }

  /** Opens the window, waits for the commit's outcome and checks it. Then starts the next week, if any. */
  #finishWeek(commit: Commit): void {
    this.#jumpClocks(6, WINDOW.fromHour);
    const hasOutcome = () => this.#follow?.outcomes.at(-1)?.commit === commit.id;
    this.#waitUntil(hasOutcome, COMMIT_MS, () => {
      const state = this.#state();
      const follow = this.#follow;
      // A host that has just come back may have been left out, and so may its guest.
      const excused = [FAILING_GUEST, GUEST_ON_AGENT, this.#agent?.name ?? ''];
      if (state && follow && isGood(commit)) this.#arrivalChecker?.assertDeployed(state, follow, commit, excused);
      if (this.#counts.weeks < this.#totalWeeks) return this.#startWeek();
      this.#setSick(false);
      this.#setAgentOff(false);
      this.#stage = 'over';
      this.#keepWindowOpen();
    });
  }

  /** Sets the clocks to the window's start repeatedly, because faults may move them. */
  #keepWindowOpen(): void {
    this.#jumpClocks(0, WINDOW.fromHour);
    this.#world().timeline.after(COMMIT_MS / 4, () => this.#keepWindowOpen());
  }
}
