/**
 * Records how hosts compared when a decision was made. For a few hosts everything is recorded; for many, only the best
 * few and how many hosts each rule excluded. So the size of a record does not grow with the number of hosts.
 */
import { type Misfit, misfitsOf, needsOf } from '../machine/placement/fit.ts';
import { describeMisfit } from '../machine/placement/fit-text.ts';
import type { Loads } from '../machine/state/occupancy.ts';
import type { Host } from '../model/host/host.ts';
import type { Strategy } from '../model/placement/placement.ts';
import { ALL_KEPT_UP_TO, NEXT_BEST, PARTS_MAX, RULE_TEXT_MAX, type Weighing } from '../model/placement/weighing.ts';
import type { Vm } from '../model/vm/vm.ts';
import { addPartPoints, differInKvm, partNames, partPoints } from './score.ts';

/** Counts of excluded hosts, by the first rule that excluded each. */
export type Excluded = Readonly<Record<string, number>>;

/** Counts excluded hosts. */
export class Exclusions {
  readonly #counts = new Map<string, number>();
  #shown: Excluded | undefined;

  /** Counts a host that these rules exclude. An empty list counts nothing. */
  add(against: readonly Misfit[]): void {
    const [first] = against;
    if (first === undefined) return;
    this.#counts.set(first.rule, (this.#counts.get(first.rule) ?? 0) + 1);
    this.#shown = undefined;
  }

  /** The current counts; undefined when there are none. Returns the same object until a count changes. */
  get counts(): Excluded | undefined {
    if (this.#counts.size === 0) return undefined;
    this.#shown ??= Object.fromEntries([...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1)));
    return this.#shown;
  }
}

/** The input of a decision. */
export interface Question {
  readonly vm: Vm;
  readonly strategy: Strategy;
  /** The hosts that were considered. */
  readonly hosts: readonly Host[];
  readonly loads: Loads;
  /** Index of the state. */
  readonly from: number;
  /** Id of the host that decides. */
  readonly by: number;
}

/**
 * Whether the weighing includes the points for KVM: only if the hosts differ in it, and the limit on parts allows one
 * more.
 */
function showsKvm(vm: Vm, names: readonly string[], hosts: readonly Host[]): boolean {
  return names.length < PARTS_MAX && differInKvm(vm, hosts);
}

/** The record when every host was examined. `chosen` comes first, because `round-robin` does not follow the scores. */
export function weighAll({ vm, strategy, hosts, loads, from, by }: Question, chosen?: Host): Weighing {
  const found: { readonly id: number; readonly points: readonly number[]; readonly sum: number }[] = [];
  const against: { hostId: number; rules: { rule: string; text: string }[] }[] = [];
  const excluded = new Exclusions();
  const needs = needsOf(vm);
  const isSmall = hosts.length <= ALL_KEPT_UP_TO;
  const withKvm = showsKvm(vm, partNames(strategy, vm), hosts);
  for (const host of hosts) {
    const broken = misfitsOf(needs, host, loads, loads.of(host.id));
    if (broken.length === 0) {
      const points = partPoints(strategy, vm, host, loads, withKvm);
      found.push({ id: host.id, points, sum: points.reduce((sum, more) => sum + more, 0) });
    } else if (isSmall) {
      const rules = broken.map((misfit) => ({
        rule: misfit.rule,
        text: describeMisfit(misfit).slice(0, RULE_TEXT_MAX),
      }));
      against.push({ hostId: host.id, rules });
    } else {
      excluded.add(broken);
    }
  }
  const isFirst = ({ id }: { readonly id: number }) => Number(id === chosen?.id);
  found.sort((a, b) => isFirst(b) - isFirst(a) || b.sum - a.sum || a.id - b.id);
  const ranked = found.slice(0, isSmall ? ALL_KEPT_UP_TO : 1 + NEXT_BEST).flatMap(({ id, points }) => [id, ...points]);
  const counts = excluded.counts;
  return {
    ...(against.length === 0 ? {} : { against }),
    by,
    ...(counts === undefined ? {} : { excluded: counts }),
    from,
    hosts: hosts.length,
    parts: partNames(strategy, vm, withKvm),
    ranked,
    strategy,
  };
}

/**
 * The record of a choice among many hosts: `best`, with the chosen host first, and the counts of hosts known to be
 * excluded.
 */
export function weighBest(
  { vm, strategy, hosts, loads, from, by }: Question,
  best: readonly Host[],
  excluded: Excluded | undefined,
  names: string[],
): Weighing {
  const ranked: number[] = [];
  const withKvm = showsKvm(vm, names, best);
  const parts = withKvm ? partNames(strategy, vm, withKvm) : names;
  for (const host of best) {
    ranked.push(host.id);
    addPartPoints(ranked, strategy, vm, host, loads, withKvm);
  }
  const rest = { from, hosts: hosts.length, parts, ranked, strategy };
  return excluded === undefined ? { by, ...rest } : { by, excluded, ...rest };
}
