/**
 * Connects to several addresses with short delays in between, and yields the connections in the order in which they
 * open.
 */
import type { Connection } from '@libp2p/interface';
import { errorText } from './error-text.ts';
import type { PeerNode } from './node.ts';

/** Time in ms that an address has before the next one is tried too. */
const HEAD_START_MS = 500;

/** The result for one address. */
export type DialResult = { readonly address: string } & (
  | { readonly connection: Connection }
  | { readonly connection: null; readonly problem: string }
);

/** Tries every address once, each for `connectMs`. When the caller stops, all pending attempts and connections end. */
export async function* dialAll(
  node: PeerNode,
  addresses: readonly string[],
  connectMs: number,
): AsyncGenerator<DialResult, void, undefined> {
  const stopped = new AbortController();
  const open = new Set<Connection>();
  const pending = new Map<string, Promise<DialResult>>();
  const dial = async (address: string): Promise<DialResult> => {
    // Use a timer that is cleared afterwards. The open connection keeps listening to this signal, so a later timeout
    // would abort it.
    const timeout = new AbortController();
    const timer = setTimeout(() => timeout.abort(), connectMs);
    const signal = AbortSignal.any([stopped.signal, timeout.signal]);
    try {
      const connection = await node.connectToAnyone(address, signal);
      if (stopped.signal.aborted) connection.abort(new Error('no longer needed'));
      open.add(connection);
      return { address, connection };
    } catch (error) {
      const problem = signal.aborted ? `no answer within ${connectMs} ms` : errorText(error);
      return { address, connection: null, problem };
    } finally {
      clearTimeout(timer);
    }
  };
  const waiting = [...new Set(addresses)];
  try {
    while (waiting.length > 0 || pending.size > 0) {
      const address = waiting.shift();
      if (address !== undefined) pending.set(address, dial(address));
      const first = await firstOf([...pending.values()], waiting.length > 0 ? HEAD_START_MS : null);
      if (first === null) continue;
      pending.delete(first.address);
      yield first;
    }
  } finally {
    stopped.abort();
    for (const connection of open) connection.abort(new Error('no longer needed'));
  }
}

/** The first one to settle, or null when none does within `ms`. */
async function firstOf(pending: readonly Promise<DialResult>[], ms: number | null): Promise<DialResult | null> {
  if (ms === null) return await Promise.race(pending);
  let timer: NodeJS.Timeout | undefined;
  const pause = new Promise<null>((resolve) => {
    timer = setTimeout(() => resolve(null), ms);
  });
  try {
    return await Promise.race([...pending, pause]);
  } finally {
    clearTimeout(timer);
  }
}
