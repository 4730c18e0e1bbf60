/**
 * Parses the output of restic, ssh and sftp, mainly to classify failures. restic has exit codes for only a few
 * failures, and only since 0.17.
 */
import type { RunResult } from '../base/exec.ts';

/**
 * Why a run has failed.
 * - `key`, `missing`: the key does not open the repository, or the repository does not exist.
 * - `locked`: another lock is in the way, or cannot be read.
 * - `full`, `hostFull`: the target has no free space, or this host has none for restic's own files.
 * - `silent`: the server cannot be reached, or has transferred nothing.
 * - `damaged`: a check has read corrupt data.
 */
export type ResticProblem = 'key' | 'missing' | 'locked' | 'full' | 'hostFull' | 'silent' | 'damaged' | 'other';

/** The diagnosis of a failed run. */
export interface Diagnosis {
  readonly problem: ResticProblem;
  /** The error message, in one line. For `silent`, it has only the cause. */
  readonly said: string;
  /** Whether restic could not write its own lock. */
  readonly lacksLock: boolean;
  /** Whether a full disk may be the hidden cause. restic 0.14 then often crashes, and over SFTP only says "Failure". */
  readonly mayBeFull: boolean;
  /** Set when ssh has failed, and restic has ended before it passed on ssh's error message. */
  readonly lacksCause?: true;
}

/** A request that has failed, and that restic will try again. */
export interface Retry {
  readonly line: string;
  /** The same for all tries of one request. */
  readonly request: string;
  /** Such as `Load`, `Save` or `Remove`. */
  readonly verb: string;
  /** The type of its file, such as `lock`, and the first digits of that file's id. */
  readonly type: string | undefined;
  readonly id: string | undefined;
  /** Whether the target is full or refuses, so that more tries are useless. */
  readonly isHopeless: boolean;
}

const RETRY = /^((\w+)\((?:<(\w+)\/(\w*)>)?.*?\)) returned error, retrying after [^:]*: /;
const RECOVERED = /operation successful after/;
const FULL = /no space left on device|quota exceeded|insufficient storage|minimum free (?:disk|drive) threshold/i;
const WRITE_FAILED = /(?:Write|OpenFile|Close): sftp: .*SSH_FX_FAILURE/;
/**
 * Matches a missing repository. The `Load` form appears when the repository disappears just after restic has found it.
 */
const NO_CONFIG = /(?:unable to open config file|Load\(<config\/).*(?:does not exist|no such file)/;
/** Matches restic's temporary files on this host, as opposed to files in the repository. */
const LOCAL_FILES = /restic-temp-pack-|restic-check-cache-/;
const REFUSED = /read-only file system|permission denied|access denied|forbidden|x509: |\(40[13]\)/i;
const NO_ANSWER =
  /connection (?:refused|timed out|reset|lost)|no route to host|network is unreachable|no such host|could not resolve hostname|i\/o timeout|broken pipe|(?<=": )EOF/i;
/**
 * Matches failed transfers. They are not damage, although a check reports every file as missing after a failed listing.
 */
const NOT_RECEIVED = /ssh command exited|HTTP response \((?!404|416)|^List\(.* failed: /;
const DAMAGE =
  /ciphertext verification failed|does not match|invalid data|different data in indexes|not found in (?:the )?(?:index|repository)|does not exist|unexpected file size|too (?:short|small)|contains \d+ errors/;
/** A transfer that broke off says nothing about its file. */
const BROKEN_OFF = /unexpected EOF|partial download error|successful on second attempt/;
const CHECK_FAILED = /repository contains errors|LoadIndex returned errors/;
/** How often restic 0.14 repeats a request. */
const RESTIC_014_TRIES = 10;
const FROM_SSH = /^subprocess ssh: /;

/** The retry that a line of restic's standard error announces. */
export function retryIn(line: string): Retry | undefined {
  const [, request, verb = '', type, id] = RETRY.exec(line) ?? [];
  if (request === undefined) return undefined;
  return { line, request, verb, type, id, isHopeless: [FULL, REFUSED, WRITE_FAILED].some((words) => words.test(line)) };
}

/**
 * Returns the share of packs that a check or a copy has processed, from a line such as `[0:10] 12.00% 12 / 100 packs`.
 */
export function packsShareIn(line: string): number | undefined {
  const [, done, total] = /^\[[\d:]+\] +[\d.]+% +(\d+) \/ ([1-9]\d*) packs/.exec(line) ?? [];
  return total === undefined ? undefined : Number(done) / Number(total);
}

/** What a line of `restic copy` says about one snapshot. */
export function copyEventIn(line: string): 'begun' | 'saved' | undefined {
  if (/^\s*copy started/.test(line)) return 'begun';
  return /^snapshot \w+ saved/.test(line) ? 'saved' : undefined;
}

/** Whether a line says that restic could not renew its lock. restic 0.14 then goes on without one. */
export function losesLock(line: string): boolean {
  return /^unable to refresh lock: (?!.*context canceled)/.test(line);
}

/** Whether a run may have left its lock in the repository. restic removes it before every exit but a crash. */
export function mayLeaveLock({ code, stderr }: RunResult): boolean {
  // No exit code or one above 128 means a signal, and 2 is a panic of Go.
  return (
    code === null || code === 2 || code > 128 || /error while unlocking|unable to refresh lock|<lock\//.test(stderr)
  );
}

/** Whether sftp has failed because a file does not exist. */
export function isAbsent({ stderr }: RunResult): boolean {
  return /^(?:remote delete|Couldn't delete|Can't ls).*(?:No such file|not found)/m.test(stderr);
}

/** The lines of a text, without secrets and control characters. */
export function linesOf(text: string, secrets: readonly string[]): string[] {
  const clean = secrets.reduce((rest, secret) => rest.replaceAll(secret, '***'), text);
  // With --json, newer versions write their final error as JSON. Take its message.
  const plain = clean.replace(/^\{.*"message":"(.*)"\}$/gm, (_, words: string) => words.replaceAll('\\n', '\n'));
  return plain.split('\n').flatMap((line) => line.replace(/\p{Cc}+/gu, ' ').trim() || []);
}

/**
 * Returns the problem that one of these lines names, with that line. For `silent` it returns only the matching words.
 */
function causeIn(lines: readonly string[], cache: string): readonly [ResticProblem, string] | undefined {
  const full = lines.find((line) => FULL.test(line));
  if (full !== undefined) return [LOCAL_FILES.test(full) || full.includes(cache) ? 'hostFull' : 'full', full];
  const silent = NO_ANSWER.exec(lines.join('\n'))?.[0];
  if (silent !== undefined) return ['silent', silent.toLowerCase()];
  const unread = lines.find((line) => REFUSED.test(line) || NOT_RECEIVED.test(line));
  return unread === undefined ? undefined : ['other', unread];
}

/**
 * Classifies a failure by its exit code and the relevant lines of stderr. Also returns the line with the cause, if
 * there is one.
 */
function problemIn(code: number | null, lines: readonly string[], cache: string): readonly [ResticProblem, string?] {
  const text = lines.join('\n');
  // Exit codes since restic 0.17: 10 for no repository, 11 for a failed lock, 12 for a wrong password.
  if (code === 12 || /wrong password/.test(text)) return ['key'];
  if (code === 11 || /already locked|invalid lock file/.test(text)) return ['locked'];
  if (/Load\(<lock\/(?:.* returned error|[\s\S]*unable to create lock)/.test(text)) return ['locked'];
  if (code === 10 || NO_CONFIG.test(text)) return ['missing'];
  const damage = CHECK_FAILED.test(text)
    ? lines.find((line) => DAMAGE.test(line) && !BROKEN_OFF.test(line))
    : undefined;
  return causeIn(lines, cache) ?? (damage === undefined ? ['other'] : ['damaged', damage]);
}

/**
 * Explains a failed run. `fatal` is the line that made n3x end the run, and `cache` is the folder of restic's cache. A
 * retry message counts only if restic ended before it gave a final error. Of ssh's lines, only the last one counts.
 */
export function diagnose(
  { code, signal, stderr }: RunResult,
  known: { readonly secrets: readonly string[]; readonly cache: string; readonly fatal?: string | undefined },
): Diagnosis {
  const all = linesOf(stderr, known.secrets);
  const panicAt = all.findIndex((line) => line.startsWith('panic: '));
  // Drop the stack trace that follows a panic.
  const withoutTrace = panicAt < 0 ? all : all.slice(0, panicAt + 1);
  const resticLines = withoutTrace.filter((line) => !RETRY.test(line) && !RECOVERED.test(line) && !FROM_SSH.test(line));
  const hasSshFailed = /sftp session|ssh command exited/.test(stderr);
  const sshLine = hasSshFailed ? withoutTrace.findLast((line) => FROM_SSH.test(line)) : undefined;
  const lastRetry = panicAt < 0 ? undefined : withoutTrace.findLast((line) => RETRY.test(line));
  // restic 0.14 does not say when it gives a request up. So a listing that has used up its tries counts as failed.
  const listRetries = withoutTrace.filter((line) => retryIn(line)?.verb === 'List');
  const failedList =
    listRetries.length < RESTIC_014_TRIES
      ? []
      : listRetries.slice(-1).map((line) => line.replace(RETRY, '$1 failed: '));
  // The lines to classify, with the likeliest cause first. If n3x has ended the run, only the line that made it do so
  // counts.
  const lines =
    known.fatal === undefined
      ? [sshLine ?? lastRetry ?? [], failedList, resticLines].flat()
      : linesOf(known.fatal, known.secrets);
  const [problem, cause = lines[0]] = problemIn(code, lines, known.cache);
  const fatalLine = problem === 'silent' ? undefined : lines.find((line) => line.startsWith('Fatal:'));
  // The message has the cause, and then restic's final error if that is another line.
  const words = [...new Set([cause, fatalLine])].flatMap(
    (line) =>
      line
        ?.replace(/^Fatal: /, '')
        .replace(RETRY, '$1: ')
        .slice(0, 200) ?? [],
  );
  return {
    problem,
    said: words.join('; ') || `restic ended with ${signal ?? `code ${code}`}`,
    lacksLock: problem !== 'locked' && lines.some((line) => /unable to create lock|Save\(<lock\//.test(line)),
    mayBeFull: problem === 'other' && (panicAt >= 0 || lines.some((line) => WRITE_FAILED.test(line))),
    ...(hasSshFailed && sshLine === undefined && { lacksCause: true }),
  };
}
