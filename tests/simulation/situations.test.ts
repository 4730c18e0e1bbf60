/** What a situation promises does come, and each freeze gets its events. Users stay out of it, so promises last. */
import { describeResult } from '@n3x/sim/commands/report';
import { resolveRequest } from '@n3x/sim/commands/run-options';
import { parseSchedule } from '@n3x/sim/faults/fault';
import { simulate } from '@n3x/sim/simulator';
import t from 'tap';

t.setTimeout(600_000);

const SCHEDULES = {
  'a power cut': (host: string) => `at 25s power ${host} for 40s`,
  'a cut cable': (host: string) => `at 25s isolate ${host} for 40s`,
  'a dead daemon': (host: string) => `at 25s crash ${host} for 40s`,
};

function run(seed: number, schedule: string) {
  const usual = resolveRequest({ seed, hosts: 3, durationMs: 70_000, profile: 'calm', workload: 'replicated' });
  const workload = { ...usual.workload, replicaWaitSeconds: 15, isLeftAlone: true } as const;
  const options = { ...usual, workload, faults: parseSchedule(schedule) };
  const result = simulate(options);
  return { ...result, story: () => describeResult(options, result, 0) };
}

for (const [at, [name, schedule]] of Object.entries(SCHEDULES).entries()) {
  await t.test(`after ${name}, VMs start where and when n3x has said`, async (t) => {
    let keptCount = 0;
    for (let seed = 1; seed <= 8; seed++) {
      const { verdict, counts, story } = run(10 * at + seed, schedule(`n${1 + (seed % 3)}`));
      if (!t.equal(verdict, 'passed', `seed ${seed}`)) t.comment(story());
      keptCount += counts['promisesKept'] ?? 0;
    }
    t.ok(keptCount >= 6, `${keptCount} starts were promised`);
  });
}

await t.test('the events have the freezes of a lost quorum', async (t) => {
  for (let seed = 1; seed <= 3; seed++) {
    const { verdict, counts, story } = run(seed, 'at 25s crash n1 for 30s\nat 25s crash n2 for 30s');
    if (!t.equal(verdict, 'passed', `seed ${seed}`)) t.comment(story());
    t.ok((counts['freezesTold'] ?? 0) >= 5, `${counts['freezesTold']} freezes`);
  }
});
