/**
 * The fencing watchdog of one host. Once an armed deadline passes, no guest of a fenced VM executes on this host, even
 * if the daemon was killed, stopped or hangs. It freezes the VMs that the driver has listed for that, and kills the rest.
 * A process belongs to a fenced VM if its `DriverVm` said so when it was started, or when it was last watched.
 */
export interface FencePort {
  /**
   * Arms the watchdog again, for `deadlineMs` on the clock of `HostLoop.clock`, in ms. The previous deadline stays in
   * force until the new one replaces it. Returns immediately. Exactly one `fenceArmed` input with the same deadline
   * follows, and says whether the deadline was verified to be in force.
   */
  arm(deadlineMs: number): void;
  /**
   * Freezes the VMs whose time has run out under the deadline in force, without the watchdog, and replaces a watchdog that has
   * died. Returns immediately. No input follows.
   */
  enforce(): void;
}

/** A deadline that no clock reaches. */
export const NO_DEADLINE_MS = 10_000_000_000_000;

/** Result of arming the watchdog. */
export type FenceOutcome =
  | { readonly ok: true }
  /** `message`: one line for people. The previous deadline is still in force. */
  | { readonly ok: false; readonly message: string };
