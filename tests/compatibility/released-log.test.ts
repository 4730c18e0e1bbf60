/**
 * Logs of earlier builds, applied by this one. Hosts of both apply the same entries while a cluster is upgraded, so each
 * state must be the same, apart from its wording. The logs come from simulated clusters that ran those builds.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { applyConfState, applyEmpty, applyProposal } from '@n3x/core/machine/apply';
import { commandSchema } from '@n3x/core/machine/command';
import { COMMAND_SINCE } from '@n3x/core/machine/command-since';
import { decodeProposal } from '@n3x/core/machine/proposal-codec';
import { ClusterState } from '@n3x/core/machine/state/state';
import t, { type Test } from 'tap';
import type { Recording } from './recording.ts';

/** The builds, with the format that they write and the commands that their logs have shown so far. */
const RELEASED = { commit: '66b8f75', format: 2, applied: new Set<string>() };
const FORMAT_3 = { commit: '8098dbe', format: 3, applied: new Set<string>() };
const FORMAT_4 = { commit: '418e983', format: 4, applied: new Set<string>() };
const FORMAT_5 = { commit: 'b6bebde5', format: 5, applied: new Set<string>() };
const FORMAT_6 = { commit: 'e5356626', format: 6, applied: new Set<string>() };
const FORMAT_7 = { commit: 'bbaf659e', format: 7, applied: new Set<string>() };
const FORMAT_8 = { commit: '5c191af5', format: 8, applied: new Set<string>() };

function replay(t: Test, { format, applied }: typeof RELEASED, recording: Recording): void {
  const hashes = new Map(recording.hashes);
  const records = recording.records.map(([key, bytes]) => [key, Buffer.from(bytes, 'base64')] as const);
  const state = ClusterState.fromRecords(recording.index, records);
  let compared = 0;
  for (const [term, data] of recording.entries) {
    const index = state.index + 1;
    if (typeof data !== 'string') applyConfState(state, index, data);
    else if (data === '') applyEmpty(state, index);
    else {
      const decoded = decodeProposal(Buffer.from(data, 'base64'));
      if (!decoded.ok) throw new Error(`entry ${index}: ${decoded.message}`);
      applied.add(decoded.proposal.command.type);
      applyProposal(state, { index, term }, decoded.proposal);
    }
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
  t.equal(state.cluster?.commandFormat, format);
  t.equal(ClusterState.fromRecords(state.index, state.records()).hash(), state.hash(), 'a restart keeps the hash');
}

for (const build of [RELEASED, FORMAT_3, FORMAT_4, FORMAT_5, FORMAT_6, FORMAT_7, FORMAT_8]) {
  const folder = join(import.meta.dirname, build.commit, 'log');
  for (const name of readdirSync(folder)) {
    t.test(`a log of ${name.replace('.json.gz', '')} gives the state that ${build.commit} had`, async (t) => {
      replay(t, build, JSON.parse(gunzipSync(readFileSync(join(folder, name))).toString()) as Recording);
    });
  }
}

/** Commands that no simulated client or host of these runs gave. */
const NOT_RECORDED = [
  ...['annotate', 'clusterSet', 'commandFormatRaise', 'eventRecord', 'hostJoinExpired', 'hostRemove', 'hostRemoved'],
  ...['hostReport', 'hostSet', 'lockBreak', 'networkDelete', 'networkSet', 'vmUpdate', 'volumeDelete'],
  ...['volumeMoveCancel', 'volumeMoveCopying', 'volumeRecreate'],
];

t.test('the logs hold all other commands of the released build', async (t) => {
  const released = commandSchema.options
    .map(({ shape }) => shape.type.value)
    .filter((type) => (COMMAND_SINCE.get(type) ?? 0) <= 2);
  t.same(released.filter((type) => !RELEASED.applied.has(type)).sort(), NOT_RECORDED);
});

t.test('the logs of format 3 hold its new commands, except for these', async (t) => {
  const missing = [...COMMAND_SINCE].filter(([type, since]) => since === 3 && !FORMAT_3.applied.has(type));
  t.same(missing.map(([type]) => type).sort(), ['vmDataFound', 'vmPortsInUse', 'vmShape']);
});

t.test('the logs of format 4 hold its new commands, except for these', async (t) => {
  const missing = [...COMMAND_SINCE].filter(([type, since]) => since === 4 && !FORMAT_4.applied.has(type));
  t.same(missing.map(([type]) => type).sort(), [
    ...['hostRekey', 'hostRekeyAsk', 'keyUsed', 'policyDelete', 'policySet'],
    ...['secretDelete', 'secretDeliver', 'secretRecovery'],
  ]);
});

t.test('the logs of format 5 hold its new commands, except for these', async (t) => {
  const missing = [...COMMAND_SINCE].filter(([type, since]) => since === 5 && !FORMAT_5.applied.has(type));
  t.same(missing.map(([type]) => type).sort(), ['hostForecastNote']);
});

t.test('the logs of format 6 hold its new commands, except for these', async (t) => {
  const missing = [...COMMAND_SINCE].filter(([type, since]) => since === 6 && !FORMAT_6.applied.has(type));
  t.same(missing.map(([type]) => type).sort(), [
    'backupScheduleSet',
    'backupTargetPrune',
    'bootImageReport',
    'bootTrialAsk',
    'bootTrialUse',
    'channelDelete',
    'deviceGrant',
    'devicePut',
    'discoveryStart',
    'discoveryStop',
    'hostPowerMethod',
    'keyInvite',
    'linkProfileDelete',
    'vmAddressesSeen',
  ]);
});

t.test('the logs of format 7 hold its new commands, except for these', async (t) => {
  const missing = [...COMMAND_SINCE].filter(([type, since]) => since === 7 && !FORMAT_7.applied.has(type));
  t.same(missing.map(([type]) => type).sort(), [
    'backupTargetSet',
    'backupTestDue',
    'followApprove',
    'followDelete',
    'followSet',
    'followSystem',
    'hostRefusal',
    'hostResync',
    'hostResynced',
    'hostStatesCompared',
    'vmChangesLost',
    'vmResolveVolumes',
    'volumeReplacePeer',
  ]);
});

t.test('the logs of format 8 hold its new commands, except for these', async (t) => {
  const missing = [...COMMAND_SINCE].filter(([type, since]) => since === 8 && !FORMAT_8.applied.has(type));
  t.same(missing.map(([type]) => type).sort(), ['clusterResumed']);
});
