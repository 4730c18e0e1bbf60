/** The stored results of test runs: one JSON file per run, in a folder that Git ignores. */
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from './suites.ts';

const DIRECTORY = join(ROOT, '.test-results');
const RUNS_KEPT = 100;

/** The result of a test file, or of a check such as the linter. */
export interface FileRecord {
  readonly name: string;
  /** `stopped`: the run ended before the file did. */
  readonly result: 'passed' | 'failed' | 'stopped';
  /** Numbers of tests. */
  readonly passed: number;
  readonly failed: number;
  readonly wallMs: number;
  /** User and system time, with that of the child processes that were waited for. Null after a kill. */
  readonly cpuMs: number | null;
}

/** A run of a suite, or one round of the nightly suite. */
export interface RunRecord {
  readonly suite: string;
  /** The files and folders that were asked for. Empty for the whole suite. */
  readonly selected: readonly string[];
  /** ISO 8601. */
  readonly startedAt: string;
  readonly seed: number;
  readonly wallMs: number;
  readonly files: readonly FileRecord[];
}

function names(directory: string): string[] {
  mkdirSync(directory, { recursive: true });
  return readdirSync(directory)
    .filter((name) => name.endsWith('.json'))
    .sort();
}

/** Writes or replaces the file of this run, and returns its path. Removes the oldest ones beyond a limit. */
export function writeResults(run: RunRecord, directory = DIRECTORY): string {
  const name = `${run.startedAt.replaceAll(':', '-')}-${run.suite}.json`;
  const others = names(directory).filter((other) => other !== name);
  for (const old of others.slice(0, 1 - RUNS_KEPT)) rmSync(join(directory, old), { force: true });
  const path = join(directory, name);
  writeFileSync(`${path}.tmp`, `${JSON.stringify(run, null, 2)}\n`);
  renameSync(`${path}.tmp`, path);
  return path;
}

/** All stored runs, oldest first. */
export function readResults(directory = DIRECTORY): RunRecord[] {
  return names(directory).map((name) => JSON.parse(readFileSync(join(directory, name), 'utf8')) as RunRecord);
}
