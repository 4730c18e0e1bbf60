/** Decides which host resolves the revision of the flake that all hosts of a rollout build. */
import { needsRevision, type Rollout } from '../../model/rollout/rollout.ts';
import type { ClusterState } from '../state/state.ts';
import { isConfined } from '../user/guarded.ts';
import { hostsOf } from './guard.ts';

/**
 * What a building host does next. `lock` means that it resolves the flake's revision for all hosts. A confined host
 * must not choose code for others, so it waits for a server to do that. If no server builds, it builds the flake as the
 * user has named it.
 */
export function revisionStep(state: ClusterState, rollout: Rollout, hostId: number): 'lock' | 'wait' | 'build' {
  if (!needsRevision(rollout)) return 'build';
  if (!isConfined(state, hostId)) return 'lock';
  const willOtherHostLock = hostsOf(state, rollout).some(
    ({ step, hostId: id }) => step === 'building' && state.host(id)?.reachable === true && !isConfined(state, id),
  );
  return willOtherHostLock ? 'wait' : 'build';
}
