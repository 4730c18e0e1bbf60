/** The common interface of the two kinds of fencing watchdog. */

/** Sets a deadline that works without n3xd. */
export interface FencingWatchdog {
  /** Whether the watchdog runs as a systemd service, or as a process that n3xd starts directly. */
  readonly kind: 'systemd' | 'direct';
  /**
   * Sets a deadline in ms of the boot clock, and only then gives up the previous one. Resolves once the new one is
   * verified. If it rejects, the previous deadline is still in force.
   */
  arm(deadlineMs: number): Promise<void>;
  /** Whether the watchdog process that this n3xd has started still exists, and is not stopped. */
  isCounting(): Promise<boolean>;
  /** Removes the deadline. Only allowed when no fenced VM runs. */
  disarm(): Promise<void>;
  /** One line: what it is, and its limitations. */
  describe(): string;
}

/** The time in hundredths of a second, the unit of the scripts. Never later than `deadlineMs`. */
export function hundredths(deadlineMs: number): number {
  return Math.max(0, Math.floor(deadlineMs / 10));
}
