/** The true beginning of an absence that the log could record only after an outage. */
import type { Host } from './host.ts';

/** A new leader gives up a silent host within this many ms. */
const GIVEN_UP_MS = 10_000;

type Contact = Pick<Host, 'reachable' | 'reachableSinceMs' | 'trouble' | 'missed'>;

/**
 * What a witness has said of a host that was lost without a quorum. Use it only for what users are told: a host that is
 * cut off may run alone, and no witness sees that.
 */
export function missedInOutage({ reachable, reachableSinceMs, trouble, missed }: Contact): Host['missed'] {
  if (missed === undefined || reachable || trouble !== undefined) return undefined;
  // Otherwise the host was back in between.
  return Math.abs(reachableSinceMs - missed.outageEndMs) <= GIVEN_UP_MS ? missed : undefined;
}

/** Since when a host has been reachable or unreachable, as users are told. */
export function contactSinceMs(host: Contact): number {
  return missedInOutage(host)?.sinceMs ?? host.reachableSinceMs;
}
