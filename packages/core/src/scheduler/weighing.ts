/**
 * Records how hosts compared when a decision was made. For a few hosts everything is recorded; for many, only the best
 * few and how many hosts each rule excluded. So the size of a record does not grow with the number of hosts.
 */
import { type Misfit, misfitsOf, needsOf } from '../machine/placement/fit.ts';
import { describeMisfit } from '../machine/placement/fit-text.ts';
import type { Loads } from '../machine/state/occupancy.ts';
import type { Host } from '../model/host/host.ts';
import type { Strategy } from '../model/placement/placement.ts';
import {
  MAX_HOSTS_RECORDED,
  PARTS_MAX,
  RULE_TEXT_MAX,
  RUNNERS_UP,
  type Weighing,
} from '../model/placement/weighing.ts';
import type { Vm } from '../model/vm/vm.ts';
import { addPartPoints, differInKvm, partNames, partPoints } from './score.ts';

/** Counts of excluded hosts, by the first rule that excluded each. */
export type Excluded = Readonly<Record<string, number>>;

/** Counts excluded hosts. */
export class Exclusions {
  readonly #counts = new Map<string, number>();
  #cachedCounts: Excluded | undefined;

  /** Counts a host that these rules exclude. An empty list counts nothing. */
  add(against: readonly Misfit[]): void {
    const [first] = against;
    if (first === undefined) return;
    this.#counts.set(first.rule, (this.#counts.get(first.rule) ?? 0) + 1);
    this.#cachedCounts = undefined;
  }

  /** The current counts; undefined when there are none. Returns the same object until a count changes. */
  get counts(): Excluded | undefined {
    if (this.#counts.size === 0) return undefined;
    this.#cachedCounts ??= Object.fromEntries([...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1)));
    return this.#cachedCounts;
  }
}

/** The input of a decision. */
export interface WeighingInput {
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
export function weighAll({ vm, strategy, hosts, loads, from, by }: WeighingInput, chosen?: Host): Weighing {
  const fitting: { readonly id: number; readonly points: readonly number[]; readonly sum: number }[] = [];
  const against: { hostId: number; rules: { rule: string; text: string }[] }[] = [];
  const excluded = new Exclusions();
  const needs = needsOf(vm);
  const isSmall = hosts.length <= MAX_HOSTS_RECORDED;
  const withKvm = showsKvm(vm, partNames(strategy, vm), hosts);
  for (const host of hosts) {
    const hostMisfits = misfitsOf(needs, host, loads, loads.of(host.id));
    if (hostMisfits.length === 0) {
      const points = partPoints(strategy, vm, host, loads, withKvm);
      fitting.push({ id: host.id, points, sum: points.reduce((sum, more) => sum + more, 0) });
    } else if (isSmall) {
      const rules = hostMisfits.map((misfit) => ({
        rule: misfit.rule,
        text: describeMisfit(misfit).slice(0, RULE_TEXT_MAX),
      }));
      against.push({ hostId: host.id, rules });
    } else {
      excluded.add(hostMisfits);
    }
  }
  const isChosen = ({ id }: { readonly id: number }) => Number(id === chosen?.id);
  fitting.sort((a, b) => isChosen(b) - isChosen(a) || b.sum - a.sum || a.id - b.id);
  const ranked = fitting
    .slice(0, isSmall ? MAX_HOSTS_RECORDED : 1 + RUNNERS_UP)
    .flatMap(({ id, points }) => [id, ...points]);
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
 * excluded. `names` are the names of the score's parts.
 */
export function weighBest(
  { vm, strategy, hosts, loads, from, by }: WeighingInput,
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
