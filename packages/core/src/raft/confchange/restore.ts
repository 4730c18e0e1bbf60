/** Rebuilds the configuration of a ConfState by a sequence of valid changes, starting from nothing. */
import { assert } from '../../base/assert.ts';
import type { GroupConfig, ProgressMap } from '../tracker/tracker.ts';
import { Tracker } from '../tracker/tracker.ts';
import type { ConfChangeSingle, ConfState, LogIndex, NodeId } from '../types.ts';
import { type ChangeResult, Changer } from './changer.ts';

/**
 * The configuration and fresh progress for `state`. Throws an invariant error when no sequence of valid changes leads
 * to `state`. It comes from a snapshot or the storage, so one of them must be broken.
 */
export function restoreConfig(
  limits: Tracker['limits'],
  lastIndex: LogIndex,
  state: ConfState,
): { readonly config: GroupConfig; readonly progress: ProgressMap } {
  const tracker = new Tracker(limits);
  const take = (result: ChangeResult): void => {
    assert(result.ok, `the stored configuration is not possible${result.ok ? '' : `: ${result.reason}`}`);
    tracker.config = result.config;
    tracker.progress = result.progress;
  };
  const changer = (): Changer => new Changer(tracker, lastIndex);
  const add = (type: ConfChangeSingle['type'], node: NodeId): ConfChangeSingle => ({ type, node });

  // First add the outgoing voters one at a time. Then enter the joint configuration in one step with everything else.
  for (const id of state.votersOutgoing) take(changer().simple([add('addVoter', id)]));
  const rest: ConfChangeSingle[] = [
    ...state.votersOutgoing.map((id) => add('remove', id)),
    ...state.voters.map((id) => add('addVoter', id)),
    ...state.learners.map((id) => add('addLearner', id)),
    ...state.learnersNext.map((id) => add('addLearner', id)),
  ];
  if (state.votersOutgoing.length > 0) take(changer().enterJoint(state.autoLeave, rest));
  else {
    for (const change of rest.splice(0, state.voters.length)) take(changer().simple([change]));
    // Each step copies the configuration, and there may be a thousand learners.
    if (rest.length > 0) take(changer().simple(rest));
  }
  return { config: tracker.config, progress: tracker.progress };
}
