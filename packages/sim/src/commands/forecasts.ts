/** The verb `forecasts`: measures how often n3x correctly predicts what a host's death does to a simulated cluster. */
import { RUNS_MAX } from '@n3x/core/api/whatif';
import { type Command, Option } from 'commander';
import { FORECAST_ERRORS, type Trial, trial } from '../whatif/trial.ts';
import { EXIT, type ProgramOutput } from './program-output.ts';
import { parseCount, parseSeeds } from './run-options.ts';

/** Flags of the command. */
export interface ForecastFlags {
  readonly seeds: string;
  readonly runs: string;
  readonly overlook?: string;
}

/** The command fails if the forecasts come true in less than this fraction of the clusters. */
const MIN_CORRECT_FRACTION = 0.95;
/** The two ways of making a forecast. */
const METHODS = ['scheduler', 'simulator'] as const;

/** Adds the flags. */
export function withForecastFlags(command: Command): Command {
  return command
    .option('--seeds <a..b>', 'the seeds of the clusters', '1..200')
    .option('--runs <n>', 'runs of the simulator for each forecast', '5')
    .addOption(
      new Option('--overlook <what>', 'plant an error in the forecasts').choices(Object.keys(FORECAST_ERRORS)),
    );
}

/** Prints every miss and the totals. Returns the exit code. */
export function runForecasts(flags: ForecastFlags, { out }: ProgramOutput): number {
  const [first, last] = parseSeeds(flags.seeds);
  const runs = parseCount(flags.runs, '--runs', RUNS_MAX);
  const trials: Trial[] = [];
  for (let seed = first; seed <= last; seed++) {
    const result = trial(seed, runs, FORECAST_ERRORS[flags.overlook ?? '']);
    trials.push(result);
    for (const method of METHODS) {
      const misses = [...result[method].outcomes, ...result[method].hosts];
      if (misses.length > 0) out(`seed ${seed}, ${method}: ${misses.join('; ')}`);
    }
  }
  const sum = (key: keyof Trial['vms']) => trials.reduce((total, { vms }) => total + vms[key], 0);
  // Group the cases that the trials have exercised, to count the clusters with each.
  const cases = [...Map.groupBy(trials.flatMap((one) => one.had).sort(), (word) => word)];
  out(`${trials.length} clusters, ${sum('interrupted')} interrupted VMs`);
  out(`clusters by case: ${cases.map(([word, { length }]) => `${word} ${length}`).join(', ')}`);
  const correctFractions = METHODS.map((method) => {
    const right = trials.filter((one) => one[method].outcomes.length === 0);
    const exact = right.filter((one) => one[method].hosts.length === 0).length;
    out(
      `${method}: every outcome held in ${right.length} of ${trials.length} clusters, and also every host in ${exact}`,
    );
    return exact / trials.length;
  });
  out(`simulator: ${sum('inTime')} of ${sum('timed')} VMs were ready again within their range`);
  return Math.min(...correctFractions) >= MIN_CORRECT_FRACTION ? EXIT.passed : EXIT.violated;
}
