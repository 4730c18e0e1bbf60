/**
 * Simulates clients of locks. Each claims a lock, works under it, renews it and releases it. One such claim is a
 * session. Some clients die, some freeze past their session and then continue as if nothing had happened, some stop
 * waiting, and some break another client's claim. Their clocks are wrong by up to the error that n3x tolerates.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import { holderLimitMs, LOCK_CLOCK_ERROR } from '@n3x/core/model/lock/lock-timing';
import { FencedResource, type LockChecker } from '../checkers/locks.ts';
import type { Trace } from '../trace/trace.ts';
import { HostClock } from '../world/clock.ts';
import type { World } from '../world/world.ts';
import { History } from './history.ts';

/** Number of slots of each lock. */
export const LOCK_SLOTS: ReadonlyMap<string, number> = new Map([
  ['deploy', 1],
  ['disk', 1],
  ['build', 2],
]);

const CLIENT_COUNT = 6;
/** Mean pause between two sessions, in ms. */
const PAUSE_MS = 800;
/** Minimum and maximum time in ms for which a claim lasts without a renewal. */
const TTL_MS = [1_000, 5_000] as const;
/** Time limit in ms for a host to handle a request. */
const TIMEOUT_MS = 1_500;
/** Time in ms for which a client waits for an answer before it tries again. */
const PATIENCE_MS = 2_000;
/** Pause before a request is repeated at another host, in ms. */
const RETRY_MS = 50;
/** Mean pause between two writes to the protected resource, in ms. */
const WRITE_MS = 150;
/** Transit time of a write in ms. A few in a hundred are delayed for much longer. */
const WRITE_TRANSIT_MS = 20;
const WRITE_LATE_PERCENT = 5;
const WRITE_LATE_MS = 8_000;
/** The percentage of sessions that show each behaviour. */
const DIES_PERCENT = 15;
const FREEZES_PERCENT = 20;
const BREAKS_PERCENT = 5;
const WAITS_PERCENT = 80;
const GIVES_UP_PERCENT = 15;
const MILLION = 1_000_000;

/** All clients of locks in one run. */
export class LockClients {
  readonly #random: Random;
  readonly world: World;
  readonly trace: Trace;
  readonly checker: LockChecker;
  /** Requests and answers by lock. */
  readonly history = new History();
  /**
   * For each lock with one slot, the resource that it protects. The resource checks the fencing token of each write.
   */
  readonly resources = new Map(
    [...LOCK_SLOTS].filter(([, slots]) => slots === 1).map(([name]) => [name, new FencedResource(name)]),
  );
  readonly #maxDriftPpm: number;
  #stopping = false;
  #openSessions = 0;
  #sequence = 1;

  /** Clock errors are up to `driftPpm` parts per million, but never more than n3x tolerates. */
  constructor(world: World, random: Random, trace: Trace, checker: LockChecker, driftPpm: number) {
    this.world = world;
    this.#random = random;
    this.trace = trace;
    this.checker = checker;
    this.#maxDriftPpm = Math.min(driftPpm, LOCK_CLOCK_ERROR * MILLION);
    checker.expect(LOCK_SLOTS, () => world.timeline.nowMs);
  }

  /** Number of open sessions. */
  get busy(): number {
    return this.#openSessions;
  }

  /** Totals so far. */
  get counts(): { readonly lockGrants: number; readonly lockWrites: number; readonly lockWritesRefused: number } {
    const all = [...this.resources.values()];
    return {
      lockGrants: this.checker.grants,
      lockWrites: all.reduce((sum, resource) => sum + resource.accepted, 0),
      lockWritesRefused: all.reduce((sum, resource) => sum + resource.refused, 0),
    };
  }

  get stopping(): boolean {
    return this.#stopping;
  }

  /** Starts all clients. */
  start(): void {
    for (let number = 1; number <= CLIENT_COUNT; number++) this.#scheduleSession(this.#random.fork(`client/${number}`));
  }

  /** Starts no new claims. Waiting clients give up, and holders release. */
  finish(): void {
    this.#stopping = true;
  }

  /** A unique number for a request. */
  next(): number {
    return this.#sequence++;
  }

  /** Waits for a random pause, runs one session of a client, and repeats until the clients must stop. */
  #scheduleSession(random: Random): void {
    this.world.timeline.after(random.below(2 * PAUSE_MS), () => {
      if (this.#stopping) return;
      this.#openSessions++;
      const clock = new HostClock(this.world.timeline, random.below(1_000_000), 0);
      clock.setRate(random.below(2 * this.#maxDriftPpm + 1) - this.#maxDriftPpm);
      new LockSession(this, random, clock, () => {
        this.#openSessions--;
        this.#scheduleSession(random);
      }).start();
    });
  }
}

/** One claim of one client, from its request to its end. The client has a drifting clock of its own. */
class LockSession {
  readonly #clients: LockClients;
  readonly #random: Random;
  readonly #clock: HostClock;
  readonly #onEnd: () => void;
  readonly #lockName: string;
  readonly #holder: string;
  readonly #ttlMs: number;
  /** When the client plans to release the lock or to stop waiting, on the client's clock. */
  #leavesAtMs = Number.POSITIVE_INFINITY;
  /** When the session ends unless it is renewed, on the client's clock. */
  #expiresAtMs = 0;
  #renewAtMs = 0;
  /** The client's place in the lock's queue, or 0 if it has not queued. */
  #ticket = 0;
  /** The fencing token of the grant, or 0 before the grant. */
  #token = 0;
  #frozen = false;
  /**
   * Whether the client still waits for a renewal that it sent after a freeze. Meanwhile it does not end an expired
   * session.
   */
  #awaitsRenewal = false;
  #isReleasing = false;
  #isOver = false;

  constructor(clients: LockClients, random: Random, clock: HostClock, done: () => void) {
    this.#clients = clients;
    this.#random = random;
    this.#clock = clock;
    this.#onEnd = done;
    const names = [...LOCK_SLOTS.keys()];
    this.#lockName = names[random.below(names.length)] ?? 'deploy';
    this.#holder = `s${clients.next()}`;
    this.#ttlMs = TTL_MS[0] + random.below(TTL_MS[1] - TTL_MS[0]);
  }

  start(): void {
    if (this.#random.below(100) < BREAKS_PERCENT) this.#breakOtherClaim();
    const isPatient = this.#random.below(100) >= GIVES_UP_PERCENT;
    this.#leavesAtMs = this.#clock.nowMs + this.#random.below(isPatient ? 20_000 : 2_000);
    this.#claim(this.#random.below(100) < WAITS_PERCENT);
  }

  /**
   * Runs `work` after `ownMs` on the client's clock. Work that falls due while the client is frozen runs afterwards.
   */
  #after(ownMs: number, work: () => void): void {
    const run = (): void => {
      if (this.#isOver) return;
      if (this.#frozen) this.#clients.world.timeline.after(10, run);
      else work();
    };
    this.#clients.world.timeline.after(this.#clock.trueMs(ownMs), run);
  }

  /**
   * Sends a command to random hosts until one answers. `sentAtMs` is the time of the first attempt on the client's
   * clock.
   */
  #send(command: Command, answered: (result: CommandResult, sentAtMs: number) => void): void {
    const { world, trace } = this.#clients;
    const requestId = `${this.#holder}.${this.#clients.next()}`;
    const sentAtMs = this.#clock.nowMs;
    const { history } = this.#clients;
    const operation = { type: 'write', object: `lock/${this.#lockName}`, command } as const;
    const recorded = history.invoke(0, operation, requestId, world.timeline.nowMs);
    trace.record({ type: 'invoke', client: 0, host: '', text: `${requestId} ${command.type} ${this.#lockName}` });
    const attempt = (): void => {
      if (this.#isOver) return;
      const up = world.hosts.filter((host) => host.isUp);
      const host = up[this.#random.below(Math.max(1, up.length))];
      let isOpen = true;
      const closeAttempt = (then: () => void): void => {
        if (!isOpen) return;
        isOpen = false;
        then();
      };
      const retry = (): void => closeAttempt(() => this.#after(RETRY_MS, attempt));
      const cancel = host?.command(requestId, command, TIMEOUT_MS, (outcome) => {
        if (outcome?.type !== 'result') retry();
        else {
          closeAttempt(() =>
            this.#after(0, () => {
              const { result } = outcome;
              const text = result.ok ? `${JSON.stringify(result.values ?? {})}` : result.error.code;
              history.return(recorded, { type: 'written', result }, world.timeline.nowMs);
              trace.record({ type: 'return', client: 0, host: host.name, text: `${requestId} ${text}` });
              answered(result, sentAtMs);
            }),
          );
        }
      });
      if (cancel === undefined) retry();
      else {
        world.timeline.after(PATIENCE_MS, () => {
          if (isOpen) cancel();
          retry();
        });
      }
    };
    attempt();
  }

  /** Requests the lock. With `wait`, the client queues, and repeats the request until it holds the lock or gives up. */
  #claim(wait: boolean): void {
    const { stopping } = this.#clients;
    if (stopping || this.#clock.nowMs >= this.#leavesAtMs) {
      // The client gives up. If it has a ticket, it may release its place in the queue. Without a ticket it has nothing
      // to release.
      if (this.#ticket !== 0 && this.#random.below(2) === 0) this.#release(this.#ticket);
      else this.#end();
      return;
    }
    const slots = LOCK_SLOTS.get(this.#lockName) ?? 1;
    const base = {
      type: 'lockAcquire',
      name: this.#lockName,
      holder: this.#holder,
      reason: '',
      ttlMs: this.#ttlMs,
    } as const;
    this.#send({ ...base, slots, wait }, (result, sentAtMs) => {
      if (!result.ok) this.#end();
      else if (result.values?.['state'] === 'held') this.#hold(Number(result.values['token']), sentAtMs);
      else {
        this.#ticket = Number(result.values?.['ticket']);
        this.#after(this.#random.below(Math.floor(this.#ttlMs / 3)) + 1, () => this.#claim(wait));
      }
    });
  }

  /**
   * Starts to work under the granted lock, unless the answer came too late. May also schedule the client's death or
   * freeze.
   */
  #hold(token: number, sentAtMs: number): void {
    this.#token = token;
    if (!this.#extend(sentAtMs)) {
      this.#end();
      return;
    }
    const lifeMs = 200 + this.#random.below(3 * this.#ttlMs);
    this.#leavesAtMs = this.#clock.nowMs + lifeMs;
    const fate = this.#random.below(100);
    if (fate < DIES_PERCENT) this.#after(this.#random.below(lifeMs), () => this.#die());
    else if (fate < DIES_PERCENT + FREEZES_PERCENT) this.#after(this.#random.below(lifeMs), () => this.#freeze());
    this.#write();
    this.#scheduleCheck();
  }

  /** Handles the answer to a renewal sent at `sentAtMs`. Returns whether the session still has time left. */
  #extend(sentAtMs: number): boolean {
    this.#expiresAtMs = sentAtMs + holderLimitMs(this.#ttlMs);
    this.#renewAtMs = sentAtMs + this.#ttlMs / 3;
    const leftMs = this.#expiresAtMs - this.#clock.nowMs;
    if (leftMs <= 0) return false;
    const untilMs = this.#clients.world.timeline.nowMs + this.#clock.trueMs(leftMs);
    this.#clients.checker.recordBelief(this.#lockName, this.#holder, this.#token, untilMs);
    return true;
  }

  /** Checks the time regularly, like a careful holder, and renews or releases the lock when that is due. */
  #scheduleCheck(): void {
    this.#after(20, () => {
      if (this.#isReleasing) return;
      const { nowMs } = this.#clock;
      if (nowMs >= this.#expiresAtMs && !this.#awaitsRenewal) this.#end();
      else if (nowMs >= this.#leavesAtMs || this.#clients.stopping) this.#release(this.#token);
      else {
        if (nowMs >= this.#renewAtMs) this.#renew();
        this.#scheduleCheck();
      }
    });
  }

  #renew(): void {
    this.#renewAtMs = Number.POSITIVE_INFINITY;
    const command = { type: 'lockRenew', name: this.#lockName, holder: this.#holder, token: this.#token } as const;
    this.#send(command, (result, sentAtMs) => {
      this.#awaitsRenewal = false;
      if (this.#isReleasing) return;
      if (!result.ok || !this.#extend(sentAtMs)) this.#end();
    });
  }

  /** Writes to the protected resource repeatedly. A write may be delayed in transit. */
  #write(): void {
    const resource = this.#clients.resources.get(this.#lockName);
    if (resource === undefined || this.#isReleasing) return;
    const late = this.#random.below(100) < WRITE_LATE_PERCENT;
    const transitMs = 1 + this.#random.below(late ? WRITE_LATE_MS : WRITE_TRANSIT_MS);
    const { timeline } = this.#clients.world;
    const holder = this.#holder;
    const token = this.#token;
    timeline.after(transitMs, () => void resource.write(holder, token));
    this.#after(this.#random.below(2 * WRITE_MS), () => this.#write());
  }

  /** Freezes the client, perhaps past the end of its session. The client then writes once before it checks the time. */
  #freeze(): void {
    this.#frozen = true;
    const { timeline } = this.#clients.world;
    timeline.after(this.#random.below(3 * this.#ttlMs), () => {
      this.#frozen = false;
      if (this.#isOver || this.#isReleasing) return;
      this.#write();
      // Half of the time, the renewal timer that fell due during the freeze fires first. That renewal may come too
      // late, or just in time.
      this.#awaitsRenewal = this.#random.below(2) === 0;
      if (this.#awaitsRenewal) this.#renew();
    });
  }

  #release(token: number): void {
    this.#clients.checker.recordEnd(this.#lockName, this.#holder);
    const command = { type: 'lockRelease', name: this.#lockName, holder: this.#holder, token } as const;
    // The client stops working, whatever happens to the request.
    this.#isReleasing = true;
    const { timeline } = this.#clients.world;
    timeline.after(10_000, () => this.#end());
    this.#send(command, () => this.#end());
  }

  /** Acts as an operator who breaks the claim of the lock's first holder, whoever that is. */
  #breakOtherClaim(): void {
    const { world, checker } = this.#clients;
    const state = world.leader?.loop?.state;
    const found = state?.table('lock').get(this.#lockName)?.holders[0];
    if (found === undefined) return;
    checker.recordBreak(this.#lockName, found.holder);
    const command = { type: 'lockBreak', name: this.#lockName, holder: found.holder, reason: 'in the way' } as const;
    this.#send(command, () => undefined);
  }

  /** Simulates the death of the client's process: the client stops working and sends no release. */
  #die(): void {
    this.#end();
  }

  #end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#clients.checker.recordEnd(this.#lockName, this.#holder);
    this.#onEnd();
  }
}
