/** The rollouts of follows. Their follow starts them, and blocks their hosts while it is paused or its window is closed. */
import { type Changing, goesBack, isChanging, UNATTENDED_SINCE } from '../../model/follow/follow.ts';
import { isWithin } from '../../model/follow/window.ts';
import type { Rollout } from '../../model/rollout/rollout.ts';
import type { RolloutHost } from '../../model/rollout/rollout-host.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';

/** The follow whose present commit a rollout deploys. */
export function followOf(state: ClusterState, { createdIndex }: Rollout): Changing | undefined {
  if (state.table('follow').size === 0) return undefined;
  return [...state.table('follow').all()]
    .filter(isChanging)
    .find(({ change }) => change.rollout?.createdIndex === createdIndex);
}

/** Whether a rollout gets over passing faults by itself, because no user watches it. */
export function isUnattended(state: ClusterState, rollout: Rollout): boolean {
  const isOpen = rollout.state === 'planned' || rollout.state === 'running';
  return isOpen && inForce(state, UNATTENDED_SINCE) && followOf(state, rollout) !== undefined;
}

/** Whether a host must build again if somebody switches it now. */
export function awaitsTurn({ state }: Rollout, { step }: RolloutHost): boolean {
  return step === 'ready' || (step === 'unchanged' && state === 'planned');
}

/** Whether reboots and restarts may begin. With `atMs`, that moment must be in the window too. */
export function isWindowOpen({ settings, change }: Changing, atMs?: number): boolean {
  if (settings.window === undefined) return true;
  return atMs === undefined ? change.opening !== undefined : isWithin(change.opening, atMs);
}

/**
 * Why the follow of a rollout blocks a host, in one line; undefined when it does not. The window blocks neither the way back
 * nor a host that has begun to drain. A pause blocks both, but not a rollback that a user has asked for.
 */
export function followBlocker(
  state: ClusterState,
  rollout: Rollout,
  one: RolloutHost | undefined,
  atMs?: number,
): string | undefined {
  const follow = followOf(state, rollout);
  if (follow === undefined || one === undefined) return undefined;
  if (follow.paused && (one.back !== true || goesBack(follow.change))) return `follow ${follow.name} is paused`;
  if (one.back === true || one.step === 'draining') return undefined;
  if (follow.change.wasPaused) return `follow ${follow.name} fetches its branch after a pause`;
  if (one.way !== 'reboot' || isWindowOpen(follow, atMs)) return undefined;
  return `${one.host} must reboot, so it waits for the window of follow ${follow.name}`;
}
