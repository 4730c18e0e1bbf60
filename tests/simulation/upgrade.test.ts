/** Hosts of the released build get this one, host by host, under load and faults. */

import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import { describeResult } from '@n3x/sim/commands/report';
import { resolveRequest } from '@n3x/sim/commands/run-options';
import { simulate } from '@n3x/sim/simulator';
import t from 'tap';

/** Workloads that the new build changes most, a count that shows what they have done, and the first format. */
const RUNS = [
  ['copies', 21, 'startsWithMovedData', 2],
  ['rollouts', 11, 'hostsUpdated', 2],
  ['attaching', 22, 'startsWithData', 2],
  ['moves', 16, 'vmMoves', 2],
  ['access', 1, 'logins', 3],
  ['access', 2, 'logins', 4],
] as const;

for (const [workload, seed, count, from] of RUNS) {
  t.test(`workload ${workload}`, async (t) => {
    const options = resolveRequest({ seed, hosts: 5, durationMs: 20_000, profile: 'released', workload });
    const formats = new Set<number>();
    const result = simulate({
      ...options,
      profile: { ...options.profile, upgradesFrom: [2, from] },
      onSecond: (_atMs, world) => {
        const { cluster } = world.leader?.loop?.state ?? {};
        if (cluster !== undefined) formats.add(cluster.commandFormat);
      },
    });
    t.equal(result.verdict, 'passed', describeResult(options, result, 0));
    t.same([...formats], [from, COMMAND_FORMATS[1]], 'the format rises once, when all hosts can read it');
    t.ok(result.counts[count], `${count}: ${result.counts[count]}`);
  });
}
