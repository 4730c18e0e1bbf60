/** Hosts of the released build get this one, host by host, under load and faults. */

import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import { describeResult } from '@n3x/sim/commands/report';
import { resolveRequest } from '@n3x/sim/commands/run-options';
import { simulate } from '@n3x/sim/simulator';
import t from 'tap';

/** Workloads that the new build changes most, and a count that shows what they have done. */
const RUNS = [
  ['copies', 21, 'startsWithMovedData'],
  ['rollouts', 13, 'hostsUpdated'],
  ['attaching', 25, 'startsWithData'],
  ['moves', 17, 'vmMoves'],
  ['access', 1, 'logins'],
  ['own-data', 1, 'startsWithFiles'],
] as const;

for (const [workload, seed, count] of RUNS) {
  t.test(`workload ${workload}`, async (t) => {
    const options = resolveRequest({ seed, hosts: 5, durationMs: 20_000, profile: 'released', workload });
    const formats = new Set<number>();
    const result = simulate({
      ...options,
      onSecond: (_atMs, world) => {
        const { cluster } = world.leader?.loop?.state ?? {};
        if (cluster !== undefined) formats.add(cluster.commandFormat);
      },
    });
    t.equal(result.verdict, 'passed', describeResult(options, result, 0));
    t.same([...formats], COMMAND_FORMATS, 'the format rises once, when all hosts can read it');
    t.ok(result.counts[count], `${count}: ${result.counts[count]}`);
  });
}
