/**
 * Defines the command line of n3x-sim. Exit codes: 0 every run passed, 1 a rule was violated or a planted bug was
 * missed, 2 wrong usage, 3 the simulator itself failed.
 */

import { buffer } from 'node:stream/consumers';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { Command, CommanderError } from 'commander';
import manifest from '../package.json' with { type: 'json' };
import { runExplain } from './commands/explain.ts';
import { type ExploreFlags, runExplore, withExploreFlags } from './commands/explore.ts';
import { caseOf, type GivenCase, type OneRunFlags, withOneRunFlags, withRunFlags } from './commands/flags.ts';
import { type FleetFlags, runFleet, withFleetFlags } from './commands/fleet.ts';
import { type ForecastFlags, runForecasts, withForecastFlags } from './commands/forecasts.ts';
import { describeListing, listing } from './commands/list.ts';
import { type MutantFlags, runMutants } from './commands/mutants.ts';
import { needsThread, plantedBug, runPlanted } from './commands/planted.ts';
import { EXIT, type ProgramOutput } from './commands/program-output.ts';
import { type RunOutputFlags, runReplay, runRun } from './commands/run.ts';
import { runShrink, type ShrinkFlags } from './commands/shrink.ts';
import { runSoak, type SoakFlags } from './commands/soak.ts';
import { replyTo } from './commands/whatif.ts';

function withOutputFlags(command: Command): Command {
  return command
    .option('--html <file>', 'write a page that shows the run: hosts over time, messages, faults, clients')
    .option('--trace <file>', 'write the trace, for `replay` to compare with')
    .option('--history <file>', 'write the requests and answers of clients, one JSON object per line')
    .option('--write <file>', 'write the run as data, with all its faults and operations');
}

/** Executes `args`. Returns the exit code. */
export async function run(args: readonly string[], output: ProgramOutput): Promise<number> {
  let code: number = EXIT.passed;
  const program = new Command('n3x-sim')
    .description('runs n3x clusters in virtual time, with faults drawn from a seed')
    .version(manifest.version)
    .addHelpText(
      'after',
      "\nExit codes: 0 passed, 1 a rule was violated or a planted bug was missed, 2 wrong usage, 3 the simulator failed.\nThe repository's folder docs/internals has more.",
    )
    .exitOverride()
    .configureOutput({
      writeOut: (text) => output.out(text.trimEnd()),
      writeErr: (text) => output.err(text.trimEnd()),
    });
  /**
   * Loads the run that the flags or the file select, and executes `verb` on it. Uses a separate thread if a bug must be
   * planted in the core.
   */
  const withCase = async (flags: OneRunFlags, file: string | undefined, verb: (givenCase: GivenCase) => number) => {
    const givenCase = caseOf(flags, file);
    const { planted } = givenCase.request;
    const bug = planted === undefined ? undefined : plantedBug(planted);
    code = bug !== undefined && needsThread(bug) ? await runPlanted(args, bug, output) : verb(givenCase);
  };
  const oneRunCommand = (name: string, summary: string): Command =>
    withOneRunFlags(program.command(name).description(summary));
  withOutputFlags(oneRunCommand('run', 'run one seed')).action((flags: RunOutputFlags) =>
    withCase(flags, undefined, (givenCase) => runRun(givenCase, flags, output)),
  );
  withOutputFlags(oneRunCommand('replay', 'repeat one seed and print its trace, or compare it with a trace file'))
    .argument('[file]', 'a case or a trace')
    .action((file: string | undefined, flags: RunOutputFlags) =>
      withCase(flags, file, (givenCase) => runReplay(givenCase, flags, output)),
    );
  oneRunCommand('shrink', 'find the smallest run that still violates the same rule')
    .argument('[file]', 'a case or a trace')
    .option('--runs <n>', 'maximum number of runs', '3000')
    .option('--time <time>', 'time limit', '10m')
    .option('--write <file>', 'file for the case (default: n3x-sim-SEED.case.json)')
    .action((file: string | undefined, flags: ShrinkFlags) =>
      withCase(flags, file, (givenCase) => runShrink(givenCase, flags, output)),
    );
  oneRunCommand(
    'explain',
    'explain how a run came to violate a rule: its last events, and the messages between the hosts',
  )
    .argument('[file]', 'a case or a trace')
    .action((file: string | undefined, flags: OneRunFlags) =>
      withCase(flags, file, (givenCase) => runExplain(givenCase, flags, output)),
    );
  withRunFlags(program.command('soak').description('run many seeds').option('--seeds <a..b>', 'the seeds', '1..100'))
    .option('--jobs <n>', 'threads', '1')
    .option('--time <time>', 'start no new seed after this time (default: 24h)')
    .option('--violations <n>', 'start no new seed after this many violations', '10')
    .action(async (flags: SoakFlags) => {
      code = await runSoak(flags, output);
    });
  program
    .command('mutants')
    .description('search for the planted bugs, and print which checker finds each within how many seeds')
    .option('--only <name...>', 'only these', [])
    .option('--searches <n>', 'searches per bug, from different seeds (default: 5; with --check 1)')
    .option('--jobs <n>', 'threads', '1')
    .option('--check [part]', 'check only a part of the bugs, such as 2/6 or the usual part, and print no table')
    .option('--write <file>', 'write the table between its marks in this file')
    .option('--json', 'as JSON')
    .action(async (flags: MutantFlags) => {
      code = await runMutants(flags, output);
    });
  withExploreFlags(
    program.command('explore').description('explore everything that can happen to a small Raft group, within bounds'),
  ).action(async (flags: ExploreFlags) => {
    code = await runExplore(flags, args, output);
  });
  withFleetFlags(
    program.command('fleet').description('overload a cluster of up to 1,000 hosts, whose work takes processor time'),
  ).action(async (flags: FleetFlags) => {
    code = await runFleet(flags, args, output);
  });
  program
    .command('whatif')
    .description('simulate a real cluster for `n3xctl whatif`, which sends it on standard input')
    .action(async () => {
      output.out(JSON.stringify(replyTo(process.stdin.isTTY ? Buffer.of() : await buffer(process.stdin))));
    });
  withForecastFlags(
    program.command('forecasts').description('let a host die in many clusters, and print how often its forecast held'),
  ).action((flags: ForecastFlags) => {
    code = runForecasts(flags, output);
  });
  program
    .command('list')
    .description('list profiles, workloads, planted bugs and checked rules')
    .option('--json', 'as JSON')
    .action((flags: { json?: boolean }) =>
      output.out(flags.json === true ? JSON.stringify(listing()) : describeListing()),
    );
  try {
    await program.parseAsync(args, { from: 'user' });
    return code;
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.passed : EXIT.usage;
    output.err(describeError(error));
    return error instanceof N3xError ? EXIT.usage : EXIT.failed;
  }
}
