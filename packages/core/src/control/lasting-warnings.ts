/**
 * Debounces warnings for a channel: decides when a warning has lasted long enough to be announced, and when it has been
 * absent long enough to count as ended.
 */
import { backoffDelay } from '../base/backoff.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { UNDELAYED_CODES } from '../machine/warning/losses.ts';
import { foldWarnings, warningKey } from '../machine/warning/warnings.ts';
import { type Channel, NOTICES_MAX } from '../model/channel/channel.ts';
import type { Warning } from '../model/warning/warning.ts';

/**
 * Each recurrence of a warning doubles the time for which it must be absent, up to this multiple of the channel's
 * `afterSeconds`.
 */
const QUIET_FACTOR_MAX = 16;

/** What the leader has observed of one warning key. Times are monotonic. */
interface Observation {
  sinceMs: number;
  /** When the warning disappeared; undefined while it is present. */
  goneMs: number | undefined;
  /** Whether the channel has announced the warning's beginning, and not yet its end. */
  isOpen: boolean;
  /** How often the channel has announced its beginning lately. */
  openings: number;
}

/** The leader's memory for one channel. A new leader restarts all timers, which only delays a notice. */
export class LastingWarnings {
  readonly #seen = new Map<string, Observation>();

  /** Takes the warnings that a scan has found, and returns those that have begun or ended for this channel. */
  look(state: ClusterState, channel: Channel, found: readonly Warning[], nowMs: number) {
    const afterMs = channel.settings.afterSeconds * 1000;
    const quietMs = ({ openings }: Observation): number =>
      backoffDelay(openings, [afterMs, QUIET_FACTOR_MAX * afterMs]);
    const hasEnded = (seen: Observation): boolean => seen.goneMs !== undefined && nowMs - seen.goneMs >= quietMs(seen);
    const open = new Set(channel.open.map(({ key }) => key));
    // Skip the warning about this channel itself, which it could deliver only after it has recovered.
    const present = found.filter(({ key }) => key !== warningKey(channel, 'state'));
    const lasting = present.filter(({ key, code }) => {
      const seen = this.#entryFor(key, nowMs);
      // Restart the count only after a real end. A shorter gap does not count, so that a VM which fails again and again
      // is reported too.
      if (hasEnded(seen)) seen.sinceMs = nowMs;
      return !open.has(key) && (UNDELAYED_CODES.has(code) || nowMs - seen.sinceMs >= afterMs);
    });
    // Replace the excess warnings of each code with one summary warning.
    const due = foldWarnings(state, lasting, channel.open);
    const presentKeys = new Set([...present, ...due].map(({ key }) => key));
    for (const key of open) this.#entryFor(key, nowMs);
    for (const [key, seen] of this.#seen) {
      seen.goneMs = presentKeys.has(key) ? undefined : (seen.goneMs ?? nowMs);
      if (open.has(key) && !seen.isOpen) seen.openings += 1;
      seen.isOpen = open.has(key);
      // Remember an announced warning for longer, so that a recurrence still extends its quiet time.
      const keptMs = seen.openings === 0 ? afterMs : 2 * QUIET_FACTOR_MAX * afterMs;
      if (!seen.isOpen && nowMs - (seen.goneMs ?? nowMs) >= keptMs) this.#seen.delete(key);
    }
    const began = due.filter(({ key }) => !open.has(key)).slice(0, NOTICES_MAX - open.size);
    return { began, ended: [...open].filter((key) => hasEnded(this.#entryFor(key, nowMs))) };
  }

  #entryFor(key: string, nowMs: number): Observation {
    const seen = this.#seen.get(key) ?? { sinceMs: nowMs, goneMs: undefined, isOpen: false, openings: 0 };
    this.#seen.set(key, seen);
    return seen;
  }
}
