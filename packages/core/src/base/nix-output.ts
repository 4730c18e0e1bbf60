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
const SSH_ERROR = /^(?:ssh|[^\s@]+@[^\s:]+): /;
/** Matches the warnings with which Nix takes its earlier copy of a Git repository (git.cc) or a download (tarball.cc). */
const OLD_COPY = /^warning: could not update local clone of |; using cached version$/;
/**
 * Matches the reasons for which `git fetch` gives up. Nix 2.20 to 2.30 ignores its exit status (git-utils.cc), so only
 * Git's own line shows the failure. Other `fatal:` lines are harmless, such as those of a probe for a commit.
 */
const GIT_GAVE_UP =
  /^error: (?:cannot lock ref|.* did not send all necessary objects)|^fatal: (?:unable to (?:access|connect|look up|fork|create|write|update url|get password)|could not read (?:from remote|Username|Password)|couldn't find remote ref|repository .* not found|Authentication failed|remote error|the remote end hung up|(?:read|write) error|early EOF|protocol error|expected flush|fetch-pack: |(?:index-pack|unpack-objects) failed|.*not valid: is this a git repository)/i;
/** The variable that keeps Git, below Nix, from translating those lines. */
export const IN_ENGLISH = { LANGUAGE: 'C' } as const;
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
 * Why Nix has not fetched what `--refresh` asked for. Undefined if it has. Nix goes on with its earlier copy and ends
 * with 0, so every call with that flag must be judged by this.
 */
export function refreshProblem(output: string): string | undefined {
  const lines = linesOf(output);
  // The body of an HTTP error may follow the first line of its warning.
  const startOf = (at: number) => lines.findLast((line, other) => other <= at && line.startsWith('warning:')) ?? [];
  const signs = lines.flatMap((line, at) => {
    if (GIT_GAVE_UP.test(line)) return line;
    return OLD_COPY.test(line) && !BUILDER.test(line) ? startOf(at) : [];
  });
  // An old list of the names of flakes does no harm, and a cluster without internet never gets a new one.
  const sign = signs.find((line) => !line.includes('flake-registry.json'));
  if (sign === undefined) return undefined;
  // ssh says more than the line of Git that follows it.
  const cause = lines.find((line) => SSH_ERROR.test(line)) ?? sign;
  return cause.replace(/^warning: (?:error: )?|; (?:using cached version|continuing with .*)$/g, '');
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
