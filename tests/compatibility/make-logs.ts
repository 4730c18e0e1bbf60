/**
 * Writes logs of a released commit's simulator into its folder, one for each `WORKLOAD[:SEED[:PROFILE]]`:
 *
 *     node tests/compatibility/make-logs.ts e5356626 live images:2 copies:1:released
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { recordKey } from '@n3x/core/machine/state/record-codec';
import { HashSum, hashWithoutWording } from '@n3x/core/machine/state/record-hash';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Recording } from './recording.ts';
import { commitArgument, sourcesOf } from './sources.ts';

const ENTRIES_MAX = 400;
const ENTRIES_PER_HASH = 10;

const commit = commitArgument();
const packages = join(sourcesOf(commit), 'packages');
const { Replica }: typeof import('@n3x/core/loop/replica') = await import(join(packages, 'core/src/loop/replica.ts'));
const { simulate }: typeof import('@n3x/sim/simulator') = await import(join(packages, 'sim/src/simulator.ts'));
const { resolveRequest }: typeof import('@n3x/sim/commands/run-options') = await import(
  join(packages, 'sim/src/commands/run-options.ts')
);
const { apply } = Replica.prototype;
const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');

/** Today's hash of the released build's state. Before command format 7, its own hash included the wording. */
function hashOf(state: ClusterState): string {
  const sum = new HashSum();
  for (const object of state.objects()) sum.add(hashWithoutWording(recordKey(object), object));
  return sum.digest();
}

/** Notes each entry when the first host applies it. */
function record(run: string): Recording {
  const [workload = '', seed = '1', profile = 'default'] = run.split(':');
  let start: Pick<Recording, 'index' | 'records'> | undefined;
  const entries: Recording['entries'][number][] = [];
  const hashes: [number, string][] = [];
  Replica.prototype.apply = function (entry, confState) {
    const { state } = this;
    start ??= { index: state.index, records: [...state.records()].map(([key, bytes]) => [key, base64(bytes)]) };
    const changes = apply.call(this, entry, confState);
    if (entry.index === start.index + entries.length + 1 && entries.length < ENTRIES_MAX) {
      entries.push([entry.term, entry.type === 'confChange' ? (confState ?? '') : base64(entry.data)]);
      hashes.push([entry.index, hashOf(state)]);
    }
    return changes;
  };
  const { verdict } = simulate(resolveRequest({ seed: Number(seed), hosts: 4, durationMs: 30_000, profile, workload }));
  if (verdict !== 'passed' || start === undefined) throw new Error(`${run}: ${verdict}`);
  return { ...start, entries, hashes: hashes.filter((_, at) => (hashes.length - 1 - at) % ENTRIES_PER_HASH === 0) };
}

const folder = join(import.meta.dirname, commit, 'log');
mkdirSync(folder, { recursive: true });
for (const run of process.argv.slice(3)) {
  const name = `${run.replaceAll(':', '-')}.json.gz`;
  writeFileSync(join(folder, name), gzipSync(JSON.stringify(record(run)), { level: 9 }));
  console.log(`wrote ${commit}/log/${name}`);
}
