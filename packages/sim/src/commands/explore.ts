/** The verb `explore`: searches all states that a small Raft group can reach, within bounds. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Command } from 'commander';
import { DEFECTS } from '../explore/defects.ts';
import { type Exploration, explore } from '../explore/explore.ts';
import { describeStep } from '../explore/node-input.ts';
import { pathScript } from '../explore/path-script.ts';
import { BUDGET_MAX, BUDGETS, type Budget, type Scenario } from '../explore/scenario.ts';
import { SCENARIOS } from '../explore/scenarios.ts';
import { checkOutputs, writeOutput } from './input-file.ts';
import { needsThread, plantedBug, runPlanted } from './planted.ts';
import { EXIT, type ProgramOutput } from './program-output.ts';
import { parseCount, parseDuration } from './run-options.ts';

/** The flag name of each budget, which limits how often one kind of step may occur on a path. */
const BUDGET_FLAGS: Readonly<Record<Budget, string>> = {
  elections: 'terms',
  proposals: 'proposals',
  beats: 'beats',
  duplicates: 'duplicates',
  drops: 'drops',
  crashes: 'crashes',
  changes: 'changes',
  reads: 'reads',
  compactions: 'compactions',
  transfers: 'transfers',
};

export interface ExploreFlags extends Partial<Record<string, string | boolean>> {
  readonly scenario: string;
  readonly depth?: string;
  readonly maxStates: string;
  readonly time?: string;
  readonly nodes?: string;
  readonly inFlight?: string;
  readonly planted?: string;
  readonly script?: string;
  readonly json?: boolean;
}

/** Adds the flags of {@link ExploreFlags}. */
export function withExploreFlags(command: Command): Command {
  command
    .option('--scenario <name>', 'scenario to explore, or all', 'all')
    .option('--depth <n>', 'maximum number of steps from the start (default: no limit)')
    .option('--max-states <n>', 'maximum number of states per scenario', '1000000')
    .option('--time <time>', 'time limit per scenario')
    .option('--nodes <n>', 'number of nodes, all voters (default: by the scenario)')
    .option('--in-flight <n>', 'maximum number of messages in flight (default: by the scenario)')
    .option('--planted <name>', 'plant a bug')
    .option('--script <file>', 'write the path to a violation as a script for tests/interaction')
    .option('--json', 'print JSON, one line per scenario');
  for (const kind of BUDGETS)
    command.option(`--${BUDGET_FLAGS[kind]} <n>`, `maximum number of ${kind} on a path (default: by the scenario)`);
  return command;
}

/** Explores the selected scenarios, and stops at the first violation. Returns the exit code. */
export async function runExplore(flags: ExploreFlags, args: readonly string[], output: ProgramOutput): Promise<number> {
  const { planted, script } = flags;
  const defect = DEFECTS.find(({ name }) => name === planted);
  if (planted !== undefined && defect === undefined) {
    const bug = plantedBug(planted);
    if (bug.rewrites === undefined)
      throw invalid(`${planted} is planted between a loop and its world, so explore cannot use it: use run`);
    if (needsThread(bug)) return runPlanted(args, bug, output);
  }
  checkOutputs(script);
  let code: number = EXIT.passed;
  for (const scenario of scenariosOf(flags, defect?.scenario)) {
    const startMs = performance.now();
    const limitMs = flags.time === undefined ? Number.POSITIVE_INFINITY : parseDuration(flags.time);
    const result = explore({
      scenario,
      defect,
      maxStates: parseCount(flags.maxStates, '--max-states'),
      depth: flags.depth === undefined ? undefined : parseCount(flags.depth, '--depth'),
      stop: () => performance.now() - startMs > limitMs,
    });
    const seconds = (performance.now() - startMs) / 1_000;
    if (flags.json === true) output.out(JSON.stringify(explorationJson(result, seconds)));
    else output.out(describeExploration(result, seconds));
    const { violation } = result;
    if (violation === undefined) continue;
    code = EXIT.violated;
    if (script === undefined) break;
    const { text } = pathScript(scenario, violation.steps, [`${violation.rule}: ${violation.message}`]);
    writeOutput(script, text);
    break;
  }
  return code;
}

/**
 * The selected scenarios, with bounds from flags. `preferred`, the scenario of a planted bug, replaces `all`. Throws
 * `N3X_INVALID`.
 */
function scenariosOf(flags: ExploreFlags, preferred: string | undefined): Scenario[] {
  const name = flags.scenario === 'all' ? (preferred ?? 'all') : flags.scenario;
  const found = name === 'all' ? Object.values(SCENARIOS) : [SCENARIOS[name] ?? unknownScenario(name)];
  return found.map((scenario) => {
    const budgets = { ...scenario.budgets };
    for (const kind of BUDGETS) {
      const given = flags[BUDGET_FLAGS[kind]];
      if (typeof given === 'string') budgets[kind] = parseBound(BUDGET_FLAGS[kind], given, BUDGET_MAX);
    }
    const inFlight = flags.inFlight === undefined ? scenario.inFlight : parseBound('in-flight', flags.inFlight, 100);
    if (flags.nodes === undefined) return { ...scenario, budgets, inFlight };
    const nodes = parseCount(flags.nodes, '--nodes', 5);
    const voters = Array.from({ length: nodes }, (_, i) => i + 1);
    return { ...scenario, budgets, inFlight, nodes, voters };
  });
}

function unknownScenario(name: string): never {
  throw invalid(`unknown scenario ${name}: choose all, ${Object.keys(SCENARIOS).join(', ')}`);
}

function parseBound(flag: string, text: string, max: number): number {
  return parseCount(text, `--${flag}`, max, 0);
}

function invalid(message: string): N3xError {
  return new N3xError(ERROR_CODES.invalid, message);
}

function explorationJson(result: Exploration, seconds: number): Record<string, unknown> {
  const { violation, ...rest } = result;
  const timed = { ...rest, seconds: Math.round(seconds * 10) / 10, statesPerSecond: perSecond(result, seconds) };
  if (violation === undefined) return timed;
  return { ...timed, violation: { ...violation, steps: violation.steps.map(describeStep) } };
}

function perSecond({ states }: Exploration, seconds: number): number {
  return Math.round(states / Math.max(0.001, seconds));
}

/** A result in a few lines. */
function describeExploration(result: Exploration, seconds: number): string {
  const { scenario, states, steps, depth, isComplete, cut, violation } = result;
  const speed = `${states} states and ${steps} steps in ${seconds.toFixed(1)} s, ${perSecond(result, seconds)} states per s`;
  const extent = isComplete ? `complete at depth ${depth}` : `depth ${depth}, not complete`;
  const skippedNote = cut === 0 ? '' : `, ${cut} steps skipped because too many messages were in flight`;
  const line = `${scenario}: ${speed}; ${extent}${skippedNote}`;
  if (violation === undefined) return line;
  const path = violation.steps.map((step, at) => `  ${String(at + 1).padStart(2)}. ${describeStep(step)}`);
  return [line, `VIOLATED ${violation.rule}: ${violation.message}`, ...path].join('\n');
}
