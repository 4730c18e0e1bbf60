/**
 * Rules for rollouts that a follow has started. The follow blocks their hosts while it is paused or its maintenance
 * window is closed.
 */
import { type DeployingFollow, goesBack, isChanging } from '../../model/follow/follow.ts';
import { isWithin } from '../../model/follow/window.ts';
import type { Rollout } from '../../model/rollout/rollout.ts';
import type { RolloutHost } from '../../model/rollout/rollout-host.ts';
import type { ClusterState } from '../state/state.ts';

/**
 * Returns the follow whose current commit this rollout deploys, if any. A `DeployingFollow` is a follow with a
 * `change`, the deployment of a commit.
 */
export function followOf(state: ClusterState, { createdIndex }: Rollout): DeployingFollow | undefined {
  if (state.table('follow').size === 0) return undefined;
  return [...state.table('follow').all()]
    .filter(isChanging)
    .find(({ change }) => change.rollout?.createdIndex === createdIndex);
}

/** Whether a rollout recovers from transient faults by itself, because a follow runs it and no user watches. */
export function isUnattended(state: ClusterState, rollout: Rollout): boolean {
  const isOpen = rollout.state === 'planned' || rollout.state === 'running';
  return isOpen && followOf(state, rollout) !== undefined;
}

/**
 * Whether a host has built and still waits for its turn to switch. If somebody switches its system now, it must build
 * again.
 */
export function awaitsTurn({ state }: Rollout, { step }: RolloutHost): boolean {
  return step === 'ready' || (step === 'unchanged' && state === 'planned');
}

/**
 * Whether the maintenance window allows reboots and restarts to begin. `opening` is set while the window is open. With
 * `atMs`, that moment must be in the window too.
 */
export function isWindowOpen({ settings, change }: DeployingFollow, atMs?: number): boolean {
  if (settings.window === undefined) return true;
  return atMs === undefined ? change.opening !== undefined : isWithin(change.opening, atMs);
}

/**
 * Why the follow of a rollout blocks a host, in one line; undefined when it does not. A closed window blocks neither a
 * rollback nor a host that has begun to drain. A pause blocks both, but not a rollback that a user has asked for.
 */
export function followBlocker(
  state: ClusterState,
  rollout: Rollout,
  one: RolloutHost | undefined,
  atMs?: number,
): string | undefined {
  const follow = followOf(state, rollout);
  if (follow === undefined || one === undefined) return undefined;
  // `back` marks a host that is being rolled back. If the follow itself is rolling back, no user has asked for that.
  if (follow.paused && (one.back !== true || goesBack(follow.change))) return `follow ${follow.name} is paused`;
  if (one.back === true || one.step === 'draining') return undefined;
  if (follow.change.wasPaused) return `follow ${follow.name} fetches its branch after a pause`;
  // `way` says whether the host activates its new system live or with a reboot.
  if (one.way !== 'reboot' || isWindowOpen(follow, atMs)) return undefined;
  return `${one.host} must reboot, so it waits for the window of follow ${follow.name}`;
}
