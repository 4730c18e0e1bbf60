/** Reads the errors that Nix prints, for n3xd and n3xctl. The wording changes between versions; this knows all since 2.8. */

/**
 * Maximum numbers of lines that a message quotes: from the builder's log before the failure, and from the error after
 * its first line.
 */
const LOG_LINES = 5;
const ERROR_LINES = 3;

const NETWORK_ERROR =
  /unable to download|(?:Couldn't|Could not) (?:resolve host|connect to server)|timed out|Connection (?:refused|reset)/i;
/** Matches Nix's message for a failed `git fetch`. Git prints the cause on a separate line. */
const GIT_FETCH = /program ['"]git['"] failed|failed to fetch git repository/i;
/** After a failed fetch, Nix before 2.31 continues with its cache, and then reports only the missing commit. */
const NO_REVISION = /Cannot find Git revision/;
/** Matches the line in which Git or ssh says why it failed. */
const GIT_ERROR = /^(?:fatal|ssh|[^\s@]+@[^\s:]+): /;
/** Matches a line of a builder's log: `--print-build-logs` prefixes each with the name of its derivation. */
const BUILDER = /^([\w.+?=-]+)> /;
/** Matches the lines around an error that are dropped: source excerpts, traces and advice. */
const NOISE = /^(?:\d+\||\||\u2026 |\(use '--show-trace'|\(stack trace truncated|For full logs|nix log |Output paths:)/;

/** An error from Nix's output. */
export interface NixError {
  /** Its first line. */
  readonly first: string;
  /** The error with its context: the end of the builder's log, and the location in a file. */
  readonly whole: string;
}

/**
 * Extracts the first error that has a message from Nix's output. Since Nix 2.20, traces precede it, under an empty
 * `error:` line. If there is no error, returns the end of the output.
 */
export function errorOf(output: string): NixError {
  const lines = linesOf(output);
  const at = lines.findIndex((line) => /^error:\s*\S/.test(line));
  const first = lines[at];
  if (first === undefined) return { first: lines.at(-1) ?? '', whole: lines.slice(-LOG_LINES).join(' | ') };
  const log = logOf(first, lines.slice(0, at));
  const rest = lines.slice(at + 1).filter((line) => !line.startsWith('error:') && !BUILDER.test(line));
  const whole = [...log.slice(-LOG_LINES), first, ...rest.slice(0, ERROR_LINES)].join(' | ');
  return { first, whole };
}

/** The log of the derivation that an error names. Nix builds several at once, and mixes their lines. */
function logOf(error: string, lines: readonly string[]): string[] {
  const name = /\/[0-9a-z]+-([^/\s']+)\.drv\b/.exec(error)?.[1];
  if (name === undefined) return [];
  // Depending on its version, Nix leaves out the derivation's version: from the first dash that no letter follows.
  const prefixes = [name, name.replace(/-[^A-Za-z].*/, '')];
  return lines.filter((line) => prefixes.includes(BUILDER.exec(line)?.[1] ?? ''));
}

/** Why Nix could not reach a server. Undefined if it has failed for another reason. */
export function fetchProblem(output: string): string | undefined {
  const { first } = errorOf(output);
  if (NETWORK_ERROR.test(first)) return first;
  const gitError = linesOf(output).find((line) => GIT_ERROR.test(line));
  if (GIT_FETCH.test(first)) return gitError ?? first;
  return NO_REVISION.test(first) ? gitError : undefined;
}

/**
 * Splits Nix's output into trimmed lines, without colour codes, empty lines and {@link NOISE}. It joins "Failed
 * assertions:" to the `error:` before it.
 */
function linesOf(output: string): string[] {
  return output
    .replace(/\p{Cc}\[[\d;?]*[A-Za-z]/gu, '')
    .replace(/error:\s+(?=Failed assertions:)/, 'error: ')
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !NOISE.test(line));
}
