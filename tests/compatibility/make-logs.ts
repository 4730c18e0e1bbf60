/**
 * Writes logs of a released commit's simulator into its folder, one for each `WORKLOAD[:SEED[:PROFILE]]`:
 *
 *     node tests/compatibility/make-logs.ts e5356626 live images:2 copies:1:released
 *
 * `--source` changes the VMs of the workloads, because few of them have VMs with modules or from a flake.
 */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { gzipSync } from 'node:zlib';
import { recordKey } from '@n3x/core/machine/state/record-codec';
import { HashSum, hashWithoutWording } from '@n3x/core/machine/state/record-hash';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import type { Recording } from './recording.ts';
import { commitArgument, sourcesOf } from './sources.ts';

const ENTRIES_MAX = 400;
const ENTRIES_PER_HASH = 10;
const FLAKE = { kind: 'flake', ref: 'github:someone/guests', attribute: 'vm' } as const;

/** What each `--source` does to a spec. */
const SOURCES: Record<string, (spec: VmSpec) => VmSpec> = {
  modules: (spec) =>
    spec.source.kind === 'inline'
      ? { ...spec, source: { ...spec.source, modules: [...spec.source.modules, FLAKE] } }
      : spec,
  flake: (spec) => ({ ...spec, source: FLAKE }),
  disposable: (spec) => ({ ...spec, source: FLAKE, disposable: true }),
};

const commit = commitArgument();
const packages = join(sourcesOf(commit), 'packages');
const { values, positionals } = parseArgs({ options: { source: { type: 'string' } }, allowPositionals: true });
// This comes before the simulator's import, because some workloads make their specs when they load.
if (values.source !== undefined) {
  const change = SOURCES[values.source];
  if (change === undefined) throw new Error(`--source takes one of ${Object.keys(SOURCES).join(', ')}`);
  // Until format 7, the model had no folders.
  const model = join(
    packages,
    'core/src/model',
    existsSync(join(packages, 'core/src/model/vm')) ? 'vm/vm.ts' : 'vm.ts',
  );
  const { vmSpecSchema }: typeof import('@n3x/core/model/vm/vm') = await import(model);
  const { parse } = vmSpecSchema;
  vmSpecSchema.parse = (input) => parse(change(parse(input)));
}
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

/** Notes each entry when the first host applies it. Some workloads have further clusters, which are left out. */
function record(run: string): Recording {
  const [workload = '', seed = '1', profile = 'default'] = run.split(':');
  let start: Pick<Recording, 'index' | 'records'> | undefined;
  let clusterId: string | undefined;
  const entries: Recording['entries'][number][] = [];
  const hashes: [number, string][] = [];
  Replica.prototype.apply = function (entry, confState) {
    const { state } = this;
    start ??= { index: state.index, records: [...state.records()].map(([key, bytes]) => [key, base64(bytes)]) };
    const changes = apply.call(this, entry, confState);
    clusterId ??= state.cluster?.id;
    const isNext = state.cluster?.id === clusterId && entry.index === start.index + entries.length + 1;
    if (isNext && entries.length < ENTRIES_MAX) {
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
for (const run of positionals.slice(1)) {
  const name = `${run
    .split(':')
    .concat(values.source ?? [])
    .join('-')}.json.gz`;
  writeFileSync(join(folder, name), gzipSync(JSON.stringify(record(run)), { level: 9 }));
  console.log(`wrote ${commit}/log/${name}`);
}
