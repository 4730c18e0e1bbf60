/**
 * Stops a daemon in an orderly way, as for an upgrade or a shutdown of its host. The daemon first requests a longer
 * lease, waits a limited time for it, and hands over leadership. This file also checks that the fencing watchdog does
 * not fire before that lease ends.
 */
import { shouldKeepWaiting } from '@n3x/core/lease/restart-lease';
import type { HostLoop } from '@n3x/core/loop/host-loop';
import type { LoopInput } from '@n3x/core/loop/input';
import type { NodeId } from '@n3x/core/raft/types';
import type { HostClock } from './clock.ts';
import { Violation } from './observer.ts';
import { rule } from './rule.ts';

export const RESTART_UNDISTURBED = rule('S3 restart-undisturbed', {
  summary: 'VMs keep running during an orderly restart of n3xd, until the lease for it ends',
  promise:
    'A daemon that stops in an orderly way gets a longer lease, and sets its fencing watchdog to the end of that lease before it exits. Fenced VMs keep running until then.',
  broken:
    'The fencing watchdog fired earlier. Look at when the daemon asked for the lease, at the last deadline that it set, and at whether something shortened it later.',
  shows: ['entries', 'applies'],
});

/** Maximum time in ms that a guest needs to shut down when its host does. It is longer than a lease. */
export const GUEST_SHUTDOWN_MS = 15_000;
/** Time in ms between two checks. */
const POLL_MS = 20;

/** The parts of a machine that this needs. */
export interface StoppableHost {
  readonly name: string;
  readonly id: NodeId;
  readonly clock: HostClock;
  readonly loop: HostLoop | undefined;
  readonly isUp: boolean;
  input(input: LoopInput): void;
  /** Stops all guests, each within the given ms, and then calls back. */
  readonly driver: { shutDown(limitMs: number, off: () => void): void };
  /** Ends the daemon or the whole machine, and keeps it from restarting. */
  keepDown(kind: 'process' | 'power'): void;
  /** Tells the observers that the shutdown begins. */
  goesDown(): void;
}

/** Stops the daemon of one machine in an orderly way, any number of times. */
export class OrderlyStop {
  readonly #host: StoppableHost;
  readonly #after: (delayMs: number, run: () => void) => unknown;
  readonly #onViolation: (violation: Violation) => void;
  /** Time on the machine's clock before which its fencing watchdog must not fire while no daemon runs. */
  #promisedMs: number | null = null;
  #stopsWithLease = 0;
  /** The daemon that is stopping. */
  #stopping: HostLoop | undefined;

  constructor(
    host: StoppableHost,
    after: (delayMs: number, run: () => void) => unknown,
    onViolation: (violation: Violation) => void,
  ) {
    this.#host = host;
    this.#after = after;
    this.#onViolation = onViolation;
  }

  /** Number of stops with the longer lease. */
  get stopsWithLease(): number {
    return this.#stopsWithLease;
  }

  /** Stops the daemon and then calls `stopped`. Does nothing more if the daemon ends earlier for another reason. */
  begin(stopped: () => void): void {
    const host = this.#host;
    const loop = this.#markStopping();
    if (loop === undefined) return;
    const askedMs = host.clock.nowMs;
    host.input({ type: 'restarting' });
    this.#awaitLeaseAndHandOver(loop, () => {
      const holdMs = loop.state.host(host.id)?.restarting?.holdMs;
      if (loop.restartLease === 'held' && holdMs !== undefined) {
        this.#promisedMs = askedMs + holdMs;
        this.#stopsWithLease++;
      }
      host.keepDown('process');
      stopped();
    });
  }

  /**
   * Shuts the whole machine down, with its guests, and then calls `onPoweredOff`. That happens even if the daemon ends
   * first.
   */
  shutDown(onPoweredOff: () => void): void {
    const host = this.#host;
    const loop = this.#markStopping();
    if (loop === undefined) return;
    host.goesDown();
    host.input({ type: 'restarting', cause: 'shutdown' });
    const end = (): void => {
      host.keepDown('power');
      onPoweredOff();
    };
    host.driver.shutDown(GUEST_SHUTDOWN_MS, () => {
      if (host.loop === loop) host.input({ type: 'guestsOff' });
      this.#awaitLeaseAndHandOver(loop, end, end);
    });
  }

  /**
   * Marks the running daemon as stopping and returns its loop. Returns undefined if no daemon runs, or if it is already
   * stopping.
   */
  #markStopping(): HostLoop | undefined {
    const { loop, isUp } = this.#host;
    if (loop === undefined || loop === this.#stopping || !isUp) return undefined;
    this.#stopping = loop;
    return loop;
  }

  /**
   * Waits for the leases, and hands over leadership. Calls `onDaemonEnded` in place of `onReady` if the daemon has
   * ended meanwhile.
   */
  #awaitLeaseAndHandOver(loop: HostLoop, onReady: () => void, onDaemonEnded: () => void = () => undefined): void {
    const host = this.#host;
    const beganMs = host.clock.nowMs;
    const poll = (): void => {
      if (host.loop !== loop) onDaemonEnded();
      else if (shouldKeepWaiting(loop.restartLease, host.clock.nowMs - beganMs)) this.#after(POLL_MS, poll);
      else {
        host.input({ type: 'handOver' });
        this.#after(POLL_MS, () => (host.loop === loop ? onReady() : onDaemonEnded()));
      }
    };
    poll();
  }

  /** Drops the promised lease. Call it when a daemon starts or the machine loses power. */
  forget(): void {
    this.#promisedMs = null;
  }

  /** Call this when the fencing watchdog fires. Reports a violation if it fires before the promised lease ends. */
  fenced(): void {
    const { name, clock, isUp } = this.#host;
    // Allow for the delay between request and arming, and for a clock rate that changes between two checks.
    if (isUp || this.#promisedMs === null || clock.nowMs >= this.#promisedMs - POLL_MS) return;
    const earlyMs = Math.round(this.#promisedMs - clock.nowMs);
    const message = `${name} fenced its VMs ${earlyMs} ms before the end of its lease for the restart`;
    this.#onViolation(new Violation(RESTART_UNDISTURBED, message));
  }
}
