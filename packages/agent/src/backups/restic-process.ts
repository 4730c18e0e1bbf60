/**
 * Runs and supervises one restic process. The process is ended when it stalls, loses its lock, or keeps retrying a
 * failing request.
 */
import type { Writable } from 'node:stream';
import { exec, type RunResult, signalGroup, signalProcess } from '../base/exec.ts';
import { execPrivileged } from '../base/privileged.ts';
import { pause } from '../base/waiting.ts';
import type { Access } from './credentials.ts';
import type { OwnRun } from './own-runs.ts';
import { cacheOf, limitText, type ResticHost } from './restic-host.ts';
import { type Diagnosis, diagnose, losesLock, mayLeaveLock, type Retry, retryIn } from './restic-words.ts';
import { Stall } from './stall.ts';

/**
 * Runs restic at low priority, and kills it when n3xd dies, because the next n3xd clears the files that restic reads.
 */
const PREFIX = ['setpriv', '--pdeathsig', 'KILL', 'nice', '-n', '10'] as const;
/** Time limit in ms of a run that keeps making progress. */
const RUN_LIMIT_MS = 21 * 86_400_000;
/** Time in ms that an interrupted restic gets to remove its lock. */
const UNLOCK_MS = 3_000;
/** Time in ms after which n3xd stops waiting for a process that it has tried to end. */
const ABANDON_MS = 30_000;
/** Maximum time in ms between two polls of the process. */
const POLL_MS = 10_000;
/** n3x gives up when one request has failed this often. restic itself tries for up to 15 minutes. */
const TRIES_MAX = 3;
/** Maximum number of bytes of output that are kept. */
const OUTPUT_BYTES_MAX = 256 * 1_048_576;
/** Maximum number of characters that are kept of an incomplete line. */
const LINE_MAX = 8192;
/** Maximum number of failing requests whose tries are counted. */
const REQUESTS_MAX = 10_000;
/** The commands that take an exclusive lock. */
const EXCLUSIVE_COMMANDS = new Set(['check', 'forget', 'prune']);

/** The commands that write into a repository that exists. */
const WRITING_COMMANDS = new Set(['backup', 'copy', 'forget', 'prune']);
/**
 * restic writes to a local repository through this file descriptor, which {@link OPEN_REPOSITORY_FD} opens. With a path, it would
 * continue below the mount point of a disk that somebody has unmounted, and report a snapshot whose data is in two
 * places.
 */
const REPOSITORY_FD_PATH = '/proc/self/fd/9';
/** A command prefix that opens the repository's directory as descriptor 9, and points restic at that descriptor. */
const OPEN_REPOSITORY_FD = [
  '/bin/sh',
  '-c',
  `{ command exec 9<"$RESTIC_REPOSITORY"; } 2>/dev/null && RESTIC_REPOSITORY=${REPOSITORY_FD_PATH}; exec "$@"`,
  'sh',
];

/** Options of one run. */
export interface ResticRun {
  readonly cwd?: string;
  /** Receives the standard output. */
  readonly output?: Writable;
  /** Receives each line of the standard output. restic then also prints its counters. */
  readonly onLine?: (line: string) => void;
  /** Give up soon when a request fails: any request, or only the one that writes the lock. */
  readonly isImpatient?: true | 'forLock';
  /** Another exit code that counts as success. */
  readonly alsoFine?: number;
  /** A program with its arguments that replaces itself with restic. */
  readonly prefix?: readonly string[];
  /** Set if it reads or writes the files of a folder, with all their attributes. */
  readonly isPrivileged?: true;
  /** Called when restic has got SIGKILL. */
  readonly onKilled?: () => void;
}

/** What a process needs. */
export interface Launch extends ResticRun {
  readonly host: ResticHost;
  /** The addresses of the repositories in use. A copy has two, and the destination comes first. */
  readonly repositories: readonly string[];
  readonly access: Access;
  readonly args: readonly string[];
  readonly signal: AbortSignal;
  /** Whether the target's disk is known to be full. Rejects only when `signal` is aborted. */
  readonly isFull: (signal: AbortSignal) => Promise<boolean>;
}

/** How a process has ended. */
export interface Ended {
  readonly result: RunResult;
  /** Undefined after a success. */
  readonly failure?: Diagnosis & { readonly gaveUpOn?: Retry | undefined };
}

/** Why n3x has ended a process. */
interface GiveUpReason {
  /** The line of stderr that was the cause. */
  readonly line?: string;
  readonly retry?: Retry | undefined;
  /** For how long the process had made no progress. */
  readonly stalledMs?: number;
}

/**
 * The result for a process that n3x stopped waiting for, because it hangs in the kernel, for example on a dead mount.
 */
const ABANDONED: RunResult = { code: null, signal: 'SIGKILL', stdout: '', stderr: '', timedOut: false };

class ResticProcess {
  readonly #launch: Launch;
  readonly #stall: Stall;
  readonly #takesLock: boolean;
  readonly #isExclusive: boolean;
  /** The local repository that the process writes to, if any. See {@link REPOSITORY_FD_PATH}. */
  readonly #localRepository: string | undefined;
  readonly #givenUp = new AbortController();
  readonly #ended = new AbortController();
  readonly #abandoned = Promise.withResolvers<RunResult>();
  /** The timers of `#end`. Empty unless n3xd has begun to end the process. */
  readonly #timers: NodeJS.Timeout[] = [];
  /** The number of failed tries of each request. */
  readonly #tries = new Map<string, number>();
  /** The incomplete last line of stderr. */
  #partialStderr = '';
  /** The incomplete last line of stdout. */
  #partialStdout = '';
  #reason: GiveUpReason | undefined;
  /**
   * Whether the target's disk is full. It is queried once each time the process goes quiet. A dead target never
   * answers.
   */
  #diskSpace: 'unknown' | 'asked' | 'full' | 'free' = 'unknown';

  constructor(launch: Launch) {
    this.#launch = launch;
    this.#stall = new Stall(launch.host.limits.stallMs);
    this.#takesLock = !launch.args.includes('--no-lock');
    this.#isExclusive = EXCLUSIVE_COMMANDS.has(launch.args[0] ?? '');
    const [repository] = launch.repositories;
    this.#localRepository =
      WRITING_COMMANDS.has(launch.args[0] ?? '') && repository?.startsWith('/') ? repository : undefined;
  }

  async run(): Promise<Ended> {
    const { host, access, args, signal, cwd = '/', output, prefix = [] } = this.#launch;
    const cache = cacheOf(host);
    const fromMs = Date.now();
    // Deleting files transfers few bytes, so restic's counters must show that it makes progress.
    const showsCounters = this.#isExclusive || this.#launch.onLine !== undefined;
    const env = showsCounters ? { ...access.env, RESTIC_PROGRESS_FPS: String(1000 / POLL_MS) } : access.env;
    let watching: Promise<OwnRun[]> | undefined;
    const fdPrefix = this.#localRepository === undefined ? [] : OPEN_REPOSITORY_FD;
    const running = (this.#launch.isPrivileged ? execPrivileged : exec)(
      [...PREFIX, ...prefix, ...fdPrefix, 'restic', '--cache-dir', cache, ...access.options, ...args],
      {
        env,
        timeoutMs: RUN_LIMIT_MS,
        keepBytes: OUTPUT_BYTES_MAX,
        cwd,
        ...(output === undefined ? {} : { output }),
        signal: AbortSignal.any([signal, this.#givenUp.signal]),
        onStart: (pid) => {
          watching = this.#watch(pid, fromMs);
        },
        onOutput: (chunk, stream) => this.#onOutput(Buffer.from(chunk), stream),
        end: (pid) => this.#end(pid),
      },
    );
    const result = await Promise.race([running, this.#abandoned.promise]);
    for (const timer of this.#timers) clearTimeout(timer);
    this.#ended.abort();
    const runRecords = (await watching) ?? [];
    // Keep the records of the run only if it may have left a lock, as it may whenever n3xd has ended it.
    const mayHaveLeftLock = this.#timers.length > 0 || mayLeaveLock(result);
    for (const run of runRecords) await (mayHaveLeftLock ? host.runs.close(run) : host.runs.drop([run]));
    return this.#classify({ ...result, stderr: this.#withPath(result.stderr) }, cache);
  }

  /** Replaces {@link REPOSITORY_FD_PATH} in restic's output with the path that the user knows. */
  #withPath(text: string): string {
    return text.replaceAll(REPOSITORY_FD_PATH, () => this.#localRepository ?? REPOSITORY_FD_PATH);
  }

  /** Decides whether the run has succeeded, and classifies a failure. */
  #classify(result: RunResult, cache: string): Ended {
    const { access, alsoFine } = this.#launch;
    const reason = this.#reason;
    // An interrupted restic 0.14 may exit with 0.
    if (reason === undefined && !result.timedOut && (result.code === 0 || result.code === alsoFine)) return { result };
    const finding = diagnose(result, { secrets: access.secrets, cache, fatal: reason?.line });
    if (reason?.stalledMs === undefined) return { result, failure: { ...finding, gaveUpOn: reason?.retry } };
    const said = `no data was transferred for ${limitText(reason.stalledMs)}`;
    const problem = this.#diskSpace === 'full' ? 'full' : 'silent';
    return { result, failure: { problem, said, lacksLock: false, mayBeFull: false } };
  }

  /**
   * Records the run, and polls the process for a stall until it has ended. Returns its record for each locked
   * repository.
   */
  async #watch(pid: number, fromMs: number): Promise<OwnRun[]> {
    const { host, repositories, output } = this.#launch;
    const isExclusive = this.#isExclusive;
    const locked = this.#takesLock ? repositories : [];
    const added = await Promise.all(
      locked.map((repository) => host.runs.add({ repository, pid, isExclusive, fromMs })),
    );
    const runRecords = added.filter((run) => run !== undefined);
    for (const { signal } = this.#ended; ;) {
      await pause(Math.min(POLL_MS, host.limits.stallMs / 8, host.limits.fullMs / 4), signal);
      if (signal.aborted) return runRecords;
      for (const run of runRecords) await host.runs.extend(run);
      // The process is not stalled while it waits for n3xd to read its output.
      if (output?.writableNeedDrain === true) this.#stall.resetTimer();
      const hasStalled = await this.#stall.isOver(pid).catch((error: unknown) => {
        host.journal.log('warn', 'backup.watchFailed', { error: String(error) });
        return false;
      });
      if (hasStalled) this.#giveUp({ stalledMs: host.limits.stallMs });
      else if (this.#reason === undefined) this.#checkDiskSpace();
    }
  }

  /**
   * Checks whether a quiet process waits on a full disk, and then aborts a backup or copy early. Only those commands
   * write packs. A prune gets the whole stall limit, because it frees space.
   */
  #checkDiskSpace(): void {
    const { host, args, isFull } = this.#launch;
    const addsData = args[0] === 'backup' || args[0] === 'copy';
    if ((!addsData && args[0] !== 'prune') || this.#diskSpace === 'asked') return;
    if (this.#stall.quietMs < host.limits.fullMs) this.#diskSpace = 'unknown';
    else if (this.#diskSpace === 'full' && addsData) this.#giveUp({ stalledMs: host.limits.fullMs });
    else if (this.#diskSpace === 'unknown') {
      this.#diskSpace = 'asked';
      const answer = (isDiskFull: boolean): void => {
        this.#diskSpace = isDiskFull ? 'full' : 'free';
      };
      isFull(this.#ended.signal).then(answer, () => answer(false));
    }
  }

  #onOutput(chunk: Buffer, stream: 'stdout' | 'stderr'): void {
    this.#stall.printed(chunk.length);
    if (stream === 'stdout') {
      this.#stall.noteCounters(chunk.toString());
      const { onLine } = this.#launch;
      if (onLine === undefined) return;
      const stdoutLines = (this.#partialStdout + chunk.toString()).split('\n');
      this.#partialStdout = (stdoutLines.pop() ?? '').slice(0, LINE_MAX);
      for (const line of stdoutLines) onLine(line);
      return;
    }
    const lines = (this.#partialStderr + chunk.toString()).split('\n');
    this.#partialStderr = (lines.pop() ?? '').slice(0, LINE_MAX);
    for (const line of lines.map((one) => this.#withPath(one))) {
      const retry = retryIn(line);
      if (retry !== undefined) this.#stall.noteRetry();
      if (retry === undefined ? losesLock(line) : this.#shouldGiveUp(retry)) this.#giveUp({ line, retry });
    }
  }

  /** Counts a retry, and returns whether n3x should give up on the run. */
  #shouldGiveUp({ request, verb, type, isHopeless }: Retry): boolean {
    // Give up at once if restic cannot read a lock. After its last try, restic 0.14 would act as if that lock did not
    // exist.
    if (this.#takesLock && type === 'lock' && verb === 'Load') return true;
    if (this.#tries.size >= REQUESTS_MAX) this.#tries.clear();
    const tries = (this.#tries.get(request) ?? 0) + 1;
    this.#tries.set(request, tries);
    const { isImpatient } = this.#launch;
    const givesUpEarly = isImpatient === 'forLock' ? type === 'lock' && verb === 'Save' : isImpatient === true;
    return tries >= TRIES_MAX && (givesUpEarly || isHopeless);
  }

  #giveUp(reason: GiveUpReason): void {
    this.#reason ??= reason;
    this.#givenUp.abort();
  }

  /** Kills the process. If it takes a lock, it first gets SIGINT and some time to remove that lock. */
  #end(pid: number): void {
    if (this.#timers.length > 0) return;
    if (this.#takesLock) signalProcess(pid, 'SIGINT');
    const kill = (): void => {
      signalGroup(pid, 'SIGKILL');
      this.#launch.onKilled?.();
    };
    this.#timers.push(
      setTimeout(kill, this.#takesLock ? UNLOCK_MS : 0),
      setTimeout(() => this.#abandoned.resolve(ABANDONED), ABANDON_MS),
    );
  }
}

/** Runs restic until it ends, or until the signal has ended it. Never rejects. */
export function runRestic(launch: Launch): Promise<Ended> {
  return new ResticProcess(launch).run();
}
