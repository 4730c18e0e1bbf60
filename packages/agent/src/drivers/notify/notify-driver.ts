/** Implements `NotifyPort`: sends notifications. It loads the rest of this folder only for the first message. */
import { describeError } from '@n3x/core/base/errors';
import { type NotifyAction, type NotifyPort, SEND_LIMIT_MS } from '@n3x/core/ports/notify';

/** Sends messages, each on its own, so that no channel waits for another. */
export class NotifyDriver implements NotifyPort {
  readonly #onDone: (token: number, failure: string | undefined) => void;
  readonly #limitMs: number;
  readonly #running = new Set<AbortController>();
  #isClosed = false;

  constructor(onDone: (token: number, failure: string | undefined) => void, limitMs = SEND_LIMIT_MS) {
    this.#onDone = onDone;
    this.#limitMs = limitMs;
  }

  perform(token: number, action: NotifyAction): void {
    const abort = new AbortController();
    this.#running.add(abort);
    // Race against a timer, because a read from a dead disk ignores the abort signal.
    const timedOut = Promise.withResolvers<string>();
    const timer = setTimeout(
      () => timedOut.resolve(`no answer within ${this.#limitMs / 1000} s`),
      this.#limitMs,
    ).unref();
    const sent = this.#send(action, abort.signal).then(() => undefined, describeError);
    void Promise.race([sent, timedOut.promise]).then((failure) => {
      clearTimeout(timer);
      abort.abort();
      this.#running.delete(abort);
      if (!this.#isClosed) this.#onDone(token, failure);
    });
  }

  async #send(action: NotifyAction, signal: AbortSignal): Promise<void> {
    const { settings } = action;
    if (settings.type === 'mail') await (await import('./mail.ts')).sendMail(settings, action, signal);
    else await (await import('./post.ts')).post(settings, action, signal, this.#limitMs);
  }

  /** Ends all attempts without a result. */
  close(): void {
    this.#isClosed = true;
    for (const abort of this.#running) abort.abort();
  }
}
