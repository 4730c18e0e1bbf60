/** Guests keep the data in their own images and shares, also if they are older than the command format that knows these. */
import { describeResult } from '@n3x/sim/commands/report';
import { resolveRequest } from '@n3x/sim/commands/run-options';
import { simulate } from '@n3x/sim/simulator';
import t from 'tap';
import { holds } from './holds.ts';

t.test('through transfers, moves and failovers', async (t) => {
  const profiles = ['default', 'leases', 'crashing', 'blackouts', ...new Array<string>(8).fill('calm')];
  const least = {
    startsWithFiles: 10,
    startsWithMovedPlaces: 5,
    startsAfterAdoption: 5,
    startsAfterRelease: 3,
    placesFromReplicas: 1,
    placesRenamed: 2,
    placesDiscarded: 1,
    failedTransfers: 3,
  };
  holds(t, 'own-data', profiles, least, 30_000);
});

t.test('while the command format rises from 7', async (t) => {
  let adopted = 0;
  for (let seed = 1; seed <= 4; seed++) {
    const options = resolveRequest({ seed, hosts: 3, durationMs: 30_000, profile: 'released', workload: 'own-data' });
    const result = simulate({ ...options, profile: { ...options.profile, upgradesFrom: [2, 7] } });
    t.equal(result.verdict, 'passed', describeResult(options, result, 0));
    adopted += result.counts['startsAfterAdoption'] ?? 0;
  }
  t.ok(adopted > 0, `${adopted} places have become volumes afterwards`);
});
