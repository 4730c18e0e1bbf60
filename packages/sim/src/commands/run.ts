/**
 * Implements the verbs `run` and `replay`. Both simulate one run, print its result, and can write its details to files.
 */

import { scriptOf } from '../shrink/script.ts';
import { type RunResult, simulate } from '../simulator.ts';
import { pageOfRun } from '../viewer/page-of-run.ts';
import { RunRecorder } from '../viewer/recorder.ts';
import { historyLines } from '../workloads/history-lines.ts';
import { type Case, formatCase, traceHeader } from './case-file.ts';
import { storyOf } from './explain.ts';
import type { GivenCase, OneRunFlags } from './flags.ts';
import { checkOutputs, LineFile, writeOutput } from './input-file.ts';
import { EXIT, type ProgramOutput } from './program-output.ts';
import { describeResult, replayCommand, resultJson } from './report.ts';
import { resolveRequest } from './run-options.ts';

/** Flags of `run` and `replay`. */
export interface RunOutputFlags extends OneRunFlags {
  /** Output files: the clients' requests and answers, the trace, the run as a case file, and an HTML page. */
  readonly history?: string;
  readonly trace?: string;
  readonly write?: string;
  readonly html?: string;
}

/** `run`: one run, without printing its trace. */
export function runRun(givenCase: GivenCase, flags: RunOutputFlags, output: ProgramOutput): number {
  return runCase(givenCase, flags, output);
}

/** `replay`: one run with its trace. If a trace file is given, compares the two. */
export function runReplay(given: GivenCase, flags: RunOutputFlags, output: ProgramOutput): number {
  const { trace: expected, ...found } = given;
  let lineCount = 0;
  // The first difference between the two traces. Line numbers include the header line of the trace file.
  let firstDifference: { line: number; was: string; is: string } | undefined;
  const onLine = (line: string): void => {
    if (flags.json !== true && expected === undefined) output.out(line);
    const was = expected?.[lineCount++];
    if (expected !== undefined && was !== line)
      firstDifference ??= { line: lineCount + 1, was: was ?? 'nothing', is: line };
  };
  const code = runCase(found, flags, output, onLine, () => {
    if (expected === undefined) return {};
    if (lineCount < expected.length)
      firstDifference ??= { line: lineCount + 2, was: expected[lineCount] ?? '', is: 'nothing' };
    return { same: firstDifference === undefined, lines: expected.length };
  });
  if (expected === undefined) return code;
  if (firstDifference === undefined) {
    if (flags.json !== true) output.out(`# the trace is the same in all ${expected.length} lines`);
    return code;
  }
  output.err(
    `the trace differs at line ${firstDifference.line} of ${found.path}:\n  was ${firstDifference.was}\n  is  ${firstDifference.is}`,
  );
  return EXIT.failed;
}

/**
 * Simulates the run, writes the requested files, prints the result and returns the exit code. `onLine` receives each
 * line of the trace. The last parameter is called once after the run, and returns extra fields for the JSON output.
 */
function runCase(
  givenCase: GivenCase,
  flags: RunOutputFlags,
  output: ProgramOutput,
  onLine?: (line: string) => void,
  extraFields: () => Record<string, unknown> = () => ({}),
): number {
  const { request } = givenCase;
  const options = resolveRequest(request);
  checkOutputs(flags.html, flags.history, flags.write);
  const traceFile = flags.trace === undefined ? undefined : new LineFile(flags.trace);
  traceFile?.line(traceHeader(givenCase));
  const traceOptions =
    onLine === undefined && traceFile === undefined
      ? {}
      : {
          onLine: (text: string) => {
            traceFile?.line(text);
            onLine?.(text);
          },
        };
  const recorder = flags.html === undefined ? undefined : new RunRecorder();
  const recorderOptions = recorder === undefined ? {} : { onEvent: recorder.take, onSecond: recorder.sampleVms };
  const wholeHistory = flags.history !== undefined || flags.write !== undefined;
  const startMs = performance.now();
  const result = simulate({ ...options, ...traceOptions, ...recorderOptions, wholeHistory });
  const realMs = performance.now() - startMs;
  traceFile?.close();
  if (flags.html !== undefined && recorder !== undefined) {
    const story = result.violation === undefined ? undefined : storyOf(request);
    writeOutput(flags.html, pageOfRun(givenCase, result, recorder, repeatCommand(givenCase, flags), story));
  }
  writeRunFiles(givenCase, result, flags);
  const { planted } = request;
  const repeat = repeatCommand(givenCase, flags);
  if (flags.json === true) {
    output.out(JSON.stringify({ ...resultJson(options, result, realMs, planted), replay: repeat, ...extraFields() }));
  } else {
    // The call has a side effect: `replay` uses it to notice a trace that ends too early.
    extraFields();
    const text = describeResult(options, result, realMs, repeat);
    output.out(onLine === undefined ? text : text.replace(/^/gm, '# '));
  }
  return result.verdict === 'passed' ? EXIT.passed : EXIT.violated;
}

function historyText({ objects }: RunResult['history']): string {
  return historyLines(objects)
    .map((line) => `${JSON.stringify(line)}\n`)
    .join('');
}

/**
 * Returns the command that repeats a run. It names the case file if the run came from one, and lists the flags
 * otherwise.
 */
function repeatCommand({ request, path }: GivenCase, flags: OneRunFlags): string {
  if (path !== undefined) return `n3x-sim replay --case ${path}`;
  return `${replayCommand(request)}${flags.faults === undefined ? '' : ` --faults ${flags.faults}`}`;
}

/** Writes the client history (`--history`) and the case file (`--write`), if requested. */
function writeRunFiles({ request }: Case, result: RunResult, { history, write }: RunOutputFlags): void {
  if (history !== undefined) writeOutput(history, historyText(result.history));
  if (write === undefined) return;
  const { violation } = result;
  writeOutput(
    write,
    formatCase({
      request: { ...request, faults: result.faults, operations: scriptOf(result) },
      ...(violation === undefined ? {} : { violation }),
    }),
  );
}
