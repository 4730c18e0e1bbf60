/** Runs restic on one repository. It uses only what restic 0.14 and all later versions have. */
import type { Writable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { N3xError } from '@n3x/core/base/errors';
import type { BackupTarget } from '@n3x/core/model/backup-target';
import { exec, type RunResult, signalGroup, signalProcess } from '../base/exec.ts';
import { type Access, accessTo } from './credentials.ts';

/** restic must end with n3xd, because the next n3xd clears the files that it reads. */
const PREFIX = ['setpriv', '--pdeathsig', 'KILL', 'nice', '-n', '10', 'restic'] as const;
/** Time limit in ms of one run. */
const RUN_MS = 72 * 3_600_000;
/** Time in ms that an interrupted restic gets to remove its lock. */
const UNLOCK_MS = 3_000;
/** In ms: how long to wait for a lock, and the time between two tries. A dead machine's lock is stale after 30 minutes. */
const [LOCK_WAIT_MS, LOCK_PAUSE_MS] = [35 * 60_000, 15_000];
/** An impatient run ends after this many failed requests. restic itself tries for up to 15 minutes. */
const RETRIES_MAX = 3;
/** Most bytes of output. */
const OUTPUT_BYTES_MAX = 256 * 1_048_576;
const RETRYING = /returned error, retrying/g;
/** What restic and ssh say when they do not reach a server. */
const NO_ANSWER = /connection refused|connection timed out|no route to host|no such host|could not resolve hostname/i;

/** What this host adds to a target. */
export interface ResticHost {
  readonly name: string;
  readonly cacheDirectory: string;
}

/** Options of one run. */
export interface ResticRun {
  readonly cwd?: string;
  /** Receives the standard output. */
  readonly output?: Writable;
  /** Give up soon when the server does not answer. */
  readonly isImpatient?: true;
  /** Another exit code that counts as success. */
  readonly alsoFine?: number;
}

/** What kind of failure it was. */
export type ResticProblem = 'key' | 'missing' | 'other';

/** A failed run. */
export class ResticError extends N3xError {
  readonly problem: ResticProblem;
  /** restic's own words, in one line and without secrets. */
  readonly said: string;

  constructor(problem: ResticProblem, message: string, said: string) {
    super(problem === 'other' ? 'N3X_DRIVER' : 'N3X_REFUSED', message);
    this.problem = problem;
    this.said = said;
  }
}

/** The first line of restic's complaints, and its verdict. */
function saidIn({ stderr, code, signal }: RunResult, { secrets }: Access): string {
  const clean = secrets.reduce((text, secret) => text.replaceAll(secret, '***'), stderr);
  const lines = clean.split('\n').map((line) => line.replace(/\p{Cc}+/gu, ' ').trim());
  // Newer versions write the verdict as JSON when they run with --json.
  const plain = lines.filter(Boolean).map((line) => /^\{.*"message":"(.*)"\}$/.exec(line)?.[1] ?? line);
  const chosen = new Set([plain[0], plain.find((line) => line.startsWith('Fatal:'))]);
  const text = [...chosen].flatMap((line) => line?.replace(/^Fatal: /, '').slice(0, 200) ?? []).join('; ');
  return text || `restic ended with ${signal ?? `code ${code}`}`;
}

/** One repository, for the time of one request or job. Methods reject with `N3xError`, or with the signal's reason. */
export class Restic {
  readonly target: Pick<BackupTarget, 'name' | 'settings'>;
  readonly #host: ResticHost;
  readonly #signal: AbortSignal;

  constructor(target: Restic['target'], host: ResticHost, signal: AbortSignal) {
    this.target = target;
    this.#host = host;
    this.#signal = signal;
  }

  /** Runs a command and returns its output. It removes stale locks, and waits for all others. */
  async run(args: readonly string[], run: ResticRun = {}): Promise<RunResult> {
    const access = await accessTo(this.target.settings, this.#host.name);
    const dueMs = performance.now() + LOCK_WAIT_MS;
    for (let tries = 0; ; tries++) {
      const result = await this.#once(args, access, run);
      if (result.code === 0 || (run.alsoFine !== undefined && result.code === run.alsoFine)) return result;
      if (!/already locked/.test(result.stderr) || performance.now() > dueMs) throw this.#error(result, access);
      if (tries > 0) await sleep(LOCK_PAUSE_MS, undefined, { signal: this.#signal });
      await this.#once(['unlock'], access, {});
    }
  }

  /** Makes sure that the repository exists, and that the key opens it. */
  async open(): Promise<void> {
    await this.run(['cat', 'config', '--no-lock'], { isImpatient: true });
  }

  /** Creates the repository unless it exists. Returns whether it is new. */
  async openOrCreate(): Promise<boolean> {
    try {
      await this.open();
      return false;
    } catch (error) {
      if (!(error instanceof ResticError) || error.problem !== 'missing') throw error;
    }
    await this.run(['init'], { isImpatient: true });
    return true;
  }

  /** The text of one file of a backup. */
  async file(id: string, name: string): Promise<string> {
    return (await this.run(['dump', '--no-lock', id, `/${name}`], { isImpatient: true })).stdout;
  }

  async #once(args: readonly string[], { options, env }: Access, run: ResticRun): Promise<RunResult> {
    this.#signal.throwIfAborted();
    const givenUp = new AbortController();
    let retries = 0;
    let killer: NodeJS.Timeout | undefined;
    const result = await exec([...PREFIX, '--cache-dir', this.#host.cacheDirectory, ...options, ...args], {
      ...{ env, timeoutMs: RUN_MS, keepBytes: OUTPUT_BYTES_MAX, cwd: run.cwd ?? '/' },
      ...(run.output === undefined ? {} : { output: run.output }),
      signal: AbortSignal.any([this.#signal, givenUp.signal]),
      onOutput: (chunk, stream) => {
        if (stream !== 'stderr' || run.isImpatient !== true) return;
        retries += Buffer.from(chunk).toString().match(RETRYING)?.length ?? 0;
        if (retries >= RETRIES_MAX) givenUp.abort();
      },
      end: (pid) => {
        signalProcess(pid, args.includes('--no-lock') ? 'SIGKILL' : 'SIGINT');
        killer ??= setTimeout(() => signalGroup(pid, 'SIGKILL'), UNLOCK_MS);
      },
    });
    clearTimeout(killer);
    this.#signal.throwIfAborted();
    return result;
  }

  #error(result: RunResult, access: Access): ResticError {
    const { name, settings } = this.target;
    const [host, said] = [this.#host.name, saidIn(result, access)];
    const { code, stderr, spawnError } = result;
    if (spawnError !== undefined || code === 127) {
      return new ResticError('other', `host ${host} lacks restic or setpriv: install restic and util-linux`, said);
    }
    if (/wrong password/.test(stderr)) {
      const message = `the key in ${settings.keyFile} on host ${host} does not open backup target ${name}: use the key that its repository was created with`;
      return new ResticError('key', message, said);
    }
    if (code === 10 || /unable to open config file.*(?:does not exist|no such file)/.test(stderr)) {
      const message = `host ${host} finds no repository at ${settings.repository} for backup target ${name}: check that its disk is mounted and its server has it`;
      return new ResticError('missing', message, said);
    }
    const silent = NO_ANSWER.exec(stderr)?.[0].toLowerCase();
    if (silent !== undefined) {
      const message = `host ${host} cannot use backup target ${name}: ${settings.repository} does not answer (${silent}): check its address, and that its server runs`;
      return new ResticError('other', message, said);
    }
    return new ResticError('other', `host ${host} cannot use backup target ${name}: ${said}`, said);
  }
}
