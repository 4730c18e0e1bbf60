/** What the stored runs prove about today's tests. */
import type { FileRecord, RunRecord } from './results.ts';

/** The key of each test file or check, by its name. */
export type Keys = ReadonlyMap<string, string>;

/** The stored results, compared with today's keys. */
export class Passes {
  readonly #keys: Keys;
  readonly #records: ReadonlyMap<string, readonly (FileRecord & { readonly run: RunRecord })[]>;

  /** `runs` begins with the oldest. */
  constructor(runs: readonly RunRecord[], keys: Keys) {
    this.#keys = keys;
    const records = runs.flatMap((run) => run.files.map((file) => ({ ...file, run })));
    this.#records = Map.groupBy(records, ({ name }) => name);
  }

  /** Whether the last complete run of a file with today's inputs has passed. */
  has(name: string): boolean {
    return this.#verdict(name)?.result === 'passed';
  }

  /** The wall time of a file's last pass, with any inputs. 0 if it has none. */
  durationMs(name: string): number {
    return this.#records.get(name)?.findLast(({ result }) => result === 'passed')?.wallMs ?? 0;
  }

  /** A line for each file without a pass, and notes about failures that a pass must not hide. */
  verify(): { readonly problems: string[]; readonly notes: string[] } {
    const problems: string[] = [];
    const notes = new Set<string>();
    for (const name of this.#keys.keys()) {
      const verdict = this.#verdict(name);
      const results = this.#current(name).map(({ result }) => result);
      if (verdict?.result !== 'passed') {
        problems.push(`${verdict?.result ?? results.at(-1) ?? 'missing'}: ${name}`);
        continue;
      }
      if (results.includes('failed')) notes.add(`passed after a failure: ${name}`);
      const { files, startedAt } = verdict.run;
      for (const other of files.filter(({ key, result }) => key === undefined && result === 'failed')) {
        notes.add(`in the run of ${startedAt}: ${other.name}`);
      }
    }
    return { problems, notes: [...notes] };
  }

  #current(name: string) {
    return (this.#records.get(name) ?? []).filter(({ key }) => key !== undefined && key === this.#keys.get(name));
  }

  #verdict(name: string) {
    return this.#current(name).findLast(({ result }) => result === 'passed' || result === 'failed');
  }
}
