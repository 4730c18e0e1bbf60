/** Formats the result of a run, for people and for programs. */
import { formatFault } from '../faults/fault.ts';
import type { RunOptions, RunResult } from '../simulator.ts';
import type { FixedRequest } from './run-options.ts';

/** The parts that identify a run on a command line. */
type RunIdentity = Pick<RunOptions, 'seed' | 'hosts' | 'durationMs'> & {
  readonly profile: string | RunOptions['profile'];
  readonly workload: string | RunOptions['workload'];
} & Partial<Pick<FixedRequest, 'planted'>>;

function nameOf(named: string | { readonly name: string }): string {
  return typeof named === 'string' ? named : named.name;
}

/** The flags that select a run. They do not cover faults and operations given as data, which are in a file. */
export function runFlags({ seed, hosts, durationMs, profile, workload, planted }: RunIdentity): string {
  const parts = [`--seed ${seed}`, `--hosts ${hosts}`, `--duration ${durationMs}ms`];
  parts.push(`--profile ${nameOf(profile)}`, `--workload ${nameOf(workload)}`);
  if (planted !== undefined) parts.push(`--planted ${planted}`);
  return parts.join(' ');
}

/** The command that repeats a run. */
export function replayCommand(named: RunIdentity): string {
  return `n3x-sim replay ${runFlags(named)}`;
}

/** A result as plain data. */
export function resultJson(
  options: RunOptions,
  result: RunResult,
  realMs: number,
  planted?: string,
): Record<string, unknown> {
  const { faults, history, ...rest } = result;
  const named = { ...options, ...(planted === undefined ? {} : { planted }) };
  return {
    ...rest,
    hosts: options.hosts,
    profile: options.profile.name,
    workload: options.workload.name,
    realMs: Math.round(realMs),
    speed: speed(result, realMs),
    ...(result.verdict === 'passed' ? {} : { faults: faults.map(formatFault), replay: replayCommand(named) }),
  };
}

/** Virtual seconds per real second. */
export function speed({ virtualMs }: Pick<RunResult, 'virtualMs'>, realMs: number): number {
  return Math.round(virtualMs / Math.max(1, realMs));
}

/** Maximum number of listed faults of a violated run. `explain` tells which ones matter. */
const FAULTS_SHOWN = 20;

/** A result in a few lines. `repeat` is the command that repeats the run. */
export function describeResult(
  options: RunOptions,
  result: RunResult,
  realMs: number,
  repeat = replayCommand(options),
): string {
  const { seed, violation, counts, virtualMs, convergedAfterMs } = result;
  const heading = `seed ${seed}: ${options.hosts} hosts, profile ${options.profile.name}, workload ${options.workload.name}`;
  const lines = [heading];
  if (violation === undefined)
    lines.push(`passed; settled ${((convergedAfterMs ?? 0) / 1_000).toFixed(1)} s after the last fault`);
  else {
    lines.push(`VIOLATED ${violation.rule} at ${(violation.atMs / 1_000).toFixed(3)} s`, `  ${violation.message}`);
    // The times of faults count from `workAtMs`, the end of the run's setup.
    const earlierFaults = result.faults.filter(({ atMs }) => atMs <= violation.atMs - result.workAtMs);
    const shown = earlierFaults.slice(-FAULTS_SHOWN);
    const which = shown.length < earlierFaults.length ? `, the last ${shown.length} of ${earlierFaults.length}` : '';
    lines.push(`faults until then${which}:`, ...shown.map((fault) => `  ${formatFault(fault)}`));
    lines.push(
      `repeat:  ${repeat}`,
      `explain: ${repeat.replace(' replay ', ' explain ')}`,
      `shrink:  ${repeat.replace(' replay ', ' shrink ')}`,
    );
  }
  lines.push(
    Object.entries(counts)
      .map(([name, value]) => `${name} ${value}`)
      .join(', '),
    `digest ${result.digest}; ${(virtualMs / 1_000).toFixed(1)} virtual s in ${(realMs / 1_000).toFixed(2)} s: ${speed(result, realMs)} times real time`,
  );
  return lines.join('\n');
}
