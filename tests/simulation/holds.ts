/** A few fixed runs of a workload. */
import { describeResult } from '@n3x/sim/commands/report';
import { resolveRequest } from '@n3x/sim/commands/run-options';
import { simulate } from '@n3x/sim/simulator';
import type { Test } from 'tap';

/** Runs a workload once per profile. Together the runs must reach the counts in `least`. */
export function holds(
  t: Test,
  workload: string,
  profiles: readonly string[],
  least: Readonly<Record<string, number>>,
  durationMs = 15_000,
): void {
  const results = profiles.map((profile, at) => {
    const options = resolveRequest({ seed: at + 1, hosts: 'auto', durationMs, profile, workload });
    const result = simulate(options);
    t.equal(result.verdict, 'passed', describeResult(options, result, 0));
    return result;
  });
  for (const [name, wanted] of Object.entries(least)) {
    const sum = results.reduce((total, { counts }) => total + (counts[name] ?? 0), 0);
    t.ok(sum >= wanted, `${name}: ${sum}`);
  }
}
