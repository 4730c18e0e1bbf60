/** Finds terms and votes that are new to a disk. Every new commit position writes the same ones again. */
import type { TraceEvent } from './event.ts';

/** Tracks the writes of all hosts. */
export class WrittenPromises {
  readonly #last = new Map<string, { readonly term: number; readonly vote: number }>();

  /** Term and vote of a write if they are new. Zero if not. */
  news({ host, term, vote }: Extract<TraceEvent, { type: 'write' }>): { readonly term: number; readonly vote: number } {
    if (term === 0) return { term: 0, vote: 0 };
    const last = this.#last.get(host);
    this.#last.set(host, { term, vote });
    return last?.term === term && last.vote === vote ? { term: 0, vote: 0 } : { term, vote };
  }
}
