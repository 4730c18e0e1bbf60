/**
 * A kind of object in the state machine: its commands, the rules that apply them, and its invariants. `kinds.ts` lists
 * all kinds.
 */
import type { z } from 'zod';
import type { Cluster } from '../model/cluster/cluster.ts';
import type { ObjectChange } from '../model/object.ts';
import type { NextFormat } from '../model/since.ts';
import type { ActionGroup } from '../model/user/role.ts';
import type { Term } from '../raft/types.ts';
import type { ClusterState } from './state/state.ts';
import type { Transaction } from './state/transaction.ts';
import type { Verdict } from './verdict.ts';

/** Further input of a rule, in addition to the state and the command. */
export interface Entry {
  /** The cluster record before the entry. */
  readonly cluster: Cluster;
  /** Raft term of the entry. */
  readonly term: Term;
}

/**
 * Who may propose a command.
 * - `host`: any host, about itself (`hostId`).
 * - `server`: a host that is not an agent, on its own initiative.
 * - `self`: a user, about their own API keys, as in a login.
 * - Otherwise a user, through an API route of this group of actions or of a stronger group.
 */
export type Needs = 'host' | 'server' | 'self' | ActionGroup;

/** The rule that applies one type of command. */
export interface Rule<Command> {
  /** Marks a command that the last release lacks. That build would skip the command, and its state would diverge. */
  readonly since?: NextFormat;
  readonly needs: Needs;
  /** Applies a command, or refuses it. Depends on nothing but the arguments. */
  apply(tx: Transaction, command: Command, entry: Entry): Verdict;
}

/** Command schemas, distinguished by `type`. */
export type CommandSchemas = readonly z.ZodObject<{ type: z.ZodLiteral<string> }>[];

type Commands<Schemas extends CommandSchemas> = z.infer<Schemas[number]>;

/** One rule per command. */
export type Rules<Schemas extends CommandSchemas> = {
  readonly [T in Commands<Schemas>['type']]: Rule<Extract<Commands<Schemas>, { type: T }>>;
};

/** Invariants of a kind's objects, for tests and the simulator. Violations are one line each. */
export interface Invariants {
  /** Checks the whole state. The cost grows with the state. */
  all?(state: ClusterState, found: string[]): void;
  /** Checks the changes of one entry. `state` is the state after the entry. */
  step?(state: ClusterState, changes: readonly ObjectChange[], found: string[]): void;
}

/** A kind of object in the state machine. */
export interface Kind<Schemas extends CommandSchemas> {
  readonly commands: Schemas;
  readonly rules: Rules<Schemas>;
  readonly invariants?: Invariants;
}

/** Returns the kind unchanged. It lets the type checker match rules to commands. */
export function kind<const Schemas extends CommandSchemas>(described: Kind<Schemas>): Kind<Schemas> {
  return described;
}
