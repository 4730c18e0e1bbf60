/**
 * The lease of one host, as the host counts it: on its own boot clock (ms since its boot), from when it sent the
 * renewal. So it ends earlier on the host than on the leader.
 *
 * The leader answers a renewal with a "grant". The lease is valid only once the fencing watchdog is armed for its end,
 * and the host's state has reached the index in the grant. So the host knows of every VM that was reassigned before.
 *
 * The lease ends with the n3xd process. The watchdog then still watches running VMs, and nothing starts before the next
 * process has a lease of its own.
 */
import { assert } from '../base/assert.ts';
import type { LeaseGrantMessage, LeaseRenewMessage } from '../wire/peer-message.ts';

/** Maximum number of unanswered renewals that are remembered. */
const UNANSWERED_MAX = 64;
/** Maximum number of grants that are kept while the state is too old for them. */
const EARLIER_GRANTS_MAX = 16;
/** Time in ms between two requests while there is no lease. */
const RETRY_MS = 500;
/** Time in ms between two attempts of n3xd to fence its VMs itself, after the lease has ended. */
const ENFORCE_MS = 200;
/** Failures in a row after which the watchdog counts as broken. */
const BROKEN_AFTER_FAILURES = 3;

/** State of the lease. All times are in ms on the boot clock. */
export interface LeaseState {
  readonly nowMs: number;
  /** Until when fenced VMs may run. */
  readonly untilMs: number;
  /** Why the fencing watchdog could not be armed last time; null when it could. */
  readonly problem: string | null;
  /** Whether the watchdog keeps failing, and the lease has expired because of that. */
  readonly isBroken?: boolean;
  /**
   * Whether the log has this host as shut down. Other hosts then rely on its fenced VMs being off, whatever its lease.
   */
  readonly isShutDown?: boolean;
}

/** A grant of the leader, with its deadline on this host's clock. */
interface Granted {
  /** The log index that the host must have applied before it uses the grant. */
  readonly index: number;
  readonly deadlineMs: number;
}

/**
 * The lease of one run of a host's daemon. All times are of the host's boot clock, in ms.
 *
 * A "restart lease" is a longer lease for planned work, such as a restart of the daemon. An earlier run may have left
 * the watchdog armed for one, which this run "inherits". The watchdog stays armed for it until this run has renewed on
 * time for one whole lease duration: a host that starts its daemon is busy, and renewals come late.
 */
export class HostLease {
  readonly #bootId: string;
  /** The deadline that an earlier run armed the watchdog for, as long as it may stay in force. */
  #inheritedMs: number;
  /** Since when this run has renewed its own lease in time; null while it has not. */
  #steadySinceMs: number | null = null;
  #durationMs = 0;
  /** When each unanswered request was sent, by its sequence number. */
  readonly #sentAt = new Map<number, number>();
  #sequence = 0;
  #lastSentMs: number | null = null;
  #renewMs = RETRY_MS;
  /** The latest grant, by its deadline. */
  #latestGrant: Granted | null = null;
  /** The earlier grants, oldest first. A host whose state always lags a little can use only these. */
  #earlierGrants: Granted[] = [];
  /** Whether this run was granted the longer lease for a restart, and still needs it. */
  #hasRestartLease = false;
  /** A deadline that the watchdog was asked to arm and has not confirmed yet. */
  #pendingDeadlineMs: number | null = null;
  #armedUntilMs = Number.NEGATIVE_INFINITY;
  #problem: string | null = null;
  #failures = 0;
  #lastEnforcedMs = Number.NEGATIVE_INFINITY;

  /** `bootId` identifies this run. `inheritedMs` is the deadline that the watchdog was armed for when the run began. */
  constructor(bootId: string, inheritedMs = Number.NEGATIVE_INFINITY) {
    this.#bootId = bootId;
    this.#inheritedMs = inheritedMs;
  }

  /** Until when fenced VMs may run, according to the armed watchdog. May be in the past. */
  get untilMs(): number {
    return this.#armedUntilMs;
  }

  /** Whether the watchdog is armed for an earlier run's restart lease, or is about to be. */
  get isInherited(): boolean {
    if (this.#inheritedMs === Number.NEGATIVE_INFINITY) return false;
    return this.#armedUntilMs === this.#inheritedMs || this.#pendingDeadlineMs === this.#inheritedMs;
  }

  /** Ends the restart: the earlier run's lease no longer counts. Call this only while {@link isInherited} is false. */
  dropInherited(): void {
    assert(!this.isInherited, 'the deadline of an earlier run counts until the watchdog has another');
    this.#inheritedMs = Number.NEGATIVE_INFINITY;
  }

  /** Why the watchdog could not be armed lately; null when it could. */
  get problem(): string | null {
    return this.#problem;
  }

  /** Whether the watchdog keeps failing, and the lease has expired because of that. */
  isBroken(nowMs: number): boolean {
    return this.#failures >= BROKEN_AFTER_FAILURES && nowMs >= this.#armedUntilMs;
  }

  /** The next request, if it is due. It must be sent immediately. With `isPaced`, only {@link renewNow} makes it due. */
  renew(nowMs: number, isPaced = false): LeaseRenewMessage | undefined {
    // Retry sooner only if no grant is valid either.
    const everyMs = nowMs < this.#endMs ? this.#renewMs : Math.min(this.#renewMs, RETRY_MS);
    if (this.#lastSentMs !== null && (isPaced || nowMs - this.#lastSentMs < everyMs)) return undefined;
    this.#lastSentMs = nowMs;
    const sequence = ++this.#sequence;
    this.#sentAt.set(sequence, nowMs);
    if (this.#sentAt.size > UNANSWERED_MAX) {
      for (const oldest of this.#sentAt.keys()) {
        this.#sentAt.delete(oldest);
        break;
      }
    }
    return { type: 'leaseRenew', bootId: this.#bootId, sequence };
  }

  /** No request is due before this time, unless {@link renewNow} is called. */
  get nextRenewalMs(): number {
    if (this.#lastSentMs === null) return Number.NEGATIVE_INFINITY;
    return Math.min(this.#lastSentMs + this.#renewMs, Math.max(this.#lastSentMs + RETRY_MS, this.#endMs));
  }

  /** The end of the lease, or of the latest grant. A host without fenced VMs never arms the watchdog for its grants. */
  get #endMs(): number {
    return Math.max(this.#armedUntilMs, this.#latestGrant?.deadlineMs ?? Number.NEGATIVE_INFINITY);
  }

  /** Call this when there is a new leader. The next request is then due immediately. */
  renewNow(): void {
    this.#lastSentMs = null;
  }

  /**
   * Returns the round-trip time in ms of the renewal that this grant answers; undefined for a stale grant. Call it
   * before {@link granted}.
   */
  delayOf({ bootId, sequence }: LeaseGrantMessage, nowMs: number): number | undefined {
    const sentAtMs = this.#sentAt.get(sequence);
    return bootId !== this.#bootId || sentAtMs === undefined ? undefined : nowMs - sentAtMs;
  }

  /** Handles the leader's answer. */
  granted({ bootId, sequence, index, durationMs, renewMs }: LeaseGrantMessage): void {
    const sentAtMs = this.#sentAt.get(sequence);
    if (bootId !== this.#bootId || sentAtMs === undefined) return;
    for (const earlier of this.#sentAt.keys()) if (earlier <= sequence) this.#sentAt.delete(earlier);
    this.#renewMs = renewMs;
    this.#durationMs = durationMs;
    this.#addGrant({ index, deadlineMs: sentAtMs + durationMs });
  }

  #addGrant(granted: Granted): void {
    if (granted.deadlineMs <= (this.#latestGrant?.deadlineMs ?? Number.NEGATIVE_INFINITY)) return;
    if (this.#latestGrant !== null && this.#earlierGrants.push(this.#latestGrant) > EARLIER_GRANTS_MAX)
      this.#earlierGrants.shift();
    assert(
      this.#earlierGrants.every(({ deadlineMs }) => deadlineMs < granted.deadlineMs),
      'the latest grant ends last',
    );
    this.#latestGrant = granted;
  }

  /**
   * Records a restart lease, which the log entry at `index` has granted. It ends at `deadlineMs`, whatever else is
   * granted.
   */
  promised(index: number, deadlineMs: number): void {
    this.#hasRestartLease = true;
    this.#addGrant({ index, deadlineMs });
  }

  /**
   * Gives up this run's restart lease, which then ends like an inherited one. Returns false while the watchdog has yet
   * to answer: call it again later.
   */
  endRestartLease(): boolean {
    // While a request to the watchdog is pending, it is unknown which deadline is in force.
    if (!this.#hasRestartLease || this.#pendingDeadlineMs !== null) return !this.#hasRestartLease;
    this.#inheritedMs = this.#armedUntilMs;
    this.#hasRestartLease = false;
    this.#dropGrants();
    this.renewNow();
    return true;
  }

  #dropGrants(): void {
    this.#latestGrant = null;
    this.#earlierGrants = [];
  }

  /** Whether the watchdog is not yet armed for this deadline, and has not failed either. */
  isWaitingToArm(deadlineMs: number): boolean {
    return this.#latestGrant?.deadlineMs === deadlineMs && this.#armedUntilMs < deadlineMs;
  }

  /**
   * The deadline to arm the watchdog for now; undefined when nothing should change. `appliedIndex` is the index of the
   * state. `isRestarting` says whether, according to that state, this host's restart lease is still in force. Only one
   * request may be pending at a time.
   */
  deadlineToArm(appliedIndex: number, nowMs: number, isRestarting = false): number | undefined {
    const isSteady = this.#trackRenewals(nowMs);
    const granted = this.#latestUsableGrant(appliedIndex);
    if (granted === null || this.#pendingDeadlineMs !== null) return undefined;
    if (granted.deadlineMs <= nowMs) return undefined;
    const keepsInherited = isRestarting && !isSteady && this.#inheritedMs > granted.deadlineMs;
    const deadlineMs = keepsInherited ? this.#inheritedMs : granted.deadlineMs;
    // Never move the deadline back, except to replace an inherited one.
    if (deadlineMs === this.#armedUntilMs || (deadlineMs < this.#armedUntilMs && !this.isInherited)) return undefined;
    assert(deadlineMs > nowMs, 'the watchdog is armed only for the future');
    this.#pendingDeadlineMs = deadlineMs;
    return deadlineMs;
  }

  /** Whether n3xd should fence its VMs itself now, in case the watchdog is dead or late. True at most once per interval. */
  shouldEnforce(nowMs: number): boolean {
    if (nowMs < this.#armedUntilMs || nowMs < this.#lastEnforcedMs + ENFORCE_MS) return false;
    this.#lastEnforcedMs = nowMs;
    return true;
  }

  /** The latest grant for which the state is new enough. */
  #latestUsableGrant(appliedIndex: number): Granted | null {
    if (this.#latestGrant === null || this.#latestGrant.index <= appliedIndex) return this.#latestGrant;
    let usable: Granted | null = null;
    for (const granted of this.#earlierGrants) if (granted.index <= appliedIndex) usable = granted;
    return usable;
  }

  /**
   * Updates and returns whether renewals are steady: they have been on time, with one renewal to spare, for a whole
   * lease duration.
   */
  #trackRenewals(nowMs: number): boolean {
    const leftMs = (this.#latestGrant?.deadlineMs ?? Number.NEGATIVE_INFINITY) - nowMs;
    if (leftMs < this.#renewMs) this.#steadySinceMs = null;
    else this.#steadySinceMs ??= nowMs;
    return this.#steadySinceMs !== null && nowMs - this.#steadySinceMs >= this.#durationMs;
  }

  /** Handles the answer of the watchdog. */
  armed(deadlineMs: number, problem: string | null): void {
    if (this.#pendingDeadlineMs === deadlineMs) this.#pendingDeadlineMs = null;
    // The first of several failures names the cause, and the others often only its effects.
    this.#problem = problem === null ? null : (this.#problem ?? problem);
    this.#failures = problem === null ? 0 : this.#failures + 1;
    if (problem !== null) {
      // Drop the grant instead of retrying immediately. The next one comes soon.
      if (this.#latestGrant?.deadlineMs === deadlineMs || deadlineMs === this.#inheritedMs) this.#dropGrants();
      this.#earlierGrants = [];
      return;
    }
    // Only an earlier run's restart lease is ever replaced with an earlier deadline.
    this.#armedUntilMs = this.isInherited ? deadlineMs : Math.max(this.#armedUntilMs, deadlineMs);
    if (deadlineMs !== this.#inheritedMs) this.#inheritedMs = Number.NEGATIVE_INFINITY;
  }
}
