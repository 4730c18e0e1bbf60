/** Writes README.md and the manual's table from the results in measurements.json. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { amountOf, type Figure } from './figure.ts';
import { usersPageOf } from './headlines.ts';
import { type Part, SECTIONS, type Section } from './sections.ts';

/** One run of a part. */
export interface Result {
  readonly commit: string;
  readonly machine: string;
  /** The program with which the part compares n3x, and its version. */
  readonly peer?: string;
  /** The cores that other programs kept busy, or that a hypervisor withheld. */
  readonly load: string;
  /** How long the run took. */
  readonly seconds?: number;
  readonly figures: readonly Figure[];
}

/** The last result of each part. */
export type Results = Readonly<Partial<Record<string, Result>>>;

/** The pages and their data, from the root of the repository. */
export const FILES = {
  page: 'tests/bench/README.md',
  usersPage: 'docs/reference/measurements.md',
  data: 'tests/bench/measurements.json',
} as const;
/** The highest load at which a result is written. */
export const LOAD_MAX = 0.25;

const HEAD = `# Benchmarks

<!-- Generated from ${FILES.data} and tests/bench/sections.ts. -->

\`npm run bench -- --write\` measures all parts and writes this page. With \`--only PART\` it replaces one section. It needs
root on Debian, and \`etcd\` on \`PATH\`. Without \`--write\` it only prints. \`${FILES.data}\` has more figures.
\`tests/bench/headlines.ts\` chooses those of [the manual's table](../../${FILES.usersPage}).

*Load* is the number of cores that other programs kept busy. The command writes nothing if the load before, during or after
a part is above ${LOAD_MAX}.
`;

function originOf({ machine, commit }: Result): string {
  return `${machine} · commit ${commit}`;
}

/** The machine and commit of all results, if they have the same. */
function commonOrigin(results: Results): string | undefined {
  const [first, ...others] = new Set(Object.values(results).flatMap((result) => (result ? [originOf(result)] : [])));
  return others.length === 0 ? first : undefined;
}

function valueText(figure: Figure): string {
  return figure.aim === undefined ? amountOf(figure) : `${amountOf(figure)} (aim: ${figure.aim})`;
}

/** A figure whose name continues the name before it, such as "writes, p99", joins that row. */
function rowsOf(figures: readonly Figure[]): string[] {
  const rows: { name: string; values: string[] }[] = [];
  for (const figure of figures) {
    const row = rows.at(-1);
    const detail = row && figure.name.startsWith(row.name) && /^[,:] (.+)/.exec(figure.name.slice(row.name.length));
    if (detail) row.values.push(`${detail[1]}: ${valueText(figure)}`);
    else rows.push({ name: figure.name, values: [valueText(figure)] });
  }
  return rows.map(({ name, values }) => `| ${name} | ${values.join('; ')} |`);
}

function sectionText(part: string, section: Section, result: Result | undefined, namesOrigin: boolean): string {
  const { title, about, hidden } = section;
  const command = `\`npm run bench -- --only ${part}\``;
  if (result === undefined) return `## ${title}\n\n${about}\n\n${command} has no recorded result.\n`;
  const { peer, load, figures } = result;
  const rows = rowsOf(figures.filter(({ name }) => hidden?.test(name) !== true));
  const table = ['| | |', '|---|---|', ...rows].join('\n');
  const notes = [command, peer, `load ${load}`, namesOrigin ? originOf(result) : undefined];
  return `## ${title}\n\n${about}\n\n${table}\n\n${notes.filter((note) => note !== undefined).join(' · ')}\n`;
}

/** The whole page. */
export function pageOf(results: Results): string {
  const origin = commonOrigin(results);
  const source =
    origin === undefined
      ? 'Each section ends with its machine and commit. They differ, so compare figures only within a section.\n'
      : `All figures come from one machine and one commit: ${origin}.\n`;
  const sections = Object.entries(SECTIONS).map(([part, section]) =>
    sectionText(part, section, results[part], origin === undefined),
  );
  return [HEAD, source, ...sections].join('\n');
}

/** The results in the repository at `root`. */
export function readResults(root: string): Results {
  return JSON.parse(readFileSync(join(root, FILES.data), 'utf8'));
}

/** Writes both pages. The manual's table stays as it is until its parts are from one machine again. */
export function writePages(root: string, results: Results): void {
  writeFileSync(join(root, FILES.page), pageOf(results));
  const usersPage = usersPageOf(results);
  if (usersPage !== undefined) writeFileSync(join(root, FILES.usersPage), usersPage);
}

/** Replaces the result of one part in the data and the pages. Throws, and writes nothing, if it is not fit for the page. */
export function record(root: string, part: Part, result: Omit<Result, 'load'> & { readonly load: number }): void {
  if (!(result.load <= LOAD_MAX))
    throw new Error(`the load was ${result.load}, above ${LOAD_MAX}: stop other programs`);
  const broken = result.figures.find(({ value }) => !Number.isFinite(value));
  if (broken !== undefined || result.figures.length === 0) throw new Error(`no value for ${broken?.name ?? part}`);
  const results = { ...readResults(root), [part]: { ...result, load: String(result.load) } };
  // One line for each figure.
  const json = JSON.stringify(results, null, 2).replace(/\{\s+"name"[\s\S]*?\n {6}\}/g, (one) =>
    one.replace(/\n\s+/g, ' '),
  );
  writeFileSync(join(root, FILES.data), `${json}\n`);
  writePages(root, results);
}
