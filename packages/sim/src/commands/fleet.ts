/** The verb `fleet`: overloads a fleet (a large simulated cluster) with a fault, and prints how it recovers. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Command } from 'commander';
import { FLEET_FAULTS, type FleetFault } from '../fleet/faults.ts';
import { type TrialResult, tryFleet } from '../fleet/trial.ts';
import { needsThread, plantedBug, runPlanted } from './planted.ts';
import { EXIT, type ProgramOutput } from './program-output.ts';
import { parseCount } from './run-options.ts';

/** The minimum and maximum number of hosts. Agents use relays from 17 hosts on, and a cluster takes at most 1,000. */
const HOST_RANGE = { least: 17, most: 1_000 };

export interface FleetFlags {
  readonly fault: string;
  readonly hosts: string;
  readonly seed: string;
  readonly oneMachine?: boolean;
  readonly planted?: string;
  readonly json?: boolean;
}

/** Adds the flags of {@link FleetFlags}. */
export function withFleetFlags(command: Command): Command {
  return command
    .option('--fault <name>', 'the fault of the fleet, or all', 'all')
    .option('--hosts <n>', 'number of hosts, three of them servers', '200')
    .option('--seed <n>', 'the seed', '1')
    .option('--one-machine', 'let all hosts share two cores, as in the benchmarks')
    .option('--planted <name>', 'plant a bug')
    .option('--json', 'print JSON, one line per fault');
}

function faultsOf(name: string): [string, FleetFault][] {
  const found = Object.entries(FLEET_FAULTS).filter(([one]) => name === 'all' || one === name);
  if (found.length > 0) return found;
  throw new N3xError(ERROR_CODES.invalid, `unknown fault ${name}: choose all, ${Object.keys(FLEET_FAULTS).join(', ')}`);
}

function describeTrial(name: string, { violation, ...result }: TrialResult): string {
  const costs = `${result.lapses} ended leases, ${result.handshakes} handshakes, ${result.entries} entries, ${result.elections} elections`;
  if (violation === undefined)
    return `${name}: all leases hold from ${result.recoverySeconds} s after the fault on; ${costs}`;
  return `${name}: VIOLATED ${violation.rule}: ${violation.message}; ${costs}`;
}

/** Runs one trial for each selected fault. Returns the exit code. */
export async function runFleet(flags: FleetFlags, args: readonly string[], output: ProgramOutput): Promise<number> {
  const faults = faultsOf(flags.fault);
  const options = {
    hosts: parseCount(flags.hosts, '--hosts', HOST_RANGE.most, HOST_RANGE.least),
    seed: parseCount(flags.seed, '--seed', Number.MAX_SAFE_INTEGER, 0),
    oneMachine: flags.oneMachine,
  };
  const bug = flags.planted === undefined ? undefined : plantedBug(flags.planted);
  // A bug with `make` tampers with a host's inputs and outputs instead of rewriting the source.
  if (bug?.make !== undefined) {
    const message = `${bug.name} is planted between a loop and its world, so fleet cannot use it: use run`;
    throw new N3xError(ERROR_CODES.invalid, message);
  }
  if (bug !== undefined && needsThread(bug)) return await runPlanted(args, bug, output);
  let code: number = EXIT.passed;
  for (const [name, fault] of faults) {
    const result = tryFleet(fault, options);
    output.out(flags.json === true ? JSON.stringify({ fault: name, ...result }) : describeTrial(name, result));
    if (result.violation !== undefined) code = EXIT.violated;
  }
  return code;
}
