/**
 * `lock run`: runs a command while it holds and renews a lock, and stops the command if the lock is lost. A claim is
 * this process's hold on the lock. It expires unless it is renewed within its time to live (TTL).
 */

import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { describeError, ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { type Context, REQUEST_TIMEOUT_MS } from '../../invocation/context.ts';
import { EXIT_CODES, ExitWith } from '../../output/exit-codes.ts';
import { isDenial } from '../../sdk/client/answers.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { signalExitCode } from '../../verbs/until-stopped.ts';
import { LockChild, StartFailure } from './child.ts';
import { type ClaimFlags, type ClaimRequest, claim, defaultHolder, type HeldClaim, parseClaimFlags } from './claim.ts';

/** Timeout, in ms, for releasing a lock that could not be renewed. */
const LAST_RELEASE_MS = 1_000;
/** Bounds, in ms, of the pause between two checks of the clock. */
const TICK_MS = [20, 1_000] as const;

/**
 * Returns the time since boot in ms. Unlike the process's monotonic clock, it keeps counting while the host is
 * suspended. A command must not outlive its lock because a laptop's lid was closed.
 */
function bootTimeMs(): number {
  // Linux tells it as seconds with two decimals (proc(5)).
  return Number(readFileSync('/proc/uptime', 'utf8').split(' ', 1)[0]) * 1000;
}

/**
 * Returns the clock that measures the claim's lifetime: the time since boot if available, or else the process's
 * monotonic clock.
 */
function claimClock(): () => number {
  try {
    if (Number.isFinite(bootTimeMs())) return bootTimeMs;
  } catch (error) {
    // Not on Linux, or no /proc: fall back to the process's clock.
    if (!(error instanceof Error && 'code' in error)) throw error;
  }
  return () => performance.now();
}

/** `lock run NAME -- COMMAND...`. */
export async function run(context: Context, [name = '', ...argv]: readonly string[], flags: ClaimFlags): Promise<void> {
  context.refuseStale();
  if (argv.length === 0)
    throw new UsageError('the command to run is missing: n3xctl lock run LOCK -- COMMAND [ARGUMENT...]');
  const holder = flags.holder ?? `${defaultHolder()}:${process.pid}:${randomBytes(4).toString('hex')}`;
  const request = parseClaimFlags(name, holder, { ...flags, reason: flags.reason ?? (argv[0] ?? '').slice(0, 256) });
  const clock = claimClock();
  const abortWait = new AbortController();
  const { interrupted } = context.terminal;
  const signals = new Signals(abortWait);
  const restoreSignals = context.terminal.takeSignals?.((signal) => signals.take(signal)) ?? (() => undefined);
  try {
    const held = await claim(context, request, clock, AbortSignal.any([abortWait.signal, interrupted])).catch(
      (error) => {
        if (signals.first !== undefined) throw new ExitWith(signalExitCode(signals.first));
        throw error;
      },
    );
    throw new ExitWith(await new LockRun(context, request, clock, held, signals).run(argv));
  } finally {
    restoreSignals();
  }
}

/**
 * Routes the signals that n3xctl receives. Before the command starts, they abort the wait for the lock. Afterwards,
 * they are forwarded to the command.
 */
class Signals {
  readonly #abortWait: AbortController;
  #child: LockChild | undefined;
  /** The first signal that arrived before the command started. */
  first: NodeJS.Signals | undefined;

  constructor(abortWait: AbortController) {
    this.#abortWait = abortWait;
  }

  take(signal: NodeJS.Signals): void {
    if (this.#child !== undefined) {
      this.#child.signal(signal);
      return;
    }
    this.first ??= signal;
    this.#abortWait.abort();
  }

  passTo(child: LockChild): void {
    this.#child = child;
  }
}

/** Runs one command, and renews its lock meanwhile. */
class LockRun {
  readonly #context: Context;
  readonly #request: ClaimRequest;
  readonly #clock: () => number;
  readonly #token: number;
  readonly #signals: Signals;
  /** The time on the clock at which the claim expires unless it is renewed. The command must have ended by then. */
  #expiresAtMs: number;
  #renewAtMs: number;
  #renewing = false;
  /** Why the lock counts as lost, so that the command must stop. Undefined while the lock is held. */
  #lostReason: string | undefined;
  /** Whether the command got SIGTERM. */
  #sentTerm = false;
  /** Whether the cluster has confirmed that the claim has ended, so that there is nothing to release. */
  #hasClaimEnded = false;

  constructor(context: Context, request: ClaimRequest, clock: () => number, held: HeldClaim, signals: Signals) {
    this.#context = context;
    this.#request = request;
    this.#clock = clock;
    this.#token = held.token;
    this.#signals = signals;
    // `holdMs` is how long the claim is certain to last, counted from when the request was sent.
    this.#expiresAtMs = held.sentAtMs + held.answer.claim.holdMs;
    this.#renewAtMs = held.sentAtMs + request.ttlMs / 3;
  }

  /** Runs the command until it exits. Returns its exit code, or the exit code for a lost lock. */
  async run(argv: readonly string[]): Promise<number> {
    const { env, cwd } = this.#context.terminal;
    const { name, holder, ttlMs } = this.#request;
    const lockEnv = { N3X_LOCK_NAME: name, N3X_LOCK_TOKEN: String(this.#token), N3X_LOCK_HOLDER: holder };
    let child: LockChild;
    try {
      child = await LockChild.start(argv, { ...env, ...lockEnv }, cwd);
    } catch (error) {
      await this.#release(REQUEST_TIMEOUT_MS);
      if (!(error instanceof StartFailure)) throw error;
      this.#context.note(`n3xctl: ${error.message}`);
      return error.exitCode;
    }
    this.#signals.passTo(child);
    // Pass on a signal that arrived while the command was starting.
    if (this.#signals.first !== undefined) child.signal(this.#signals.first);
    const everyMs = Math.min(TICK_MS[1], Math.max(TICK_MS[0], ttlMs / 50));
    const timer = setInterval(() => this.#tick(child), everyMs);
    const code = await child.ended;
    clearInterval(timer);
    // If the command was stopped because the lock was lost, the other processes of its group must end too.
    if (this.#sentTerm) child.signal('SIGKILL');
    if (!this.#hasClaimEnded) await this.#release(this.#sentTerm ? LAST_RELEASE_MS : REQUEST_TIMEOUT_MS);
    if (this.#lostReason === undefined) return code;
    this.#context.note(`n3xctl: ${this.#lostReason}`);
    // The command may have finished without the lock, so never report success.
    return this.#sentTerm || code === 0 ? EXIT_CODES.lockLost : code;
  }

  /** Renews the claim when that is due. If the claim runs out, sends SIGTERM and then SIGKILL. */
  #tick(child: LockChild): void {
    const { ttlMs } = this.#request;
    const left = this.#expiresAtMs - this.#clock();
    // SIGTERM is sent when a sixth of the TTL is left, and SIGKILL when a fiftieth is left.
    if (this.#lostReason === undefined && left <= ttlMs / 6) {
      const problem = `cannot renew lock ${this.#request.name} in time`;
      this.#lostReason = `${problem}: stopped the command before someone else can get the lock`;
    }
    if (this.#lostReason === undefined) {
      if (!this.#renewing && this.#clock() >= this.#renewAtMs) void this.#renew();
      return;
    }
    if (left <= ttlMs / 50) child.signal('SIGKILL');
    if (this.#sentTerm) return;
    this.#sentTerm = true;
    child.signal('SIGTERM');
    // A stopped process gets the signal only when it continues.
    child.signal('SIGCONT');
  }

  /** Renews the claim once. After a temporary failure, the next tick tries again. */
  async #renew(): Promise<void> {
    const { name, holder, ttlMs } = this.#request;
    const sentAtMs = this.#clock();
    this.#renewing = true;
    try {
      const deadline = new Deadline(Math.max(1, this.#expiresAtMs - sentAtMs));
      const options = { deadline, params: { name }, body: { holder, token: this.#token } };
      const { claim } = await this.#context.call('renewLock', options);
      this.#expiresAtMs = sentAtMs + claim.holdMs;
      this.#renewAtMs = sentAtMs + ttlMs / 3;
    } catch (error) {
      if (error instanceof N3xError && error.code === ERROR_CODES.lockLost) this.#markClaimEnded(error);
      else if (isDenial(error)) this.#lostReason ??= `cannot renew lock ${name}: ${error.message}`;
      else if (!(error instanceof N3xError) && !(error instanceof ConnectionError)) throw error;
    } finally {
      this.#renewing = false;
    }
  }

  /**
   * Records the cluster's answer that the claim has ended, and shortens the command's remaining time. Somebody else may
   * already have the lock.
   */
  #markClaimEnded(error: N3xError): void {
    this.#hasClaimEnded = true;
    this.#lostReason ??= error.message;
    this.#expiresAtMs = Math.min(this.#expiresAtMs, this.#clock() + this.#request.ttlMs / 6);
  }

  async #release(withinMs: number): Promise<void> {
    const { name, holder, ttlMs } = this.#request;
    try {
      const options = { deadline: new Deadline(withinMs), params: { name }, body: { holder, token: this.#token } };
      await this.#context.call('releaseLock', options);
    } catch (error) {
      if (error instanceof N3xError && error.code === ERROR_CODES.lockLost) this.#markClaimEnded(error);
      else if (error instanceof N3xError || error instanceof ConnectionError) {
        const when = `it expires ${ttlMs / 1000} s after its last renewal`;
        this.#context.note(`n3xctl: cannot release lock ${name}: ${describeError(error)}; ${when}`);
      } else throw error;
    }
  }
}
