/**
 * Logs of earlier builds, applied by this one: by the frozen rules up to the floor, and by today's from there. Each state
 * must be the same as it was, apart from its wording. The logs come from simulated clusters that ran those builds.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { applyConfState, applyEmpty, applyProposal } from '@n3x/core/machine/apply';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import { checkInvariants } from '@n3x/core/machine/invariants';
import { decodeProposal } from '@n3x/core/machine/proposal-codec';
import { ClusterState } from '@n3x/core/machine/state/state';
import { liftToFloor } from '@n3x/core/recovery/lift';
import t, { type Test } from 'tap';
import { type FrozenState, openState } from '../../packages/agent/src/migrations/frozen/rules.mjs';
import type { Recording } from './recording.ts';

const [FLOOR] = COMMAND_FORMATS;

/** Today's rules, with the interface of the frozen ones. */
const openToday: typeof openState = (stateIndex, records) => {
  const state = ClusterState.fromRecords(stateIndex, records);
  return {
    commandFormat: () => state.cluster?.commandFormat,
    applyConfState: (index, confState) => void applyConfState(state, index, confState),
    applyEntry: (index, term, data) => {
      if (data.length === 0) {
        applyEmpty(state, index);
        return true;
      }
      const decoded = decodeProposal(data);
      return decoded.ok && applyProposal(state, { index, term }, decoded.proposal).type === 'applied';
    },
    records: () => [...state.records()],
    hash: () => state.hash(),
  };
};

function replay(t: Test, format: number, recording: Recording): void {
  const hashes = new Map(recording.hashes);
  let { index } = recording;
  const records = recording.records.map(([key, bytes]) => [key, Buffer.from(bytes, 'base64')] as const);
  let state: FrozenState = openState(index, records);
  let isFrozen = true;
  let compared = 0;
  for (const [term, data] of recording.entries) {
    if (isFrozen && (state.commandFormat() ?? 0) >= FLOOR) {
      state = openToday(index, state.records());
      isFrozen = false;
    }
    index += 1;
    if (typeof data !== 'string') state.applyConfState(index, data);
    else if (!state.applyEntry(index, term, Buffer.from(data, 'base64'))) throw new Error(`entry ${index} is not read`);
    const expected = hashes.get(index);
    if (expected === undefined) continue;
    compared += 1;
    if (state.hash() !== expected) {
      const command = typeof data === 'string' ? 'a command' : 'a configuration';
      t.fail(`the state differs at index ${index}, after ${command}`);
      return;
    }
  }
  t.equal(compared, hashes.size, 'every recorded state was compared');
  t.same([state.commandFormat(), isFrozen], [format, format < FLOOR]);
  const loaded = ClusterState.fromRecords(index, state.records());
  t.equal(loaded.hash(), state.hash(), 'this build reads the records as they are');
  liftToFloor(loaded, 0);
  t.equal(loaded.cluster?.commandFormat, Math.max(format, FLOOR));
  t.same(checkInvariants(loaded), [], "the state keeps today's invariants");
}

/** Adds a test for each log of a build, which wrote the command format `format`. */
export function testLogs(commit: string, format: number): void {
  const folder = join(import.meta.dirname, commit, 'log');
  for (const name of readdirSync(folder)) {
    t.test(`a log of ${name.replace('.json.gz', '')} gives the state that ${commit} had`, async (t) => {
      replay(t, format, JSON.parse(gunzipSync(readFileSync(join(folder, name))).toString()) as Recording);
    });
  }
}
