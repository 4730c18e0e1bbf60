/** The stored results of test runs: one JSON file per run, in a folder that Git ignores. */
import { existsSync, globSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { ROOT } from './suites.ts';

const DIRECTORY = join(ROOT, '.test-results');
const RUNS_KEPT = 100;

const fileSchema = z.object({
  name: z.string(),
  /** The key of its inputs. A failure that belongs to no file has none. */
  key: z.string().optional(),
  /** `stopped`: the run ended before the file did. `left out`: the machine cannot run it. */
  result: z.enum(['passed', 'failed', 'stopped', 'left out']),
  /** Numbers of tests. */
  passed: z.number(),
  failed: z.number(),
  wallMs: z.number(),
  /** User and system time, with that of the child processes that were waited for. Null after a kill. */
  cpuMs: z.number().nullable(),
});

/** The result of a test file, or of a check such as the linter. */
export type FileRecord = Readonly<z.infer<typeof fileSchema>>;

const runSchema = z.object({
  suite: z.string(),
  /** The files and folders that were asked for. Empty for the whole suite. */
  selected: z.array(z.string()).readonly(),
  /** ISO 8601. */
  startedAt: z.string(),
  seed: z.number(),
  wallMs: z.number(),
  files: z.array(fileSchema).readonly(),
});

/** A run of a suite, or one round of the nightly suite. */
export type RunRecord = Readonly<z.infer<typeof runSchema>>;

/** The runs with their paths, oldest first. A damaged file, as after a power cut, is skipped with a warning. */
function stored(directory: string): { readonly path: string; readonly run: RunRecord }[] {
  const runs = globSync('*.json', { cwd: directory }).flatMap((name) => {
    const path = join(directory, name);
    try {
      return [{ path, run: runSchema.parse(JSON.parse(readFileSync(path, 'utf8'))) }];
    } catch {
      console.error(`test: cannot read the results in ${path}: copy the file again, or delete it`);
      return [];
    }
  });
  return runs.sort((a, b) => a.run.startedAt.localeCompare(b.run.startedAt));
}

/** Makes room for one run. Beyond the limit, a run stays while it has the last pass or the last failure of a file. */
function prune(directory: string): void {
  const runs = stored(directory);
  const last = new Map<string, string>();
  for (const { path, run } of runs) {
    for (const { name, key, result } of run.files)
      if (key !== undefined) last.set(`${run.suite} ${result} ${name}`, path);
  }
  const needed = new Set(last.values());
  for (const { path } of runs.slice(0, 1 - RUNS_KEPT)) if (!needed.has(path)) rmSync(path, { force: true });
}

/** Writes or replaces the file of this run, and returns its path. Removes old runs beyond a limit. */
export function writeResults(run: RunRecord, directory = DIRECTORY): string {
  const path = join(directory, `${run.startedAt.replaceAll(':', '-')}-${run.suite}.json`);
  mkdirSync(directory, { recursive: true });
  if (!existsSync(path) && readdirSync(directory).length >= RUNS_KEPT) prune(directory);
  writeFileSync(`${path}.tmp`, `${JSON.stringify(run, null, 2)}\n`);
  renameSync(`${path}.tmp`, path);
  return path;
}

/** All stored runs, oldest first. */
export function readResults(directory = DIRECTORY): RunRecord[] {
  return stored(directory).map(({ run }) => run);
}
