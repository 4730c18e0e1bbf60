/** Formats the progress and the summary of a soak, which is a batch of simulated runs with one seed each. */
import { firstFew } from '@n3x/core/base/first-few';
/** The result of one seed. */
export interface SoakResult {
  readonly seed: number;
  readonly verdict: 'passed' | 'violated';
  readonly violation?: { readonly rule: string; readonly message: string; readonly atMs: number };
  /** The command that repeats the run. */
  readonly replay?: string;
  readonly profile: string;
  readonly workload: string;
  readonly virtualMs: number;
  readonly realMs: number;
  readonly counts: Readonly<Record<string, number>>;
}

/** The counters that the summary shows for each profile. */
const PROFILE_COUNTERS = ['faults', 'elections', 'entries', 'operations', 'unanswered', 'vmCopiesAtOnce'] as const;
/** Maximum number of violated seeds listed for each rule. */
const SEEDS_SHOWN = 8;
/** Maximum length of a violation's message in a line. */
const MESSAGE_SHOWN = 300;

/** Why a soak ended: all seeds have run, or it reached its limit of time or of violations. */
export type SoakEnd = 'seeds' | 'time' | 'violations';

/** The totals of a soak. */
export interface SoakSummary {
  readonly seeds: number;
  /** Number of requested seeds. `seeds` is the number that ran. */
  readonly wanted: number;
  readonly end: SoakEnd;
  readonly passed: number;
  readonly realMs: number;
  readonly virtualMs: number;
  /** Seeds that violated a rule, by rule, most frequent first. */
  readonly rules: readonly { readonly rule: string; readonly seeds: readonly number[] }[];
  readonly profiles: readonly (Readonly<Record<(typeof PROFILE_COUNTERS)[number], number>> & {
    readonly profile: string;
    readonly runs: number;
    readonly virtualMs: number;
    readonly realMs: number;
  })[];
  /** The sum of each count over all seeds. */
  readonly counts: Readonly<Record<string, number>>;
  readonly violated: readonly SoakResult[];
}

/** Computes the totals. `realMs` is the time from the start of the first seed to the end of the last one. */
export function summarise(results: readonly SoakResult[], wanted: number, realMs: number, end: SoakEnd): SoakSummary {
  const violated = results.filter(({ verdict }) => verdict === 'violated').sort((a, b) => a.seed - b.seed);
  const byRule = Map.groupBy(violated, ({ violation }) => violation?.rule ?? '');
  const byProfile = Map.groupBy(results, ({ profile }) => profile);
  const sum = (group: readonly SoakResult[], figure: (result: SoakResult) => number): number =>
    group.reduce((total, result) => total + figure(result), 0);
  const names = [...new Set(results.flatMap(({ counts }) => Object.keys(counts)))];
  return {
    seeds: results.length,
    wanted,
    end,
    passed: results.length - violated.length,
    realMs: Math.round(realMs),
    virtualMs: sum(results, ({ virtualMs }) => virtualMs),
    rules: [...byRule]
      .map(([rule, group]) => ({ rule, seeds: group.map(({ seed }) => seed) }))
      .sort((a, b) => b.seeds.length - a.seeds.length),
    profiles: [...byProfile.keys()].sort().map((profile) => {
      const group = byProfile.get(profile) ?? [];
      const count = (name: string): number => sum(group, ({ counts }) => counts[name] ?? 0);
      return {
        profile,
        runs: group.length,
        virtualMs: sum(group, ({ virtualMs }) => virtualMs),
        realMs: sum(group, (result) => result.realMs),
        faults: count('faults'),
        elections: count('elections'),
        entries: count('entries'),
        operations: count('operations'),
        unanswered: count('unanswered'),
        vmCopiesAtOnce: count('vmCopiesAtOnce'),
      };
    }),
    counts: Object.fromEntries(names.map((name) => [name, sum(results, ({ counts }) => counts[name] ?? 0)])),
    violated,
  };
}

/** One line: progress, speed, and the estimated time left. */
export function describeProgress(summary: SoakSummary): string {
  const { seeds, wanted, realMs, passed } = summary;
  const remainingMs = seeds === 0 ? Number.POSITIVE_INFINITY : (realMs / seeds) * (wanted - seeds);
  const violatedCount = seeds - passed;
  return `${describeRate(summary)}${violatedCount > 0 ? `, ${violatedCount} violated` : ''}, ${seeds === wanted ? 'done' : `${formatDuration(remainingMs)} to go`}`;
}

/** One violation as soon as it is found: its rule, the evidence, and the command that repeats it. */
export function describeViolation({ seed, violation, replay }: SoakResult): string {
  const message = violation?.message ?? '';
  const shown = message.length > MESSAGE_SHOWN ? `${message.slice(0, MESSAGE_SHOWN)}...` : message;
  return `seed ${seed}: ${violation?.rule}: ${shown}\n  ${replay ?? ''}`;
}

const END_NOTES: Readonly<Record<SoakEnd, string>> = {
  seeds: '',
  time: ' (time limit reached)',
  violations: ' (limit of violations reached)',
};

/** The summary as text. */
export function describeSummary(summary: SoakSummary): string {
  const { seeds, passed, end, rules, profiles, violated } = summary;
  const lines = [`${describeRate(summary)}${END_NOTES[end]}: ${passed} passed, ${seeds - passed} violated`];
  for (const { rule, seeds } of rules) {
    lines.push(`  ${rule}: seeds ${firstFew(seeds, SEEDS_SHOWN)}`);
  }
  for (const { profile, runs, virtualMs, realMs, ...figures } of profiles) {
    const counts = PROFILE_COUNTERS.map((name) => `${name} ${figures[name]}`).join(', ');
    lines.push(
      `  ${profile.padEnd(12)} ${runs} runs, ${counts}, ${Math.round(virtualMs / Math.max(1, realMs))} times real time`,
    );
  }
  const first = violated[0]?.replay;
  if (first !== undefined) {
    lines.push(
      `explain: ${first.replace(' replay ', ' explain ')}`,
      `shrink:  ${first.replace(' replay ', ' shrink ')}`,
    );
  }
  return lines.join('\n');
}

/** Formats the number of finished seeds and the speed of the simulation. */
function describeRate({ seeds, wanted, realMs, virtualMs }: SoakSummary): string {
  const seconds = Math.max(1, realMs) / 1_000;
  return (
    `${seeds} of ${wanted} seeds in ${formatDuration(realMs)}, ${(seeds / seconds).toFixed(1)} seeds per s, ` +
    `${(virtualMs / 1_000 / seconds).toFixed(0)} virtual s per s`
  );
}

function formatDuration(ms: number): string {
  if (!Number.isFinite(ms)) return 'an unknown time';
  const seconds = Math.round(ms / 1_000);
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7_200 ? `${Math.floor(seconds / 60)} min ${seconds % 60} s` : `${(seconds / 3_600).toFixed(1)} h`;
}
