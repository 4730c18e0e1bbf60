/**
 * Implements the follow port: runs the actions of follows in the background. Their code loads only when a cluster
 * follows a branch.
 */
import { N3xError } from '@n3x/core/base/errors';
import type { FollowAction, FollowOutcome, FollowPort } from '@n3x/core/ports/follow';
import { failedOutcome } from '../base/failure.ts';
import type { FollowContext } from './context.ts';

/** Extra time in ms that an action gets beyond the follow's own limit, for a request or for the dry runs of a plan. */
const EXTRA_TIME_MS = 1_800_000;

function outcomeOfError(error: unknown): FollowOutcome {
  if (error instanceof N3xError) return { type: 'refused', error: error.toBody() };
  const failed = failedOutcome(error);
  return failed.ok
    ? { type: 'failed', message: '', retriable: true }
    : { type: 'failed', message: failed.message, retriable: failed.retriable };
}

/** Runs each action until it ends or is cancelled. */
export class FollowDriver implements FollowPort {
  readonly #context: FollowContext;
  readonly #onDone: (token: number, outcome: FollowOutcome) => void;
  readonly #running = new Map<number, AbortController>();
  /** The last fetch of each follow. A cancelled one may still be using the follow's repository. */
  readonly #fetches = new Map<string, Promise<void>>();
  readonly #work = new Set<Promise<void>>();

  constructor(context: FollowContext, onDone: (token: number, outcome: FollowOutcome) => void) {
    this.#context = context;
    this.#onDone = onDone;
  }

  perform(token: number, action: FollowAction): void {
    const { name } = action.follow;
    const controller = new AbortController();
    this.#running.set(token, controller);
    const previousFetch = action.type === 'fetch' ? this.#fetches.get(name) : undefined;
    const work = this.#run(token, action, controller.signal, previousFetch).finally(() => {
      this.#work.delete(work);
      if (this.#fetches.get(name) === work) this.#fetches.delete(name);
    });
    this.#work.add(work);
    if (action.type === 'fetch') this.#fetches.set(name, work);
  }

  cancel(token: number): void {
    this.#running.get(token)?.abort();
    this.#running.delete(token);
  }

  /** Ends all actions, and waits for their programs. */
  async stop(): Promise<void> {
    for (const token of [...this.#running.keys()]) this.cancel(token);
    await Promise.all(this.#work);
  }

  async #run(
    token: number,
    action: FollowAction,
    cancelled: AbortSignal,
    previousFetch: Promise<void> | undefined,
  ): Promise<void> {
    let outcome: FollowOutcome;
    try {
      await previousFetch;
      const { performAction } = await import('./actions.ts');
      const timeout = AbortSignal.timeout(action.follow.settings.stepSeconds * 1000 + EXTRA_TIME_MS);
      outcome = await performAction(this.#context, action, AbortSignal.any([cancelled, timeout]));
    } catch (error) {
      outcome = outcomeOfError(error);
    }
    if (this.#running.delete(token)) this.#onDone(token, outcome);
  }
}
