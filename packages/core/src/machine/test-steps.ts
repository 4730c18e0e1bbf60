/** Applies random steps to a small state. */
import { applyConfState, applyProposal } from './apply.ts';
import { COMMAND_FORMATS, type Proposal } from './command.ts';
import { checkStep } from './invariants.ts';
import { sampleRecords } from './sample.ts';
import type { StateLimits } from './state/history.ts';
import type { ObjectRecordChange } from './state/record-codec.ts';
import { ClusterState } from './state/state.ts';
import type { Step } from './test-arbitrary.ts';

/** So small that the histories run over. */
export const LIMITS: StateLimits = { events: 16, requests: 8 };

/** A new cluster. */
export function fresh(): ClusterState {
  return ClusterState.fromRecords(1, sampleRecords(), LIMITS);
}

/** Takes one step and hands back the records that it changed. */
export function take(state: ClusterState, step: Step): readonly ObjectRecordChange[] {
  const index = state.index + 1;
  if (step.type === 'conf') return applyConfState(state, index, step.confState).changes;
  const proposal: Proposal = {
    format: COMMAND_FORMATS[1],
    requestId: step.requestId ?? `r${index}`,
    atMs: step.atMs,
    command: step.make(state),
  };
  const outcome = applyProposal(state, { index, term: 1 }, proposal);
  if (outcome.type !== 'applied') throw new Error('the format is supported');
  const wrong = checkStep(state, outcome.objectChanges);
  if (wrong.length > 0) throw new Error(wrong.join('; '));
  return outcome.changes;
}
