/** The search for one planted bug. */
import { searchMutant } from '@n3x/sim/commands/mutants';
import type { Mutation } from '@n3x/sim/mutations/mutation';
import type { Test } from 'tap';

/** Asserts that a checker finds the bug within its budget of seeds. */
export async function finds(t: Test, mutation: Mutation): Promise<void> {
  const { rules, seeds } = await searchMutant(mutation, 1);
  t.not(seeds[0], null, `${mutation.summary}: found within ${mutation.budget} seeds`);
  t.comment(`${seeds[0]} seeds: ${rules.join()}`);
}
