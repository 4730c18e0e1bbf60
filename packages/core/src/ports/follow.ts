/**
 * The port for a follow, which keeps the cluster at the newest commit of a Git branch. It offers what a follow needs
 * outside of the loop: Git, Nix, and requests to the API with the follow's key. Only the leader uses it.
 */
import type { ErrorBody } from '../base/errors.ts';
import type { CommitPlan, DeployingFollow, Follow, NamedCommit } from '../model/follow/follow.ts';

/**
 * An action for a follow. Each carries the follow's record as the leader saw it. A request takes effect only while that
 * record is current.
 */
export type FollowAction =
  /** Fetch the branch, and examine its head. */
  | { readonly type: 'fetch'; readonly follow: Follow }
  /** Evaluate a commit, and plan it. Changes nothing. */
  | { readonly type: 'plan'; readonly follow: Follow; readonly commit: string }
  /** Request the plan of a rollout, or the apply of the next step. */
  | { readonly type: 'rollout' | 'apply'; readonly follow: DeployingFollow };

/** The newest commit of a branch. */
export interface FetchedHead extends NamedCommit {
  /**
   * Whether it is the follow's `base` (the last commit whose deployment has begun), or descends from it. True without a
   * base.
   */
  readonly descends: boolean;
  /** Whether one of the follow's signers has signed it. False without signers. */
  readonly isSigned: boolean;
}

/** The end of an action. */
export type FollowOutcome =
  | { readonly type: 'fetched'; readonly head: FetchedHead }
  | { readonly type: 'planned'; readonly plan: CommitPlan }
  /** An API request has succeeded. `changed` is false if it found nothing to do. */
  | { readonly type: 'requested'; readonly changed: boolean }
  /** The API or the planner has refused. */
  | { readonly type: 'refused'; readonly error: ErrorBody }
  /** Git or Nix has failed. `retriable`: the commit is not the cause. */
  | { readonly type: 'failed'; readonly message: string; readonly retriable: boolean };

/** What the host must implement to follow a branch. */
export interface FollowPort {
  /** The `followDone` input repeats `token`. Every action ends within a time limit. */
  perform(token: number, action: FollowAction): void;
  /** Ends an action whose outcome no longer matters. A request may still take effect. */
  cancel(token: number): void;
}
