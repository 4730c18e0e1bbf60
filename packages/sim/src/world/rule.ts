/**
 * The registry of the rules that the simulator checks. Each rule is declared beside its checker, together with its
 * explanation.
 */

/** The kinds of events that the explanation of a violation can show. */
export type StoryKind = 'votes' | 'entries' | 'snapshots' | 'reads' | 'heartbeats' | 'writes' | 'applies' | 'clients';

/** An explanation of a rule, for readers who have never seen it violated. */
export interface RuleExplanation {
  /** What holds in a correct cluster, and why. */
  readonly promise: string;
  /** What a violation means, and where to look. */
  readonly broken: string;
  /** Events to show in addition to roles, starts, ends and faults. */
  readonly shows: readonly StoryKind[];
}

/** What `n3x-sim list` and `n3x-sim explain` say about a rule. */
export interface Rule extends RuleExplanation {
  /** The rule in one line. */
  readonly summary: string;
}

const declared = new Map<string, Rule>();

/** The rules of all loaded checkers, by name. `simulator.ts` loads them all. */
export const RULES: ReadonlyMap<string, Rule> = declared;

/** Declares a rule, and returns its name for use in violations. `promise` defaults to the summary. */
export function rule(name: string, texts: Omit<Rule, 'promise'> & { readonly promise?: string }): string {
  if (declared.has(name)) throw new Error(`the rule ${name} is declared twice`);
  const { summary } = texts;
  declared.set(name, { promise: `${summary.charAt(0).toUpperCase()}${summary.slice(1)}.`, ...texts });
  return name;
}

export const NO_CRASH = rule('no-crash', {
  summary: 'no daemon ends because of a broken invariant or an unexpected error',
  promise: 'A daemon ends when it is told to, and restarts when its disk fails. It never reaches an impossible state.',
  broken: 'A daemon reached an impossible state. Look at the last input of that host, and at its state before.',
  shows: ['entries', 'snapshots', 'writes', 'applies'],
});
