/** For tests: the scheduler at work on a sample cluster. */
import { checkInvariants, checkStep } from '../machine/invariants.ts';
import type { SampleCluster } from '../machine/sample.ts';
import { schedule } from './schedule.ts';

/** Applies the commands of one pass, and returns them. Throws if one is refused or breaks an invariant. */
export function pass(cluster: SampleCluster): ReturnType<typeof schedule> {
  const commands = schedule(cluster.state, 1);
  for (const command of commands) {
    const result = cluster.apply(command);
    if (!result.ok) throw new Error(result.error.message);
    const wrong = [...checkStep(cluster.state, cluster.last.objectChanges), ...checkInvariants(cluster.state)];
    if (wrong.length > 0) throw new Error(wrong.join('; '));
  }
  return commands;
}
