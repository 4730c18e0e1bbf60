/**
 * The verb `mutants`: reports which checker finds each planted bug (a deliberate bug, also called a mutant or
 * mutation), and after how many seeds.
 */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { MUTATIONS } from '../mutations/mutants.ts';
import type { Mutation } from '../mutations/mutation.ts';
import { search } from '../mutations/search.ts';
import { readInput, writeOutput } from './input-file.ts';
import { plantedBug } from './planted.ts';
import { EXIT, type ProgramOutput } from './program-output.ts';
import { JOBS_MAX, parseCount } from './run-options.ts';

/** The results of the searches for one planted bug. */
export interface MutantReport {
  readonly name: string;
  readonly summary: string;
  /** Number of seeds within which a search must find the bug. */
  readonly budget: number;
  /** The profile and workload of the searches. */
  readonly where: string;
  /** Seeds that each search needed. Null where it did not find the bug. */
  readonly seeds: readonly (number | null)[];
  /** The violated rules, most frequent first. */
  readonly rules: readonly string[];
}

/** Distance between the first seeds of two searches. */
const SEED_GAP = 1_000;

/**
 * Searches for one planted bug `searches` times, each time from other seeds. Rejects when the planted code never runs.
 */
export async function searchMutant(mutation: Mutation, searches: number): Promise<MutantReport> {
  const firstSeeds = Array.from({ length: searches }, (_, at) => 1 + at * SEED_GAP);
  const results = await search(mutation, firstSeeds);
  const countsByRule = new Map<string, number>();
  for (const { found } of results) {
    if (found !== undefined) countsByRule.set(found.rule, (countsByRule.get(found.rule) ?? 0) + 1);
  }
  const { name, summary, budget, profile = 'hostile', workload } = mutation;
  return {
    name,
    summary,
    budget,
    where: `${mutation.fleet === undefined ? profile : 'fleet'}, ${workload}`,
    seeds: results.map(({ found, seeds }) => (found === undefined ? null : seeds)),
    rules: [...countsByRule].sort(([, a], [, b]) => b - a).map(([rule]) => rule),
  };
}

/** Searches for each of `mutations` on `jobs` threads. The reports have the order of the bugs. */
export async function searchMutants(
  mutations: readonly Mutation[],
  { searches, jobs, onReport }: { searches: number; jobs: number; onReport: (report: MutantReport) => void },
): Promise<readonly MutantReport[]> {
  const reports: MutantReport[] = [];
  let next = 0;
  const work = async (): Promise<void> => {
    for (let at = next++; at < mutations.length; at = next++) {
      const mutation = mutations[at];
      if (mutation === undefined) return;
      const report = await searchMutant(mutation, searches);
      reports[at] = report;
      onReport(report);
    }
  };
  await Promise.all(Array.from({ length: jobs }, work));
  return reports;
}

/** Whether every search found its bug. */
export function allFound(reports: readonly MutantReport[]): boolean {
  return reports.every(({ seeds }) => seeds.every((used) => used !== null));
}

/** The planted bugs selected by `only`, or all. Throws `N3X_INVALID` for an unknown name. */
export function chooseMutants(only: readonly string[]): readonly Mutation[] {
  for (const name of only) plantedBug(name);
  return only.length === 0 ? MUTATIONS : MUTATIONS.filter(({ name }) => only.includes(name));
}

/**
 * Part `part` of `parts` of the planted bugs, counted from 1. Consecutive bugs are in different parts, so that each
 * part has some of every kind.
 */
export function partOf(mutations: readonly Mutation[], part: number, parts: number): readonly Mutation[] {
  return mutations.filter((_, at) => at % parts === part - 1);
}

/** The reports as a Markdown table. */
export function mutantTable(reports: readonly MutantReport[]): string {
  const rows = reports.map(({ name, summary, where, seeds, rules, budget }) => {
    const found = seeds.filter((used) => used !== null).sort((a, b) => a - b);
    const median = found[Math.floor((found.length - 1) / 2)] ?? '-';
    const missed = seeds.length - found.length;
    const shown = `${median}${missed > 0 ? ` (missed ${missed} of ${seeds.length})` : ''}`;
    return `| \`${name}\` | ${summary} | ${where} | ${rules.join(', ')} | ${shown} | ${budget} |`;
  });
  return [
    '| Planted bug | What is wrong | Profile, workload | Found by | Median seeds | Budget |',
    '| --- | --- | --- | --- | --- | --- |',
    ...rows,
  ].join('\n');
}

const BEGIN = '<!-- planted bugs: begin -->';
const END = '<!-- planted bugs: end -->';

/** The text of a file before and after the table. Throws `N3X_INVALID` when the file has no marks for one. */
function readAroundTable(path: string): readonly [before: string, after: string] {
  const text = readInput(path);
  const begin = text.indexOf(BEGIN);
  const end = text.indexOf(END);
  if (begin < 0 || end < begin) {
    throw new N3xError(ERROR_CODES.invalid, `${path} has no place for the table: add the lines ${BEGIN} and ${END}`);
  }
  return [text.slice(0, begin + BEGIN.length), text.slice(end)];
}

/**
 * Writes the table into a file, between its two marks. Throws `N3X_INVALID` when they are missing, or the file is not
 * writable.
 */
export function writeTable(path: string, table: string): void {
  const [before, after] = readAroundTable(path);
  writeOutput(path, `${before}\n${table}\n${after}`);
}

/** Flags of `mutants`. */
export interface MutantFlags {
  readonly only: readonly string[];
  readonly searches?: string;
  readonly jobs: string;
  /** Searches only for a part of the bugs, such as `2/6`, and prints no table. True selects the default part. */
  readonly check?: string | true;
  /** The file into which the table is written. */
  readonly write?: string;
  readonly json?: boolean;
}

/** `mutants`: searches, and prints a table of the results. */
export async function runMutants(flags: MutantFlags, { out, err }: ProgramOutput): Promise<number> {
  const { check, write, json } = flags;
  const searches = parseCount(flags.searches ?? (check === undefined ? '5' : '1'), '--searches');
  const jobs = parseCount(flags.jobs, '--jobs', JOBS_MAX);
  const chosen = chooseMutants(flags.only);
  const [part, parts] = check === undefined ? [1, 1] : parsePart(check === true ? DEFAULT_PART : check);
  // Searches take minutes, so report a missing place for the table first.
  if (write !== undefined) readAroundTable(write);
  if (check !== undefined) err(`part ${part} of ${parts}`);
  const reports = await searchMutants(partOf(chosen, part, parts), {
    searches,
    jobs,
    onReport: ({ name, seeds, rules }) =>
      err(`${name}: ${seeds.map((used) => used ?? 'missed').join(' ')} seeds, ${rules.join(', ')}`),
  });
  if (write !== undefined) writeTable(write, mutantTable(reports));
  else if (json === true) out(JSON.stringify(reports));
  else if (check === undefined) out(mutantTable(reports));
  return allFound(reports) ? EXIT.passed : EXIT.violated;
}

/** The part of the planted bugs that `--check` searches for by default. */
const DEFAULT_PART = '1/8';

/** Parses a part such as `2/6`. Throws `N3X_INVALID`. */
export function parsePart(check: string): readonly [part: number, parts: number] {
  const match = /^(\d+)\/(\d+)$/.exec(check);
  const part = Number(match?.[1]);
  const parts = Number(match?.[2]);
  if (match === null || part < 1 || part > parts) {
    throw new N3xError(ERROR_CODES.invalid, `${check} is not a part: write it like 2/6`);
  }
  return [part, parts];
}
