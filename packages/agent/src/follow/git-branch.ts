/**
 * Fetches the branch of a follow into a local bare repository (the copy), and checks the ancestry and signature of its
 * head. Git runs as the user who evaluates flakes.
 */
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { branchOf } from '@n3x/core/model/follow/branch';
import { commitSchema, type Follow, SUBJECT_MAX } from '@n3x/core/model/follow/follow';
import type { FetchedHead } from '@n3x/core/ports/follow';
import { chmod, mkdtemp, rm, writeFile } from '../base/disk.ts';
import { childEnvironment, exec, type RunResult } from '../base/exec.ts';
import { DriverFailure } from '../base/failure.ts';
import { type NixUser, userEnvironment } from '../nix/nix-user.ts';

/** Time limit in ms for one call of Git. The first fetch has the whole history. */
const GIT_TIMEOUT_MS = 600_000;
/** Time limit in ms for asking the server for the head. */
const LS_REMOTE_TIMEOUT_MS = 60_000;
/** The exit code of `git ls-remote --exit-code` when the server has no such branch. */
const NO_SUCH_REF = 2;
const COPY_REF = 'refs/heads/followed';

/** Where and as whom Git runs. */
export interface GitContext {
  /** A bare repository. It is only a cache, and is made anew if it is damaged. */
  readonly directory: string;
  readonly user: NixUser | undefined;
  /** The name of this host. */
  readonly host: string;
}

/**
 * Describes why a program failed, from the first two lines of its stderr. ssh prints the cause of a failed login there,
 * before Git's general advice.
 */
function causeOf({ spawnError, timedOut, stderr }: RunResult, program: string): string {
  if (spawnError !== undefined) return `${program} cannot be run (${spawnError})`;
  if (timedOut) return 'the server did not answer in time';
  const lines = stderr
    .split(/[\r\n]+/)
    .filter((line) => /\w/.test(line) && !/^(?:hint:|Warning: Permanently added)/.test(line));
  return (
    lines
      .slice(0, 2)
      .join(' ')
      .replace(/\p{Cc}/gu, '')
      .slice(0, 400) || 'git has failed'
  );
}

class Git {
  readonly #context: GitContext;
  readonly #signal: AbortSignal;

  constructor(context: GitContext, signal: AbortSignal) {
    this.#context = context;
    this.#signal = signal;
  }

  async run(argv: readonly [string, ...string[]], timeoutMs = GIT_TIMEOUT_MS): Promise<RunResult> {
    const { user, directory } = this.#context;
    const variables = { LC_ALL: 'C', GIT_DIR: directory, GIT_TERMINAL_PROMPT: '0', GIT_NO_REPLACE_OBJECTS: '1' };
    const result = await exec(argv, {
      ...(user && { user }),
      cwd: '/',
      env: childEnvironment({ ...userEnvironment(user), ...variables }),
      timeoutMs,
      signal: this.#signal,
      keepBytes: 65_536,
      isExpendable: true,
    });
    this.#signal.throwIfAborted();
    return result;
  }

  failure(what: string, result: RunResult, program = 'git'): DriverFailure {
    const { host, user } = this.#context;
    const asUser = user === undefined ? '' : `, as the user ${user.name},`;
    return new DriverFailure(
      'SourceUnreachable',
      `host ${host}${asUser} cannot ${what}: ${causeOf(result, program)}`,
      true,
    );
  }

  /** Runs a Git command that answers yes (exit code 0) or no (1). Throws for any other result. */
  async asks(what: string, ...args: readonly string[]): Promise<boolean> {
    const result = await this.run(['git', ...args]);
    if (result.code !== 0 && result.code !== 1) throw this.failure(what, result);
    return result.code === 0;
  }

  /** The head of the copy, with its subject. Undefined if there is no readable copy. */
  async head(): Promise<Pick<FetchedHead, 'commit' | 'subject'> | undefined> {
    const { stdout } = await this.run([
      'git',
      'log',
      '-1',
      '--no-show-signature',
      `--format=%H%<(${SUBJECT_MAX},trunc)%s`,
      COPY_REF,
      '--',
    ]);
    const commit = commitSchema.safeParse(stdout.slice(0, 40)).data;
    const subject = stdout
      .slice(40)
      .replace(/\p{Cc}/gu, ' ')
      .slice(0, SUBJECT_MAX)
      .toWellFormed()
      .trim();
    return commit === undefined ? undefined : { commit, subject };
  }

  async fetch(url: string, ref: string): Promise<RunResult> {
    const made = await this.run(['git', 'init', '--quiet', '--bare', '--template=', this.#context.directory]);
    if (made.code !== 0) return made;
    const options = ['--quiet', '--no-tags', '--no-recurse-submodules'];
    // A clean-up in the background would escape the time limit.
    return await this.run(['git', '-c', 'gc.autoDetach=false', 'fetch', ...options, '--', url, `+${ref}:${COPY_REF}`]);
  }

  async discard(): Promise<void> {
    await this.run(['rm', '-rf', '--one-file-system', '--', this.#context.directory]);
  }
}

/** Brings the copy up to date. Most calls only ask the server for its head. */
async function updateCopy(git: Git, flake: string): Promise<Pick<FetchedHead, 'commit' | 'subject'>> {
  const { url, name } = branchOf(flake);
  const ref = `refs/heads/${name}`;
  const listing = await git.run(['git', 'ls-remote', '--exit-code', '--', url, ref], LS_REMOTE_TIMEOUT_MS);
  if (listing.code === NO_SUCH_REF)
    throw new DriverFailure('FlakeNotFound', `${url} has no branch ${name}: push it, or name another one`, true);
  if (listing.code !== 0) throw git.failure(`reach ${url}`, listing);
  const known = await git.head();
  if (known !== undefined && listing.stdout.split('\n').includes(`${known.commit}\t${ref}`)) return known;
  let fetched = await git.fetch(url, ref);
  if (fetched.code !== 0 && !fetched.timedOut) {
    // The server has just answered, so the copy may have a stale lock or a damaged object.
    await git.discard();
    fetched = await git.fetch(url, ref);
  }
  const head = fetched.code === 0 ? await git.head() : undefined;
  if (head === undefined) throw git.failure(`fetch ${url}`, fetched);
  return head;
}

/**
 * Whether `commit` is `base` or descends from it. True without a base. The copy has the whole history of the head, so a
 * base that it lacks cannot be an ancestor.
 */
async function descends(git: Git, commit: string, base: string | undefined): Promise<boolean> {
  if (base === undefined || base === commit) return true;
  const what = 'read the history of the branch';
  if (!(await git.asks(what, 'cat-file', '-e', base))) return false;
  return await git.asks(what, 'merge-base', '--is-ancestor', base, commit);
}

/** Whether the commit has a valid ssh signature from `signers`, the content of an allowed signers file. */
async function isSigned(git: Git, commit: string, signers: string | undefined): Promise<boolean> {
  if (signers === undefined) return false;
  // Git's user can read this directory, and cannot change it.
  const directory = await mkdtemp(join(tmpdir(), 'n3x-signers-'));
  try {
    const file = join(directory, 'allowed_signers');
    await writeFile(file, `${signers.replaceAll('\r', '')}\n`);
    await chmod(file, 0o644);
    await chmod(directory, 0o755);
    // Disable OpenPGP and X.509 signatures, so that the keyrings of Git's user cannot vouch for a commit.
    const settings = [
      `gpg.ssh.allowedSignersFile=${file}`,
      'gpg.ssh.program=ssh-keygen',
      'gpg.openpgp.program=false',
      'gpg.x509.program=false',
      'gpg.minTrustLevel=fully',
    ];
    const result = await git.run(['git', ...settings.flatMap((one) => ['-c', one]), 'verify-commit', commit]);
    if (result.code === null) throw git.failure('check the signature', result);
    // Without ssh-keygen, Git would call every commit unsigned. So after a failure, check that ssh-keygen can be run.
    const keygen = result.code === 0 ? undefined : await git.run(['ssh-keygen', '-l', '-f', file]);
    if (keygen?.spawnError !== undefined) throw git.failure('check the signature', keygen, 'ssh-keygen');
    // Any other exit code means unsigned. That includes 128, with which Git gives up on a signature of an unknown kind.
    return result.code === 0;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** The head of a follow's branch. Rejects with a `DriverFailure`, or when `signal` aborts. */
export async function fetchHead(
  context: GitContext,
  { settings, base }: Pick<Follow, 'base'> & { readonly settings: Pick<Follow['settings'], 'flake' | 'signers'> },
  signal: AbortSignal,
): Promise<FetchedHead> {
  const git = new Git(context, signal);
  const head = await updateCopy(git, settings.flake);
  try {
    return {
      ...head,
      descends: await descends(git, head.commit, base),
      isSigned: await isSigned(git, head.commit, settings.signers),
    };
  } catch (error) {
    if (error instanceof DriverFailure) await git.discard();
    throw error;
  }
}
