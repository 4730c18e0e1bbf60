/**
 * Decides when Nix must fetch a flake again. By itself it keeps a copy for an hour, and for longer while the server is
 * away, so a new VM would silently get an old commit.
 */
import { isPinned } from '@n3x/core/model/vm/flake-refs';
import type { DriverVm } from '@n3x/core/ports/driver';
import { DriverFailure } from '../base/failure.ts';

/** Maximum number of references whose last refresh is remembered. */
const REMEMBERED_MAX = 1024;

/** Nix could not fetch a flake, and has only an earlier copy. */
export class NotRefreshed extends DriverFailure {}

/** Whether a reference that the spec of a VM names must be fetched again for this build. */
export function needsRefresh({ rebuilds, fetches }: Pick<DriverVm, 'rebuilds' | 'fetches'>, ref: string): boolean {
  return rebuilds > 0 || (fetches !== undefined && !isPinned(ref));
}

/** Lets a first build wait for a server that is away, because its VM has no earlier build to return to. */
export async function waitingIfFirst<T>({ fetches }: Pick<DriverVm, 'fetches'>, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (fetches !== 'first' || !(error instanceof NotRefreshed)) throw error;
    throw new DriverFailure(error.reason, error.message, true);
  }
}

/** Lets the builds that wait together share one refresh. GitHub answers 60 requests an hour without a token. */
export class Refreshes {
  #clock = 0;
  /** When the last good refresh of each reference began. */
  readonly #beganAt = new Map<string, number>();

  /** Call this before the work waits for its turn. The result runs it, with a refresh unless one has begun since. */
  ask<T>(ref: string, isWanted: boolean, work: (refresh: boolean) => Promise<T>): () => Promise<T> {
    const askedAt = ++this.#clock;
    return async () => {
      if (!isWanted || (this.#beganAt.get(ref) ?? 0) > askedAt) return await work(false);
      const beganAt = ++this.#clock;
      const result = await work(true);
      if (this.#beganAt.size >= REMEMBERED_MAX) this.#beganAt.clear();
      this.#beganAt.set(ref, beganAt);
      return result;
    };
  }
}
