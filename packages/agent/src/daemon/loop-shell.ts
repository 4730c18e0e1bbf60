/**
 * Runs a host's loop (`HostLoop`, the logic of a host without I/O or clock) in real time. Passes it ticks and the
 * results of finished work, flushes it once per turn of the event loop, and converts its answers into promises.
 */

import { channel } from 'node:diagnostics_channel';
import { ERROR_CODES, type ErrorCode, N3xError } from '@n3x/core/base/errors';
import type { ServedVolume, VolumeRequest } from '@n3x/core/host/volumes/serving';
import type { RestartLeaseState } from '@n3x/core/lease/restart-lease';
import { HostLoop, type LoopStatus } from '@n3x/core/loop/host-loop';
import { dependsOnClock, type LoopInput } from '@n3x/core/loop/input';
import type { LoopOptions } from '@n3x/core/loop/options';
import type { Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import type { ClientFailure, ClientPort, CommandOutcome, ReadOutcome } from '@n3x/core/ports/client';
import type { Ports } from '@n3x/core/ports/ports';
import type { StoredState } from '@n3x/core/ports/storage';
import type { ChangeListener, RequestOptions, Timeline } from '../api/calls/backend.ts';
import { bootMs } from '../base/boot-clock.ts';
import { clientGone } from '../base/waiting.ts';
import { LoopMeter, type MeteredLoop } from '../observe/metrics/loop-meter.ts';
import { ChangeHistory } from './change-history.ts';

/** Number of changes kept for watches that resume. */
const HISTORY_LIMIT = 16_384;
/** Part of a request's time limit that is reserved, so that the answer arrives before its client gives up. */
const ANSWER_MARGIN_MS = 250;

/**
 * The monotonic time at which `performance.now` began. With it, {@link monotonicMs} can use that function and avoid
 * BigInt.
 */
const ORIGIN_MS = Number(process.hrtime.bigint()) / 1e6 - performance.now();

/** Tells `bin/v8-flags.mjs` of each tick: its time, and its length in ms if it is under load. */
const TICK_CHANNEL = channel('n3xd.tick');

/** Monotonic time in ms. */
export function monotonicMs(): number {
  return Math.floor(ORIGIN_MS + performance.now());
}

type Mutable<T> = { -readonly [Field in keyof T]: T[Field] };
type CommandInput = Mutable<Extract<LoopInput, { type: 'command' }>>;

interface Waiter<T> {
  readonly signal: AbortSignal;
  readonly resolve: (value: T) => void;
  readonly reject: (error: N3xError) => void;
}

/** A running loop. */
export class LoopShell implements ClientPort {
  /** Sees each input before the loop does. */
  onInput: ((input: LoopInput) => void) | undefined;
  readonly #loop: HostLoop;
  readonly #tickMs: number;
  /** Whether the leader answers reads under a lease, which makes them depend on the clock. */
  readonly #usesLeaseReads: boolean;
  readonly #commands = new Map<number, Waiter<CommandResult & { ok: true }>>();
  readonly #reads = new Map<number, Waiter<number>>();
  /**
   * The signals that have an abort listener and have not fired. Many requests may share a signal, which gets only one
   * listener.
   */
  readonly #watchedSignals = new WeakSet<AbortSignal>();
  readonly #listeners = new Set<ChangeListener>();
  readonly #history: ChangeHistory;
  readonly #meter = new LoopMeter(() => performance.now());
  #nextId = 1;
  #flushScheduled = false;
  #tickTimer: NodeJS.Timeout | undefined;
  /** The monotonic time for which `#tickTimer` is set. Undefined before the start. */
  #tickAtMs: number | undefined;
  #wakeTimer: NodeJS.Timeout | null = null;
  #stopped = false;
  #lastQuorumAtMs = Number.NEGATIVE_INFINITY;

  /** `ports` has all ports except the client's, which is this object. */
  constructor(options: LoopOptions, ports: Omit<Ports, 'client'>, stored: StoredState) {
    this.#tickMs = options.tickMs;
    this.#usesLeaseReads = options.reads === 'lease';
    this.#history = new ChangeHistory(HISTORY_LIMIT, stored.applied.index);
    this.#loop = new HostLoop(options, { ...this.#meter.wrapPorts(ports), client: this }, stored);
  }

  get state(): ClusterState {
    return this.#loop.state;
  }

  /** Whether another host may read a volume of this one, according to this host's current state. */
  mayServe(readerId: number, request: VolumeRequest): ServedVolume {
    return this.#loop.mayServe(readerId, request);
  }

  /** Why another host may not read a snapshot of this one. Undefined when it may. */
  maySendSnapshot(readerId: number, id: string): string | undefined {
    return this.#loop.maySendSnapshot(readerId, id);
  }

  /** The sources of the metrics. */
  get metered(): { readonly loop: MeteredLoop; readonly meter: LoopMeter } {
    return { loop: this.#loop, meter: this.#meter };
  }

  get status(): LoopStatus {
    return this.#loop.status;
  }

  /** Whether no driver is performing an action for the loop. */
  get isIdle(): boolean {
    return this.#loop.isIdle;
  }

  /** Progress of the longer lease that the input `restarting` requests. */
  get restartLease(): RestartLeaseState {
    return this.#loop.restartLease;
  }

  /** Whether this host runs its VMs without a quorum, after the input `runAlone`. */
  get runsAlone(): boolean {
    return this.#loop.runsAlone;
  }

  /** Time in ms since this host last knew a leader with a quorum. Infinite if it has known none since its start. */
  get withoutQuorumMs(): number {
    return this.#loop.status.hasQuorum ? 0 : monotonicMs() - this.#lastQuorumAtMs;
  }

  /** Starts the clock. */
  start(): void {
    this.#tickAtMs = 0;
    this.#tick();
  }

  /** Stops the clock and fails all pending requests. Nothing leaves the loop afterwards. */
  stop(): void {
    this.#stopped = true;
    clearTimeout(this.#tickTimer);
    if (this.#wakeTimer !== null) clearTimeout(this.#wakeTimer);
    const error = new N3xError(
      ERROR_CODES.unreachable,
      'this n3xd is stopping: ask another host, or try again in a moment',
    );
    for (const waiter of [...this.#commands.values(), ...this.#reads.values()]) waiter.reject(error);
    this.#commands.clear();
    this.#reads.clear();
    for (const listener of this.#listeners) listener.reset(this.#loop.status.appliedIndex);
    this.#listeners.clear();
  }

  /** Passes an input to the loop. It takes effect before the event loop waits for I/O again. */
  handle(input: LoopInput): void {
    if (this.#stopped) return;
    if (this.#loop.isAtRest && input.type !== 'tick' && this.#loop.needsTick(monotonicMs())) this.#tick();
    this.onInput?.(input);
    if (dependsOnClock(input, this.#usesLeaseReads)) this.#loop.clock(bootMs());
    this.#meter.input(input, this.#loop);
    this.#loop.handle(input);
    this.#flushSoon();
  }

  #flushSoon(): void {
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    setImmediate(() => {
      this.#flushScheduled = false;
      if (this.#stopped) return;
      // Read the clock after all inputs have arrived. A read under the lease needs a clock reading from after its
      // arrival.
      if (this.#usesLeaseReads) this.#loop.clock(bootMs());
      const { index } = this.#loop.state;
      const beganMs = performance.now();
      this.#loop.flush();
      this.#meter.turns.add(performance.now() - beganMs);
      this.#armWake();
      this.#armTick();
      // A flush decides and acts before it applies entries. Consequences of the new state must not wait for the next
      // input.
      if (this.#loop.state.index !== index && !this.#loop.isUnderLoad) this.#flushSoon();
    });
  }

  /**
   * Submits a command, which takes effect only once. Rejects with the reason for its refusal, or for the missing
   * answer.
   */
  command(command: Command, options: RequestOptions): Promise<CommandResult & { ok: true }> {
    const id = this.#nextId++;
    return new Promise((resolve, reject) => {
      this.#commands.set(id, { signal: options.signal, resolve, reject });
      this.#cancelOn(options.signal, id, reject);
      const { requestId, principal, permit } = options;
      const input: CommandInput = { type: 'command', id, requestId, command, deadlineMs: deadline(options.timeoutMs) };
      if (principal !== undefined) input.principal = principal;
      if (permit !== undefined) input.permit = permit;
      this.handle(input);
    });
  }

  /** Waits until the state has everything that was committed at the time of the call. */
  readBarrier(options: Omit<RequestOptions, 'requestId'>): Promise<number> {
    const id = this.#nextId++;
    return new Promise((resolve, reject) => {
      this.#reads.set(id, { signal: options.signal, resolve, reject });
      this.#cancelOn(options.signal, id, reject);
      this.handle({ type: 'read', id, deadlineMs: deadline(options.timeoutMs) });
    });
  }

  /** The times of the kept changes. */
  timeline(): Timeline {
    return this.#history;
  }

  /** Changes after `from`, or null when they are no longer kept. */
  changesSince(from: number): readonly ObjectChange[] | null {
    return this.#history.since(from);
  }

  /** Calls `listener` for every later change. Returns a function that unsubscribes it. */
  subscribe(listener: ChangeListener): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  commandDone(id: number, outcome: CommandOutcome): void {
    const waiter = this.#commands.get(id);
    this.#commands.delete(id);
    if (waiter === undefined) return;
    if (outcome.type === 'failure') waiter.reject(failureError(outcome.failure, this.status));
    else if (outcome.result.ok) waiter.resolve(outcome.result);
    else {
      const { code, message, details } = outcome.result.error;
      waiter.reject(new N3xError(code, message, details === undefined ? {} : { details: { ...details } }));
    }
  }

  readDone(id: number, outcome: ReadOutcome): void {
    const waiter = this.#reads.get(id);
    this.#reads.delete(id);
    if (waiter === undefined) return;
    if (outcome.type === 'ready') waiter.resolve(outcome.index);
    else waiter.reject(failureError(outcome.failure, this.status));
  }

  changed(changes: readonly ObjectChange[]): void {
    this.#history.add(changes);
    this.#meter.changed(changes, this.#loop);
    for (const listener of this.#listeners) listener.changed(changes);
  }

  reset(index: number): void {
    this.#history.reset(index);
    for (const listener of this.#listeners) listener.reset(index);
  }

  readonly #tick = (): void => {
    const nowMs = monotonicMs();
    this.handle({ type: 'tick', nowMs, wallMs: Date.now() });
    if (this.#loop.status.hasQuorum) this.#lastQuorumAtMs = nowMs;
    TICK_CHANNEL.publish({ nowMs, loadMs: this.#loop.isUnderLoad ? this.#tickMs : 0 });
  };

  /** Sets the timer for the time at which the loop wants its next tick. */
  #armTick(): void {
    const atMs = this.#loop.nextTickMs;
    if (this.#tickAtMs === undefined || atMs === this.#tickAtMs) return;
    this.#tickAtMs = atMs;
    clearTimeout(this.#tickTimer);
    this.#tickTimer = setTimeout(this.#tick, Math.max(1, atMs - monotonicMs()));
  }

  /**
   * Sets the timer that wakes the loop. There is only one timer at a time, since a busy loop needs no separate wake-up
   * for each deadline.
   */
  #armWake(): void {
    const wakeMs = this.#loop.wakeMs;
    if (wakeMs === null || this.#wakeTimer !== null) return;
    this.#wakeTimer = setTimeout(() => {
      this.#wakeTimer = null;
      this.handle({ type: 'wake' });
    }, wakeMs);
  }

  /** Cancels a request when its signal aborts. Rejects it at once if the shell has stopped. */
  #cancelOn(signal: AbortSignal, id: number, reject: (error: N3xError) => void): void {
    if (this.#stopped) {
      this.#commands.delete(id);
      this.#reads.delete(id);
      reject(
        new N3xError(ERROR_CODES.unreachable, 'this n3xd is stopping: ask another host, or try again in a moment'),
      );
      return;
    }
    if (this.#watchedSignals.has(signal)) return;
    if (signal.aborted) this.#cancel(signal);
    else {
      this.#watchedSignals.add(signal);
      signal.addEventListener('abort', () => this.#cancel(signal), { once: true });
    }
  }

  #cancel(aborted: AbortSignal): void {
    this.#watchedSignals.delete(aborted);
    for (const waiters of [this.#commands, this.#reads]) {
      for (const [id, { signal, reject }] of waiters) {
        if (signal !== aborted) continue;
        waiters.delete(id);
        this.handle({ type: 'cancel', id });
        reject(clientGone({ details: { outcome: 'unknown' } }));
      }
    }
  }
}

/** The monotonic time at which the loop gives up on a request. The margin takes at most half of the time limit. */
function deadline(timeoutMs: number): number {
  return monotonicMs() + Math.max(timeoutMs / 2, timeoutMs - ANSWER_MARGIN_MS);
}

/** The error for a request without an answer. */
function failureError(failure: ClientFailure, { isOverloaded }: LoopStatus): N3xError {
  const consequence =
    failure.outcome === 'none'
      ? 'the request had no effect'
      : 'the request may still take effect: check whether it did, or send it again with the same request id';
  const [code, what]: [ErrorCode, string] = (() => {
    switch (failure.code) {
      case 'noQuorum':
        return [ERROR_CODES.noQuorum, 'no quorum: this host cannot reach a leader that has a majority of the servers'];
      case 'timeout':
        return [ERROR_CODES.timeout, 'timed out before the cluster answered'];
      case 'overloaded':
        return [ERROR_CODES.overloaded, 'too many requests are waiting on this host: try again later'];
      case 'stopped':
        return [ERROR_CODES.unreachable, 'this n3xd is stopping'];
    }
  })();
  const cause = isOverloaded === true ? ', and n3xd gets too little processor time on this host' : '';
  return new N3xError(code, `${what}${cause}; ${consequence}`, { details: { outcome: failure.outcome } });
}
