/**
 * Shares one watch (the request on which n3xd streams all changes) among all tabs. A browser opens only six connections
 * to an origin, so a watch per tab would block the seventh tab.
 */
import type { WatchLine } from '@n3x/core/api/schemas';
import { type ErrorBody, N3xError } from '@n3x/core/base/errors';
import { chunksOf, problemOf, request } from '../api/request.ts';

/** A visible tab sends a heartbeat at this interval in ms, because a crashed tab cannot sign off. */
export const HEARTBEAT_MS = 5000;
/** n3xd sends a line every 10 s. A watch counts as broken after this time in ms without one. */
const SILENCE_MS = 25_000;
/** Changes within this time in ms reach the tabs together. */
const BATCH_MS = 100;
const RETRY_MIN_MS = 250;
const RETRY_MAX_MS = 5000;
/** Pause in ms after the user was refused, because each refusal is a line in the audit log. */
const REFUSED_RETRY_MS = 60_000;
const REFUSALS: readonly ErrorBody['code'][] = ['N3X_UNAUTHENTICATED', 'N3X_FORBIDDEN'];

/** The heartbeat message of a tab. */
export interface Presence {
  readonly token: string;
  readonly visible: boolean;
}

/** A change of one object. */
export type Change = Extract<WatchLine, { kind: string }>;

/** A message to the tabs. After `open`, a tab gets every change, and must read the earlier state again. */
export type WatchMessage =
  | { readonly type: 'open' }
  | { readonly type: 'changes'; readonly changes: readonly Change[] }
  | { readonly type: 'down'; readonly problem: ErrorBody };

/** Watches while at least one tab is visible. */
export class SharedWatch {
  /** The visible tabs, each with the timer that drops it if its heartbeats stop. */
  readonly #tabs = new Map<MessagePort, ReturnType<typeof setTimeout>>();
  #token = '';
  #running: AbortController | undefined;
  /** The last `open` or `down` message. A tab gets it when it becomes visible. */
  #lastStatus: WatchMessage | undefined;
  #batch: Change[] = [];

  /** Serves a tab. */
  connect(tab: MessagePort): void {
    tab.onmessage = ({ data }: MessageEvent<Presence>) =>
      data.visible ? this.#keepTab(tab, data.token) : this.#dropTab(tab);
  }

  #keepTab(tab: MessagePort, token: string): void {
    if (!this.#tabs.has(tab)) {
      this.#token = token;
      // A new tab may bring a new session, so it does not wait for the next attempt.
      if (this.#isRefused()) this.#stop();
      if (this.#lastStatus !== undefined) tab.postMessage(this.#lastStatus);
    }
    clearTimeout(this.#tabs.get(tab));
    this.#tabs.set(
      tab,
      setTimeout(() => this.#dropTab(tab), 4 * HEARTBEAT_MS),
    );
    if (this.#running !== undefined) return;
    this.#running = new AbortController();
    void this.#run(this.#running.signal);
  }

  /** Forgets a tab, and stops the watch if no visible tab is left. */
  #dropTab(tab: MessagePort): void {
    clearTimeout(this.#tabs.get(tab));
    this.#tabs.delete(tab);
    if (this.#tabs.size === 0) this.#stop();
  }

  #isRefused(): boolean {
    return this.#lastStatus?.type === 'down' && REFUSALS.includes(this.#lastStatus.problem.code);
  }

  #stop(): void {
    this.#running?.abort();
    this.#running = undefined;
    this.#lastStatus = undefined;
  }

  #broadcast(message: WatchMessage): void {
    if (message.type !== 'changes') this.#lastStatus = message;
    for (const tab of this.#tabs.keys()) tab.postMessage(message);
  }

  /** Opens the watch again each time it ends. The pause doubles while the attempts to open it fail. */
  async #run(stopped: AbortSignal): Promise<void> {
    let pauseMs = RETRY_MIN_MS;
    while (!stopped.aborted) {
      const problem = await this.#watch(stopped).catch(problemOf);
      if (stopped.aborted) return;
      pauseMs = this.#lastStatus?.type === 'open' ? RETRY_MIN_MS : Math.min(2 * pauseMs, RETRY_MAX_MS);
      const wasRefused = this.#isRefused();
      this.#broadcast({ type: 'down', problem });
      if (wasRefused && this.#isRefused()) pauseMs = REFUSED_RETRY_MS;
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }

  /** Reads one watch. Returns the reason for its end. */
  async #watch(stopped: AbortSignal): Promise<ErrorBody> {
    const silent = new AbortController();
    const startSilenceTimer = () =>
      setTimeout(() => silent.abort(new N3xError('N3X_TIMEOUT', 'n3xd does not answer')), SILENCE_MS);
    let timer = startSilenceTimer();
    try {
      const signal = AbortSignal.any([stopped, silent.signal]);
      const response = await request(this.#token, '/v1/watch?view=brief', { signal });
      this.#broadcast({ type: 'open' });
      const decoder = new TextDecoder();
      let partialLine = '';
      for await (const chunk of chunksOf(response)) {
        clearTimeout(timer);
        timer = startSilenceTimer();
        const texts = (partialLine + decoder.decode(chunk, { stream: true })).split('\n');
        partialLine = texts.pop() ?? '';
        for (const text of texts) {
          const line: WatchLine = JSON.parse(text);
          if (line.type === 'error') return { code: line.error.code, message: line.error.message };
          if (line.type !== 'bookmark') this.#collect(line);
        }
      }
      return { code: 'N3X_UNREACHABLE', message: 'n3xd has closed the connection' };
    } finally {
      clearTimeout(timer);
      silent.abort();
    }
  }

  /** Adds a change to the batch. The first change of a batch starts the timer that sends it. */
  #collect(change: Change): void {
    if (this.#batch.push(change) > 1) return;
    setTimeout(() => this.#broadcast({ type: 'changes', changes: this.#batch.splice(0) }), BATCH_MS);
  }
}
