/** Lists everything that can be chosen, and the rules that are checked. */

import { SCENARIOS } from '../explore/scenarios.ts';
import { FAULT_FORMS } from '../faults/fault.ts';
import { FLEET_FAULTS } from '../fleet/faults.ts';
import { MUTATIONS } from '../mutations/mutants.ts';
import { PROFILES } from '../profiles/profile.ts';
import { WORKLOADS } from '../workloads/workloads.ts';
import { RULES } from '../world/rule.ts';
// Loads all checkers, which declare the rules.
import '../fleet/trial.ts';
import '../simulator.ts';

/** Returns the summary of each choice and rule, by category and name. */
export function listing(): {
  profiles: Record<string, string>;
  workloads: Record<string, string>;
  faults: Record<string, string>;
  'faults of a fleet': Record<string, string>;
  scenarios: Record<string, string>;
  rules: Record<string, string>;
  'planted bugs': Record<string, string>;
} {
  const summaries = (all: Readonly<Record<string, { summary: string }>>): Record<string, string> =>
    Object.fromEntries(Object.entries(all).map(([name, { summary }]) => [name, summary]));
  return {
    profiles: summaries(PROFILES),
    workloads: summaries(WORKLOADS),
    faults: { ...FAULT_FORMS },
    'faults of a fleet': summaries(FLEET_FAULTS),
    scenarios: summaries(SCENARIOS),
    rules: summaries(Object.fromEntries([...RULES].sort(([a], [b]) => (a < b ? -1 : 1)))),
    'planted bugs': Object.fromEntries(MUTATIONS.map(({ name, summary }) => [name, summary])),
  };
}

/** Formats {@link listing} as aligned text. */
export function describeListing(): string {
  return Object.entries(listing())
    .map(([kind, all]) => {
      const width = Math.max(...Object.keys(all).map((name) => name.length));
      return [`${kind}:`, ...Object.entries(all).map(([name, text]) => `  ${name.padEnd(width)}  ${text}`)].join('\n');
    })
    .join('\n\n');
}
