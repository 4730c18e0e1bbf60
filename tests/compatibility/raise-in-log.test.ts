/** Directories that 0.5.0 leaves around the entry that raises the format to 8. Its applied records lag behind its log. */
import { readFileSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { openMigrated } from '@n3x/agent/migrations/data-directory';
import { replayAnyLog } from '@n3x/agent/migrations/old-entries';
import { recover } from '@n3x/agent/recovery/recover';
import { testConsole } from '@n3x/agent/recovery/test-member';
import { openDataDirectory } from '@n3x/agent/store/data-directory';
import { ClusterState } from '@n3x/core/machine/state/state';
import type { Entry } from '@n3x/core/raft/types';
import t, { type Test } from 'tap';
import { openState } from '../../packages/agent/src/migrations/frozen/rules.mjs';
import { hashesOf } from './old-directory.ts';
import type { Recording } from './recording.ts';

const OPTIONS = { n3xVersion: '0.6.0', onStored: () => undefined };
const MEMBERSHIP = { clusterId: 'ab'.repeat(16), hostId: 1, name: 'n1', peers: [] };
const CONF_STATE = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

/** From a log that begins in format 2: the state after its last configuration before the raise, and the next commands. */
function aroundRaise() {
  const path = join(import.meta.dirname, '5c191af5/log/copies-1-released.json.gz');
  const recording: Recording = JSON.parse(gunzipSync(readFileSync(path)).toString());
  let { index } = recording;
  const state = openState(
    index,
    recording.records.map(([key, bytes]) => [key, Buffer.from(bytes, 'base64')]),
  );
  let start = { index, records: state.records() };
  let entries: Entry[] = [];
  let raise: { index: number; hash: string } | undefined;
  for (const [term, data] of recording.entries) {
    if (typeof data !== 'string' && raise !== undefined) break;
    index += 1;
    if (typeof data === 'string') {
      const bytes = Buffer.from(data, 'base64');
      entries.push({ type: 'normal', index, term, data: bytes });
      state.applyEntry(index, term, bytes);
      if (state.commandFormat() === 8) raise ??= { index, hash: state.hash() };
    } else {
      state.applyConfState(index, data);
      start = { index, records: state.records() };
      entries = [];
    }
  }
  if (raise === undefined || raise.index === index) throw new Error('the log has no commands after a raise');
  return { start, entries, raise, lastHash: state.hash() };
}

const { start, entries, raise, lastHash } = aroundRaise();

/** A member's directory with that state and those entries. */
async function directory(t: Test, { format, commit }: { format: number; commit: number }): Promise<string> {
  const path = t.testdir();
  const data = await openDataDirectory(path, OPTIONS);
  const meta = { index: start.index, term: 1, confState: CONF_STATE };
  await data.becomeMember(MEMBERSHIP, { meta, records: start.records });
  await data.store.writeNow({ entries, hardState: { term: 1_000, vote: 2, commit } });
  await data.close();
  await writeFile(join(path, 'FORMAT'), `${format} n3x 0.5.0\n`);
  return path;
}

for (const [why, stored] of [
  ['its mark', { format: 4, commit: start.index }],
  ['its commit index', { format: 1, commit: raise.index }],
] as const) {
  t.test(`a directory opens if ${why} shows that the raise is committed`, async (t) => {
    const path = await directory(t, stored);
    for (const time of ['first', 'second']) {
      const data = await openMigrated(path, OPTIONS);
      const { applied, records, hardState } = data.stored;
      t.equal(ClusterState.fromRecords(applied.index, records).hash(), raise.hash, `the ${time} time`);
      t.same(hardState, { term: 1_000, vote: 2, commit: raise.index });
      t.same(
        data.stored.entries.map(({ index }) => index),
        entries.map(({ index }) => index).filter((index) => index > raise.index),
        'later entries wait for the loop',
      );
      await data.close();
    }
    t.match(await readFile(join(path, 'FORMAT'), 'utf8'), /^4 /);
  });
}

t.test('`n3xd recover` makes no new cluster from a host whose old n3xd has stopped at the raise', async (t) => {
  const dataDir = await directory(t, { format: 3, commit: raise.index });
  const console = testConsole();
  const { clusterId } = MEMBERSHIP;
  t.equal(await recover({ dataDir, reports: [], yes: true, clusterId }, console), clusterId);
  t.match(console.printed(), /^Done\. This host has the new format of its cluster already\./);
  const data = await openDataDirectory(dataDir, OPTIONS);
  t.match([data.isMarked, data.stored.hardState], [true, { term: 1_000, vote: 2 }]);
  await data.close();
});

t.test('a raise that may not be committed counts only for a recovery', async (t) => {
  const path = await directory(t, { format: 3, commit: raise.index - 1 });
  const before = await hashesOf(path);
  await t.rejects(openMigrated(path, OPTIONS), { code: 'N3X_VERSION' });
  t.same(await hashesOf(path), before);
  const data = await openDataDirectory(path, OPTIONS);
  t.equal((await replayAnyLog(data.stored, 0)).state.hash(), lastHash);
  await data.close();
});

t.test('without a place for the copy of an old database, the error names the way out', async (t) => {
  const path = await directory(t, { format: 3, commit: raise.index });
  const before = await hashesOf(path);
  const usual = tmpdir();
  t.teardown(() => {
    process.env['TMPDIR'] = usual;
  });
  process.env['TMPDIR'] = join(path, 'absent');
  await t.rejects(openMigrated(path, OPTIONS), { code: 'N3X_STORAGE', message: /set TMPDIR/ });
  t.same(await hashesOf(path), before);
});

t.test('a directory of the oldest layout opens if it has no cluster, no state, or a state at the floor', async (t) => {
  const state = openState(start.index, start.records);
  for (const entry of entries) if (entry.type === 'normal') state.applyEntry(entry.index, entry.term, entry.data);
  const snapshot = { meta: { index: 1_000_000, term: 1, confState: CONF_STATE }, records: state.records() };
  const root = t.testdir();
  for (const name of ['alone', 'joined', 'restored']) {
    const path = join(root, name);
    const made = await openDataDirectory(path, OPTIONS);
    if (name !== 'alone') await made.becomeMember(MEMBERSHIP, name === 'restored' ? snapshot : undefined);
    await made.close();
    await writeFile(join(path, 'FORMAT'), '1 n3x 0.5.0\n');
    const data = await openMigrated(path, OPTIONS);
    t.equal(data.stored.records.size, name === 'restored' ? snapshot.records.length : 0, name);
    await data.close();
    t.equal(await readFile(join(path, 'FORMAT'), 'utf8'), '4 n3x 0.6.0\n');
  }
});
