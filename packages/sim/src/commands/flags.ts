/** Flags that select a run, for all commands that run a world. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Command } from 'commander';
import { parseSchedule, type TimedFault } from '../faults/fault.ts';
import { WORKLOADS } from '../workloads/workloads.ts';
import { type Case, readCase } from './case-file.ts';
import { checkFaultHosts } from './fault-hosts.ts';
import { readInput } from './input-file.ts';
import { fixRequest, HOSTS_AUTO_MAX, parseDuration, parseHosts, parseSeed, type RunRequest } from './run-options.ts';

/** Flags that select runs. They have no defaults here, so that given flags can be recognised. */
export interface RunFlags {
  readonly hosts?: string;
  readonly duration?: string;
  readonly profile?: string;
  readonly workload?: string;
  readonly faults?: string;
  readonly planted?: string;
  readonly json?: boolean;
}

/** Like {@link RunFlags}, for one run. */
export interface OneRunFlags extends RunFlags {
  readonly seed?: string;
  readonly case?: string;
}

/** Adds the flags of {@link RunFlags}. */
export function withRunFlags(command: Command): Command {
  return command
    .option('--hosts <n>', 'number of hosts, or auto: 3 or 5 depending on the seed (default: auto)')
    .option('--duration <time>', 'duration of load and faults (default: 60s)')
    .option(
      '--profile <name>',
      'links, disks, clocks and fault rates: a name, a file, or auto to choose by the seed (default: auto)',
    )
    .option('--workload <name>', 'what clients do, or auto to choose by the seed (default: auto)')
    .option('--faults <file>', 'file with faults, instead of random ones')
    .option('--planted <name>', 'plant a bug')
    .option('--json', 'print the result as JSON');
}

/** Adds the flags of {@link OneRunFlags}. */
export function withOneRunFlags(command: Command): Command {
  return withRunFlags(command.option('--seed <n>', 'the seed (default: 1)')).option(
    '--case <file>',
    'file with a run, from `shrink`, `run --write` or `run --trace`',
  );
}

/** The runs that `flags` select, without their seeds. Throws `N3X_INVALID`. */
export function requestOf(flags: RunFlags): Omit<RunRequest, 'seed'> {
  const { hosts = 'auto', duration = '60s', profile = 'auto', workload = 'auto', faults, planted } = flags;
  const count = parseHosts(hosts);
  const hostsMayJoin = workload === 'auto' || WORKLOADS[workload]?.membership === true;
  const schedule =
    faults === undefined ? undefined : readSchedule(faults, count === 'auto' ? HOSTS_AUTO_MAX : count, hostsMayJoin);
  return {
    hosts: count,
    durationMs: parseDuration(duration),
    profile,
    workload,
    ...(schedule === undefined ? {} : { faults: schedule }),
    ...(planted === undefined ? {} : { planted }),
  };
}

function readSchedule(path: string, hosts: number, hostsMayJoin: boolean): readonly TimedFault[] {
  const text = readInput(path);
  try {
    const schedule = parseSchedule(text);
    checkFaultHosts(schedule, hosts, hostsMayJoin);
    return schedule;
  } catch (error) {
    if (error instanceof N3xError) throw new N3xError(error.code, `${path}: ${error.message}`);
    throw error;
  }
}

/** The run that a command works on. */
export interface GivenCase extends Case {
  /** The file that defines it, if any, and the trace in that file. */
  readonly path?: string;
  readonly trace?: readonly string[];
}

/** The run selected by a file or by flags. Throws `N3X_INVALID`. */
export function caseOf(flags: OneRunFlags, file?: string): GivenCase {
  const path = file ?? flags.case;
  if (path === undefined) return { request: fixRequest({ ...requestOf(flags), seed: parseSeed(flags.seed ?? '1') }) };
  const { seed, hosts, duration, profile, workload, faults, planted } = flags;
  const runFlags = { seed, hosts, duration, profile, workload, faults, planted };
  const given = Object.entries(file === undefined ? runFlags : { ...runFlags, case: flags.case });
  const conflictingFlag = given.find(([, value]) => value !== undefined)?.[0];
  if (conflictingFlag !== undefined)
    throw new N3xError(ERROR_CODES.invalid, `${path} already defines the run: remove --${conflictingFlag}`);
  return { ...readCase(path), path };
}
