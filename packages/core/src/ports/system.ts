/**
 * The port for the NixOS system of one host. Actions are messages: `perform` returns immediately. A `systemObserved`
 * input that shows the effect of an action comes before its `systemDone` input. Every action is idempotent.
 *
 * A change of the system is a transaction with a record on the host's disk. Its decision is made once, by one atomic
 * rename: `keep` or `back`. A timer that needs neither n3xd nor the network decides `back` when the change is not kept
 * in time.
 *
 * A turn is the part of a rollout in which this host is updated. The host's hooks run before and after it.
 */
import type { RolloutCheck, RolloutSpec } from '../model/rollout/rollout.ts';
import type { RolloutMode } from '../model/rollout/rollout-host.ts';

/** A change of a host's system. */
export interface SystemChange {
  /** Raft index at which the cluster allowed it. Identifies the change. */
  readonly token: number;
  /** Raft index at which its rollout was created. */
  readonly createdIndex: number;
  /** The store paths of the previous and the new system. */
  readonly from: string;
  readonly to: string;
  /** How the new system is activated: `live`, or with a `reboot`. */
  readonly way: RolloutMode;
  readonly checks: readonly RolloutCheck[];
  readonly timeoutSeconds: number;
}

/**
 * The causes that end a change without a fault of the new system, which may then be tried again. `aborted`: the rollout
 * no longer wants the change. `restarted`: the host has restarted. `changed`: somebody else has switched the host's
 * system.
 */
export const INTERRUPTIONS = ['aborted', 'restarted', 'changed'] as const;
/** One of `INTERRUPTIONS`. */
export type Interruption = (typeof INTERRUPTIONS)[number];

/** What the hooks of a host need to know about its turn. */
export type TurnForHooks = Pick<SystemChange, 'token' | 'createdIndex' | 'way' | 'timeoutSeconds'>;

/** One action. The host has at most one in progress; only `back` may interrupt `activate` and `check`, which then end. */
export type SystemAction =
  /** Find the revision that a flake reference means now. */
  | { readonly type: 'lock'; readonly createdIndex: number; readonly flake: string }
  /** Evaluate the host's configuration, and build or fetch it. Changes nothing else. */
  | { readonly type: 'build'; readonly name: string; readonly createdIndex: number; readonly spec: RolloutSpec }
  /**
   * Protect both systems from garbage collection, write the record, arm the timer, and verify it. The running system
   * is not touched. Fails if another change has a record.
   */
  | { readonly type: 'arm'; readonly change: SystemChange }
  /** Activate the new system, or restart the host into it once. The boot default stays. */
  | { readonly type: 'activate'; readonly change: SystemChange }
  /** Run the checks until they pass or the change runs out of time. */
  | { readonly type: 'check'; readonly change: SystemChange }
  /** Run the checks again on a host that has kept its new system. Any other action may begin meanwhile. */
  | { readonly type: 'watch'; readonly createdIndex: number; readonly checks: readonly RolloutCheck[] }
  /** Decide `keep`, unless `back` was decided. */
  | { readonly type: 'keep'; readonly token: number }
  /** After `keep`: make the new system the boot default, run it if it does not run, and disarm the timer. */
  | { readonly type: 'commit'; readonly token: number }
  /** Decide `back`, unless `keep` was decided, and return to the previous system. The timer does the same. */
  | { readonly type: 'back'; readonly token: number; readonly reason: string; readonly interrupted?: Interruption }
  /** Run a hook of the host to its end. `before` first notes the turn on the disk, so that `after` is never forgotten. */
  | { readonly type: 'hook'; readonly hook: 'before' | 'after'; readonly turn: TurnForHooks }
  /** Remove the note of a turn. */
  | { readonly type: 'forgetTurn' }
  /**
   * Remove the record of a finished change. If the change was kept, the previous system stays protected for a rollback.
   */
  | { readonly type: 'forget'; readonly token: number }
  /** Release the protected previous system to the garbage collector. */
  | { readonly type: 'release' };

/** The outcome of building a host's configuration. */
export interface BuiltSystem {
  /** The rollout that it was built for. */
  readonly createdIndex: number;
  /** The system that it was compared with. */
  readonly from?: string;
  /** The store path of the built system. Null when the build has failed for good, or several times. */
  readonly to: string | null;
  /** Set if the cause of the build's failure may be transient. */
  readonly retriable?: true;
  /** How it must be activated: `live`, or with a `reboot`. */
  readonly way: RolloutMode;
  /** What differs, or why the build failed. */
  readonly message: string;
}

/** The revision of a rollout's flake. */
export interface LockedFlake {
  /** The rollout that it was looked up for. */
  readonly createdIndex: number;
  readonly flake: string;
}

/** The outcome of an activation, of the checks, or of a hook. */
export interface PartOutcome {
  readonly ok: boolean;
  /** One line for people. */
  readonly message: string;
  /** Set when it failed without a fault of the new system. */
  readonly interrupted?: Interruption;
}

/** The change on a host's disk. */
export interface ObservedChange {
  readonly token: number;
  /** `open`: neither `keep` nor `back` has been decided yet. */
  readonly decision: 'open' | 'keep' | 'back';
  /** Whether the timer is armed. A reboot disarms it, except into the new system. */
  readonly armed: boolean;
  /** Absent while the activation has not ended. */
  readonly activated?: PartOutcome;
  /** Absent while the checks have not ended. */
  readonly checked?: PartOutcome;
  /** The decision has taken full effect: the host runs the system that was decided on, also after a reboot. */
  readonly isOver: boolean;
  /** Why it returned to the previous system. Empty when a rollout only tried the new one. */
  readonly message: string;
  /** Set when it was not kept, without a fault of the new system. */
  readonly interrupted?: Interruption;
}

/**
 * A turn whose first hook has begun. The outcomes are only in this daemon's memory, so the hooks run again after a
 * restart of the daemon.
 */
export interface ObservedTurn extends TurnForHooks {
  readonly before?: PartOutcome;
  readonly after?: PartOutcome;
}

/** The system of a host as found. */
export interface ObservedSystem {
  /** The running system. */
  readonly running: string;
  /** The system that the next boot starts. */
  readonly next: string;
  readonly locked?: LockedFlake;
  readonly built?: BuiltSystem;
  /** Why the host does not pass the checks of a rollout any more. Absent while it does. */
  readonly ill?: { readonly createdIndex: number; readonly message: string };
  readonly change?: ObservedChange;
  /** Set while it protects the previous system of a finished change. */
  readonly hasWayBack?: true;
  /** Whether the running system has hooks. */
  readonly hasHooks?: true;
  readonly turn?: ObservedTurn;
}

/**
 * The outcome of an action. A failed action is retried later, unless the failure is `final`: the action can never
 * succeed.
 */
export type SystemOutcome =
  { readonly ok: true } | { readonly ok: false; readonly message: string; readonly final?: true };

/** What the host must implement to change its system. */
export interface SystemPort {
  /** The `systemDone` input repeats `token`. */
  perform(token: number, action: SystemAction): void;
  /** Ends a build that nobody needs any more. Its `systemDone` still follows. */
  cancel(token: number): void;
}
