/**
 * While the released format is in force, today's rules give the states of the released rules. The logs of that release
 * have few refusals, and random commands have many.
 */

import { applyConfState, applyProposal } from '@n3x/core/machine/apply';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import { newerFormatError } from '@n3x/core/machine/command-format';
import { writtenIn } from '@n3x/core/machine/fields-since';
import { decodeProposal, encodeProposal } from '@n3x/core/machine/proposal-codec';
import { sampleRecords } from '@n3x/core/machine/sample';
import { ClusterState } from '@n3x/core/machine/state/state';
import { arbitraryStep } from '@n3x/core/machine/test-arbitrary';
import * as fc from 'fast-check';
import t from 'tap';
import { openState } from '../../packages/agent/src/migrations/frozen/rules.mjs';

const [RELEASED] = COMMAND_FORMATS;

function releasedCluster(): ClusterState {
  const state = ClusterState.fromRecords(1, sampleRecords());
  if (state.cluster !== undefined) state.put({ ...state.cluster, commandFormat: RELEASED });
  return state;
}

t.test('random commands give the hashes of the released rules', async (t) => {
  const counts = { accepted: 0, refused: 0 };
  const play = fc.property(fc.array(arbitraryStep, { minLength: 50, maxLength: 100 }), (steps) => {
    const state = releasedCluster();
    const released = openState(state.index, state.records());
    for (const step of steps) {
      const index = state.index + 1;
      if (step.type === 'conf') {
        applyConfState(state, index, step.confState);
        released.applyConfState(index, step.confState);
        continue;
      }
      const asked = step.make(state);
      if (asked.type === 'commandFormatRaise' || newerFormatError(state, RELEASED, asked) !== undefined) continue;
      const { atMs, requestId = `r${index}` } = step;
      const data = encodeProposal({ format: RELEASED, requestId, atMs, command: writtenIn(RELEASED, asked) });
      const decoded = decodeProposal(data);
      if (!decoded.ok) throw new Error(`${asked.type}: ${decoded.message}`);
      const outcome = applyProposal(state, { index, term: 1 }, decoded.proposal);
      released.applyEntry(index, 1, data);
      if (released.hash() !== state.hash()) throw new Error(`${asked.type} gives another state`);
      if (outcome.type === 'applied') counts[outcome.result.ok ? 'accepted' : 'refused'] += 1;
    }
  });
  await fc.assert(play, { endOnFailure: true });
  t.ok(counts.accepted > 1_000 && counts.refused > 1_000, JSON.stringify(counts));
});
