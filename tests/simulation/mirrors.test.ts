/** Mirrors in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import { readCase } from '@n3x/sim/commands/case-file';
import { describeResult } from '@n3x/sim/commands/report';
import { resolveRequest } from '@n3x/sim/commands/run-options';
import type { Fault } from '@n3x/sim/faults/fault';
import { simulate } from '@n3x/sim/simulator';
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

const AWAY: readonly Fault[] = [
  { type: 'power', host: 'n2' },
  { type: 'isolate', host: 'n2', forMs: 60_000 },
  // The kernel keeps its role and its connections.
  { type: 'crash', host: 'n2' },
];

for (const workload of ['drbd', 'ceph']) {
  for (const fault of AWAY) {
    t.test(`${workload}: after "${fault.type}", a guest writes on another host before its own is back`, async (t) => {
      const request = { seed: 1, hosts: 3, durationMs: 32_000, profile: 'calm', workload };
      const options = { ...resolveRequest(request), faults: [{ atMs: 12_000, fault }] };
      const result = simulate(options);
      t.equal(result.verdict, 'passed', describeResult(options, result, 0));
      t.ok((result.counts['mirrorFailovers'] ?? 0) > 0, 'it has failed over');
    });
  }

  t.test(`${workload}: guests are frozen without a quorum, and go on where they were`, async (t) => {
    const request = { seed: 1, hosts: 3, durationMs: 32_000, profile: 'calm', workload };
    const cutOff = (host: string) => ({ atMs: 12_000, fault: { type: 'isolate', host, forMs: 12_000 } }) as const;
    const options = { ...resolveRequest(request), faults: ['n1', 'n2', 'n3'].map(cutOff) };
    const result = simulate(options);
    t.equal(result.verdict, 'passed', describeResult(options, result, 0));
    t.ok((result.counts['mirrorThaws'] ?? 0) > 0, 'they were thawed');
    t.equal(result.counts['mirrorFailovers'], 0);
  });
}

t.test('DRBD keeps all acknowledged writes, while hosts, links and disks fail', async (t) => {
  const least = { mirrorWrites: 1_000, mirrorWritesAlone: 100, mirrorFailovers: 2, mirrorImagesLost: 1 };
  holds(t, 'drbd', ['default', 'calm', 'bitrot'], least, 45_000);
});

t.test('guests on mirrors migrate live', async (t) => {
  holds(t, 'mirror-live', ['calm', 'calm', 'default'], { mirrorHandOvers: 8, liveGivenUp: 8 }, 30_000);
});

t.test('mirrors grow, and get other peers', async (t) => {
  holds(t, 'mirror-changes', ['calm', 'default'], { mirrorGrowths: 3, mirrorPeersReplaced: 2 }, 40_000);
});

t.test('comparisons find the blocks that differ, and these are repaired', async (t) => {
  holds(t, 'mirror-damage', ['calm', 'default'], { mirrorComparisons: 4, mirrorDifferences: 4 }, 40_000);
});

t.test('a frozen guest that outlives its mapping cannot write when its host maps the image again', async (t) => {
  const { request } = readCase(`${import.meta.dirname}/ceph-old-writer.case.json`);
  const options = resolveRequest(request);
  const result = simulate(options);
  t.equal(result.verdict, 'passed', describeResult(options, result, 0));
  t.ok((result.counts['mirrorFailovers'] ?? 0) > 0, 'it has failed over');
});

t.test('Ceph has one writer, while hosts and links fail', async (t) => {
  holds(
    t,
    'ceph',
    ['default', 'leases-drift', 'calm', 'lossy', 'clocks'],
    { mirrorWrites: 500, mirrorFailovers: 2 },
    45_000,
  );
});
