/**
 * Simulates a follow that runs for weeks without any user action. Each Monday a commit changes every host and guest,
 * and Sunday's maintenance window opens some seconds later. One guest keeps failing for weeks, the agent host is often
 * off, Git has outages, and some commits are bad.
 */
import type { Random } from '@n3x/core/base/random';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Follow } from '@n3x/core/model/follow/follow';
import { FollowRules, WINDOW } from '../checkers/follows.ts';
import { isGood, UnattendedRules } from '../checkers/unattended.ts';
import type { Trace } from '../trace/trace.ts';
import { type Commit, type DeclaredGuest, SimulatedBranch } from '../world/simulated-branch.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import { KERNELS, SOUND } from '../world/simulated-system.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { Asker } from './asker.ts';
import { FollowPorts } from './follow-port.ts';
import { creation } from './follows.ts';
import type { Parts } from './parts.ts';

/**
 * A run gets one weekly commit per this many ms of its duration. The simulated weeks may take longer, and continue
 * after the faults end.
 */
export const WEEK_MS = 30_000;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/**
 * Maximum times in ms, in this order: from a push until its window, of a Git outage, and for applying a commit under
 * faults.
 */
const WAIT_MS = 12_000;
const OUTAGE_MS = 25_000;
const COMMIT_MS = 400_000;
const LOOK_MS = 500;

const HEALTHY = ['app', 'db', 'web'];
const SET = 'web';
/** The guest that fails at times, and the guest on the host that is often off. Each comes before a healthy guest. */
const FRAIL = 'blog';
const GAMES = 'games';

/** Exercises and checks a follow that nobody attends. */
export class UnattendedParts implements Parts {
  readonly rules: Parts['rules'];
  readonly observer: FollowRules;
  readonly settleMs: number;
  readonly #counts = { weeks: 0, weeksWithSickGuest: 0, weeksWithoutHost: 0, gitOutages: 0 };
  readonly #branch = new SimulatedBranch();
  readonly #world: () => World;
  readonly #state: () => ClusterState | undefined;
  readonly #random: Random;
  readonly #ports: FollowPorts;
  /** Undefined under faults, which can fail any commit. */
  readonly #judge: UnattendedRules | undefined;
  readonly #weeks: number;
  #trace: Trace | undefined;
  #stage: 'setup' | 'weeks' | 'over' = 'setup';
  #isSick = false;
  #isOff = false;

  constructor(world: () => World, state: () => ClusterState | undefined, random: Random, isCalm: boolean, ms: number) {
    this.#world = world;
    this.#state = state;
    this.#random = random.fork('weeks');
    this.#weeks = Math.ceil(ms / WEEK_MS);
    this.settleMs = (this.#weeks + 2) * COMMIT_MS;
    const rules = new FollowRules(world, state, this.#branch, isCalm, (...one) => this.#ports.builds.has(...one));
    this.observer = rules;
    this.#ports = new FollowPorts(world, random.fork('ports'), this.#branch, (...one) => rules.activating(...one));
    this.#judge = isCalm ? new UnattendedRules(world, this.#branch, FRAIL) : undefined;
    const counts = this.#counts;
    this.rules = {
      get counts() {
        return { ...rules.counts, ...counts };
      },
      applied: (changes, applied) => {
        rules.applied(changes, applied);
        this.#judge?.applied(changes);
      },
    };
  }

  around(planted: Tampering): Tampering {
    return this.#ports.around(planted);
  }

  start(trace: Trace): void {
    this.#trace = trace;
    this.#stage = 'weeks';
    const create = creation(this.#random);
    new Asker(this.#world(), this.#random.fork('owner'), trace, {
      name: 'owner',
      pauseMs: 1_000,
      choose: (state) => (state.table('follow').size === 0 ? [create] : []),
      text: () => 'creates the follow, and leaves',
    }).start();
    this.#sunday(this.#push(0, undefined));
  }

  finish(): void {
    this.#ports.isFlaky = false;
  }

  whyNotSettled(state: ClusterState): string | undefined {
    if (this.#stage !== 'over') return this.#stage === 'setup' ? undefined : `it is week ${this.#counts.weeks}`;
    const good = this.#branch.heads.findLast(isGood);
    const lacking = good && this.#judge?.lacking(state, good);
    if (lacking?.length) return `the last good commit has not reached ${lacking.join(', ')}`;
    if (this.#judge !== undefined && this.#follow?.behind !== undefined) return 'the follow still warns';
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
  #when(condition: () => boolean, limitMs: number, then: () => void): void {
    this.#world().timeline.after(LOOK_MS, () =>
      condition() || limitMs <= 0 ? then() : this.#when(condition, limitMs - LOOK_MS, then),
    );
  }

  /** Advances all wall clocks to the given hour of the day, at least `days` ahead. */
  #jump(days: number, hour: number): void {
    const { leader, hosts } = this.#world();
    const wallMs = (leader ?? hosts[0])?.clock.wallMs ?? 0;
    const byMs = days * DAY_MS + ((hour * HOUR_MS - (wallMs % DAY_MS) + DAY_MS) % DAY_MS);
    for (const { clock } of hosts) clock.jumpWall(wallMs + byMs - clock.wallMs);
  }

  /** Pushes the week's commit, which changes every guest and host. With `flaw`, one healthy guest fails in that way. */
  #push(week: number, flaw: DeclaredGuest['flaw']): Commit {
    const victim = HEALTHY[this.#random.below(HEALTHY.length)];
    const guests = [...HEALTHY, FRAIL, GAMES].map((name): [string, DeclaredGuest] => [
      name,
      {
        edition: `edition-${week}`,
        tag: 'a',
        flaw: name === victim ? flaw : undefined,
        replicas: name === SET ? 2 : undefined,
        host: name === GAMES ? this.#agent?.name : undefined,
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

  #setSick(isSick: boolean): void {
    if (isSick === this.#isSick) return;
    this.#isSick = isSick;
    this.#note(`${FRAIL} ${isSick ? 'falls sick' : 'recovers'}`);
    for (const { driver } of this.#world().hosts) {
      const vm = driver.vms.get(FRAIL);
      if (isSick) driver.sick.add(FRAIL);
      else driver.sick.delete(FRAIL);
      if (isSick && vm?.process !== undefined) driver.processes.kill(vm);
    }
  }

  #setOff(isOff: boolean): void {
    const agent = this.#agent;
    if (isOff === this.#isOff || agent === undefined) return;
    this.#isOff = isOff;
    this.#note(`somebody switches ${agent.name} ${isOff ? 'off' : 'on'}`);
    if (isOff) agent.keepDown('power');
    else agent.start();
  }

  /** Makes the Git server unreachable for a while: for everybody, or for the builds of one host. */
  #outage(): void {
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
  #monday(): void {
    const week = ++this.#counts.weeks;
    this.#jump(0, 12);
    if (this.#oneIn(this.#isSick ? 5 : 2)) this.#setSick(!this.#isSick);
    this.#setOff(this.#oneIn(2));
    this.#counts.weeksWithSickGuest += Number(this.#isSick);
    this.#counts.weeksWithoutHost += Number(this.#isOff);
    // If a guest does not boot, the guests updated before it keep that commit. Such a commit is therefore never the
    // last.
    const flaw = this.#oneIn(4) ? (week < this.#weeks - 1 && this.#oneIn(2) ? 'boot' : 'build') : undefined;
    const commit = this.#push(week, week === this.#weeks - 1 ? undefined : flaw);
    const { timeline } = this.#world();
    if (this.#oneIn(2)) timeline.after(this.#random.below(WAIT_MS / 3), () => this.#outage());
    timeline.after(WAIT_MS, () => this.#sunday(commit));
  }

  /** Opens the window, waits for the commit's outcome and checks it. Then starts the next week, if any. */
  #sunday(commit: Commit): void {
    this.#jump(6, WINDOW.fromHour);
    const hasEnded = () => this.#follow?.outcomes.at(-1)?.commit === commit.id;
    this.#when(hasEnded, COMMIT_MS, () => {
      const state = this.#state();
      const follow = this.#follow;
      // A host that has just come back may have been left out, and so may its guest.
      const excused = [FRAIL, GAMES, this.#agent?.name ?? ''];
      if (state && follow && isGood(commit)) this.#judge?.needArrived(state, follow, commit, excused);
      if (this.#counts.weeks < this.#weeks) return this.#monday();
      this.#setSick(false);
      this.#setOff(false);
      this.#stage = 'over';
      this.#keepWindowOpen();
    });
  }

  /** Sets the clocks to the window's start repeatedly, because faults may move them. */
  #keepWindowOpen(): void {
    this.#jump(0, WINDOW.fromHour);
    this.#world().timeline.after(COMMIT_MS / 4, () => this.#keepWindowOpen());
  }
}
