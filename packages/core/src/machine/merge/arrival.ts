/** What the rules for the objects of a merge share. */

import type { Host } from '../../model/host/host.ts';
import { same } from '../state/difference.ts';
import { settingNames } from '../state/setting-words.ts';
import type { Transaction } from '../state/transaction.ts';
import type { MergeCommand } from './commands.ts';

/** A merge that is being applied. */
export interface Arrival extends Pick<MergeCommand<'hostMerge'>, 'sameSecrets'> {
  readonly tx: Transaction;
  /** The joining host, which the state has already. */
  readonly host: Host;
  /** The secrets with the keys of the host's backup targets that the cluster has too. */
  readonly spareKeys: Set<string | undefined>;
  /** The host ports that have been chosen for the cluster's VMs, and for those that have arrived so far. */
  readonly chosenPorts: Set<number>;
}

/** Why an object cannot be brought, and the way out. It continues "host n2 cannot bring VM web: ". */
export type Problem = string | undefined;

/** The problem of two objects with one name, unless these parts of them are equal. */
export function differenceProblem(present: unknown, brought: unknown, wayOut: string): Problem {
  if (same(present, brought)) return undefined;
  return `the cluster has one with that name and other settings (${settingNames(present, brought)}). ${wayOut}`;
}

/** The problem of one more object, where there are `count` already. */
export function limitProblem(count: number, max: number, where = 'the cluster'): Problem {
  return count < max ? undefined : `${where} would have more than ${max} of them. Delete one`;
}
