/** Formats an error for output: as one line with an optional hint, or as a JSON document. */
import { describeError, ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { ConnectionError } from '../sdk/errors/connection-error.ts';
import { UsageError } from '../sdk/errors/usage-error.ts';
import { EXIT_CODES, exitCodeOf } from './exit-codes.ts';

/** An error in the form that it is shown in. */
export interface ErrorReport {
  /** A code of the API, or `USAGE`, `CANNOT_REACH`, `FAILED`. */
  readonly code: string;
  readonly message: string;
  readonly hint: string | undefined;
  readonly details: Readonly<Record<string, unknown>> | undefined;
  /** Text shown after the error, like the end of a log; it ends with a newline. */
  readonly log: string | undefined;
  readonly exitCode: number;
}

/** An `N3xError` with a hint and a log excerpt, which the client adds. */
export class CommandFailure extends N3xError {
  /** What to do, as a second line for people. */
  readonly hint: string | undefined;
  /** The end of a log that explains it. */
  readonly log: string | undefined;

  constructor(
    code: N3xError['code'],
    message: string,
    options: { hint?: string; log?: string; details?: Record<string, unknown>; cause?: unknown } = {},
  ) {
    super(code, message, options);
    this.hint = options.hint;
    this.log = options.log;
  }
}

/** The error for a wait that the user ended with Ctrl-C. The message and the hint say what becomes of the work. */
export class Interrupted extends CommandFailure {
  constructor(message: string, hint: string) {
    super(ERROR_CODES.timeout, message, { hint });
  }
}

/** Advice on what to do when the quorum is lost. */
export const NO_QUORUM_ADVICE =
  '--stale still shows what this host knows; if the other hosts are off, see run-alone in "n3xctl manual failures"; if they are lost forever: "n3xd recover --help"';

const HINTS: Readonly<Partial<Record<string, string>>> = {
  [ERROR_CODES.noQuorum]: `without a quorum, VMs that may fail over are frozen; ${NO_QUORUM_ADVICE}`,
};

function oneLine(text: string): string {
  return text.trim().replaceAll(/\s*\n\s*/g, '; ');
}

/** Makes the report of an error. */
export function reportOf(error: unknown): ErrorReport {
  const exitCode = error instanceof Interrupted ? EXIT_CODES.interrupted : exitCodeOf(error);
  const defaults = { details: undefined, log: undefined, exitCode };
  if (error instanceof UsageError)
    return { ...defaults, code: 'USAGE', message: oneLine(error.message), hint: error.hint };
  if (error instanceof ConnectionError) {
    return { ...defaults, code: 'CANNOT_REACH', message: oneLine(error.message), hint: error.hint };
  }
  if (error instanceof N3xError) {
    const commandFailure = error instanceof CommandFailure ? error : undefined;
    const log = commandFailure?.log ?? (typeof error.details?.log === 'string' ? error.details.log : undefined);
    return {
      code: error.code,
      message: oneLine(error.message),
      hint: commandFailure?.hint ?? HINTS[error.code],
      details: error.details,
      log: log === undefined || log === '' || log.endsWith('\n') ? log : `${log}\n`,
      exitCode,
    };
  }
  return { ...defaults, code: 'FAILED', message: oneLine(describeError(error)), hint: undefined };
}

/** The report as text for people: the log's end first, so that the reason is the last thing read. */
export function reportText(report: ErrorReport): string {
  const log = report.log === undefined || report.log === '' ? '' : report.log;
  const hint = report.hint === undefined ? '' : `hint: ${report.hint}\n`;
  return `${log}n3xctl: ${report.message}\n${hint}`;
}

/** The report as one line of JSON. */
export function reportJson(report: ErrorReport): string {
  return `${JSON.stringify({ error: report })}\n`;
}
