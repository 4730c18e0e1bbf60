/** Searches for one planted bug, in the thread where it is planted. */
import { FLEET_FAULTS } from '../fleet/faults.ts';
import { tryFleet } from '../fleet/trial.ts';
import { PROFILES } from '../profiles/profile.ts';
import { type RunResult, simulate } from '../simulator.ts';
import { WORKLOADS } from '../workloads/workloads.ts';
import { HUNT_HOSTS, HUNT_MS, type Mutation } from './mutation.ts';

/** Result of a search for a planted bug. */
export interface Hunt {
  /** Number of tried seeds, including the successful one. */
  readonly seeds: number;
  /** Undefined when it was not found. */
  readonly found: RunResult['violation'];
}

/** The errors that the product's own checks throw. Any other comes from broken planted code. */
const CHECKED = ['InvariantError', 'RaftStorageError', 'N3X_CORRUPT'];

/**
 * Tries seeds from `first` on until one finds the bug or the budget is used up. Throws when the planted code does not
 * run.
 */
export function hunt(mutation: Mutation, first: number): Hunt {
  const { name, budget, make } = mutation;
  if (mutation.fleet !== undefined) return huntInFleet(mutation, first);
  const workload = WORKLOADS[mutation.workload] ?? never(name);
  const profile = PROFILES[mutation.profile ?? 'hostile'] ?? never(name);
  for (let seeds = 1; seeds <= budget; seeds++) {
    const { violation, crashedBy = '' } = simulate({
      seed: first + seeds - 1,
      hosts: mutation.hosts ?? HUNT_HOSTS,
      durationMs: mutation.durationMs ?? HUNT_MS,
      profile,
      workload,
      ...(make === undefined ? {} : { tampering: make() }),
    });
    if (violation === undefined) continue;
    if (violation.rule === 'no-crash' && !CHECKED.includes(crashedBy)) {
      throw new Error(`${name} is not a bug, but broken code: ${violation.message}`);
    }
    return { seeds, found: violation };
  }
  return { seeds: budget, found: undefined };
}

function huntInFleet({ name, budget, workload, hosts = HUNT_HOSTS, fleet }: Mutation, first: number): Hunt {
  const fault = FLEET_FAULTS[workload] ?? never(name);
  for (let seeds = 1; seeds <= budget; seeds++) {
    const { violation } = tryFleet(fault, { ...fleet, hosts, seed: first + seeds - 1 });
    if (violation !== undefined) return { seeds, found: violation };
  }
  return { seeds: budget, found: undefined };
}

function never(name: string): never {
  throw new Error(`planted bug ${name} has an unknown workload or profile`);
}
