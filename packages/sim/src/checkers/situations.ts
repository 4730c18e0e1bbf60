/** Checks that what n3x tells users in an outage is true: what comes next, and afterwards how long each freeze was. */
import { describeError } from '@n3x/core/base/errors';
import { inForce } from '@n3x/core/machine/in-force';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import { situationsOf } from '@n3x/core/situation/situations';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { NO_CRASH, rule } from '../world/rule.ts';
import type { World } from '../world/world.ts';
import type { LogViews } from './log-views.ts';
import type { AppliedProposal } from './reference-machine.ts';

export const KEEPS_PROMISE = rule('S8 situation', {
  summary: 'a VM of a lost host starts where and when its situation says, or waits if that says so',
  broken:
    'The outlook and the leader disagree, without a fault or a user between them. Compare their order and their times.',
  shows: ['clients', 'applies'],
});

export const TRUE_FREEZES = rule('S8 freezes', {
  summary: 'the events have each freeze that a daemon has ended, with its length to within a second',
  broken: 'A freeze is missing, or has another length. Look at what its host has observed and reported.',
  shows: ['applies'],
});

/** By this many ms, a start may be earlier than its promise. The last renewal of a lease is not in the log. */
const EARLY_MS = 3_000;
/** For this many checks with an idle leader, it may be later. */
const LATE_CHECKS = 4;

/** The id of a request that a loop has made itself. */
const OWN_REQUEST = /^h\d+\.(?!:)/;

/** What a situation has said of a VM. */
interface Outlook {
  /** Undefined if the VM waits. */
  readonly start: { readonly host: string | undefined; readonly atMs: number } | undefined;
  lateChecks: number;
}

/** The situations that a host shows. They rehearse commands, so they can break an invariant before any loop does. */
function situationsAt(state: ClusterState, standpoint: Parameters<typeof situationsOf>[1]) {
  try {
    return situationsOf(state, standpoint, () => true);
  } catch (cause) {
    throw new Violation(NO_CRASH, `${standpoint.name}: ${describeError(cause)}`, { cause });
  }
}

/** Holds the first situation of each VM against what happens, until something intervenes. */
export class SituationChecker {
  /** The number of starts that came as promised. */
  keptCount = 0;
  readonly #world: () => World;
  readonly #outlooks = new Map<string, Outlook>();
  /** The hosts that this leader has lost since the last fault. The times of others are from another clock or another lease. */
  readonly #lostNames = new Set<string>();
  #term = 0;
  /** The leader's wall clock, less the virtual time. */
  #wallOffsetMs = 0;

  constructor(world: () => World) {
    this.#world = world;
  }

  fault(): void {
    this.#outlooks.clear();
    this.#lostNames.clear();
  }

  applied(changes: readonly ObjectChange[], state: ClusterState, applied: AppliedProposal | undefined): void {
    this.#noteLeader();
    const isOfUser = !OWN_REQUEST.test(applied?.proposal.requestId ?? '');
    if (changes.length > 0 && isOfUser) this.#outlooks.clear();
    for (const { object, before } of changes) {
      if (object?.kind === 'host' && before?.kind === 'host') {
        this.#outlooks.clear();
        if (before.reachable && !object.reachable) this.#lostNames.add(object.name);
      }
      // A copy that was under way has arrived.
      if (object?.kind === 'snapshot' && applied?.proposal.command.type !== 'vmUseReplica')
        this.#outlooks.delete(object.vm);
      // Another VM has freed its room.
      if (before?.kind === 'vm' && before.assignment !== null && state.host(before.assignment.hostId)?.reachable) {
        if (
          object?.kind !== 'vm' ||
          object.room !== before.room ||
          object.assignment?.epoch !== before.assignment.epoch
        )
          this.#outlooks.clear();
      }
    }
    for (const { object } of changes) {
      const host = object?.kind === 'vm' ? state.host(object.assignment?.hostId) : undefined;
      if (object?.kind === 'vm' && host?.reachable === true) this.#started(object.name, host.name);
    }
  }

  /** An election is a fault, and so is a jump of the leader's clock, which workloads make too. */
  #noteLeader(): void {
    const { leader, timeline } = this.#world();
    const term = leader?.loop?.status.term ?? 0;
    const wallOffsetMs = (leader?.clock.wallMs ?? 0) - timeline.nowMs;
    if (term !== this.#term || Math.abs(wallOffsetMs - this.#wallOffsetMs) > EARLY_MS) this.fault();
    this.#term = term;
    this.#wallOffsetMs = wallOffsetMs;
  }

  #started(name: string, host: string): void {
    const outlook = this.#outlooks.get(name);
    if (outlook === undefined) return;
    this.#outlooks.delete(name);
    const { start } = outlook;
    if (start === undefined) throw new Violation(KEEPS_PROMISE, `VM ${name} was to wait, and starts on ${host}`);
    if (start.host !== host)
      throw new Violation(KEEPS_PROMISE, `VM ${name} was to start on ${start.host}, and starts on ${host}`);
    const earlyMs = Math.round(start.atMs - this.#world().timeline.nowMs);
    if (earlyMs > EARLY_MS) throw new Violation(KEEPS_PROMISE, `VM ${name} starts ${earlyMs} ms before its time`);
    this.keptCount++;
  }

  /** Runs once per virtual second. */
  check(views: LogViews): void {
    this.#noteLeader();
    const { leader, timeline } = this.#world();
    if (this.#lostNames.size === 0 || leader?.loop === undefined || leader.isStalled) return;
    const { state, status } = leader.loop;
    if (!status.hasQuorum || status.appliedIndex !== views.of(leader).lastIndex) return;
    for (const [name, outlook] of this.#outlooks) {
      if (timeline.nowMs > (outlook.start?.atMs ?? Number.POSITIVE_INFINITY) && ++outlook.lateChecks > LATE_CHECKS)
        throw new Violation(KEEPS_PROMISE, `VM ${name} does not start on ${outlook.start?.host} at its time`);
    }
    const all = situationsAt(state, { name: leader.name, leaderId: leader.id, wallMs: leader.clock.wallMs });
    const facts = new Set(
      all.flatMap(({ kind, name, fact }) => (kind === 'host' && this.#lostNames.has(name) ? fact : [])),
    );
    for (const { kind, name, fact, next } of all) {
      if (kind !== 'vm' || !facts.has(fact) || this.#outlooks.has(name)) continue;
      const start = next?.inMs === undefined ? undefined : { host: next.host, atMs: timeline.nowMs + next.inMs };
      this.#outlooks.set(name, { start, lateChecks: 0 });
    }
  }
}

/** A freeze that has ended, with the run of the daemon that thawed it. */
interface Freeze {
  readonly host: ObservedHost;
  readonly loop: ObservedHost['loop'];
  readonly uid: string;
  readonly lengthMs: number;
}

/** Compares the freezes of guests with the events about them. */
export class FreezeChecker implements WorldObserver {
  /** The number of freezes that the events have. */
  toldCount = 0;
  readonly #world: () => World;
  readonly #state: () => ClusterState | undefined;
  /** When each present freeze began, on the clock of its host. */
  readonly #sinceMs = new Map<string, number>();
  readonly #untold: Freeze[] = [];

  constructor(world: () => World, state: () => ClusterState | undefined) {
    this.#world = world;
    this.#state = state;
  }

  frozen(host: ObservedHost, uid: string, isFrozen: boolean): void {
    const machine = this.#world().hostById(host.id);
    const guest = machine?.driver.vms.values().find((vm) => vm.uid === uid);
    const key = `${host.id} ${uid}`;
    const sinceMs = this.#sinceMs.get(key);
    this.#sinceMs.delete(key);
    const state = host.loop?.state;
    if (machine === undefined || guest === undefined) return;
    const { nowMs } = machine.clock;
    // The pauses of live migrations arrive here too.
    if (isFrozen && guest.frozen) this.#sinceMs.set(key, nowMs);
    else if (sinceMs !== undefined && guest.thawedAtMs === nowMs && state !== undefined && inForce(state, 9))
      this.#untold.push({ host, loop: host.loop, uid, lengthMs: nowMs - sinceMs });
  }

  applied(changes: readonly ObjectChange[], { proposal: { command } }: AppliedProposal): void {
    if (command.type !== 'hostWitnessed') return;
    const events = changes.flatMap(({ object }) => (object?.kind === 'event' ? object : []));
    for (const [at, { reason, atMs }] of events.entries()) {
      const toldMs = atMs - (events[at - 1]?.atMs ?? 0);
      const place = this.#untold.findIndex(
        ({ host, lengthMs }) => host.id === command.hostId && Math.abs(lengthMs - toldMs) <= 1_000,
      );
      if (reason !== 'Thawed' || place < 0) continue;
      this.#untold.splice(place, 1);
      this.toldCount++;
    }
  }

  /** Call this once the cluster has settled. What a daemon has not reported ends with it. */
  finish(): void {
    const state = this.#state();
    const lost = this.#untold.find(({ host, loop }) => host.loop === loop && state?.host(host.id)?.reachable === true);
    if (lost === undefined) return;
    const { uid, host, lengthMs } = lost;
    throw new Violation(
      TRUE_FREEZES,
      `no event says that VM ${uid} was frozen for ${Math.round(lengthMs)} ms on ${host.name}`,
    );
  }
}
