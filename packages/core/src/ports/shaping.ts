/**
 * The port that shapes the traffic between this host and the other hosts, in both directions. Shaping imitates a worse
 * link, with latency, loss or less bandwidth.
 */
import type { LinkFigures } from '../model/host/link-profile.ts';

/** The shortest `forMs`. */
export const SHAPING_MIN_MS = 1_000;

/** What the port does. */
export type ShapingAction =
  /**
   * Replaces any current shaping. The shaping ends after `forMs` on a monotonic clock, even if n3xd is not running, or
   * at a reboot.
   */
  | {
      readonly type: 'begin';
      /** Identifies this shaping. {@link ShapingInput} repeats it. */
      readonly index: number;
      /** The latency, bandwidth, loss and so on to imitate. */
      readonly links: LinkFigures;
      /** IP addresses of the other hosts. */
      readonly peers: readonly string[];
      readonly forMs: number;
    }
  /** `look` changes nothing. `end` removes all that `begin` has made. */
  | { readonly type: 'look' | 'end' };

/** The end of an action. */
export interface ShapingInput {
  readonly type: 'shapingDone';
  readonly token: number;
  /** The `index` of the shaping that is in effect now. */
  readonly index: number | undefined;
  readonly failure: string | undefined;
}

/** What a host must implement. It gets one action at a time. */
export interface ShapingPort {
  perform(token: number, action: ShapingAction): void;
}
