/**
 * Parses `--flake` of a follow. If the repository is given in a different form, the error suggests the correct
 * reference.
 */
import { spawnSync } from 'node:child_process';
import { resolve } from 'node:path';
import { branchSchema } from '@n3x/core/model/follow/branch';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import type { Terminal } from '../../terminal/terminal.ts';

/** Time limit in ms for a Git command in a local repository. */
const GIT_MS = 5_000;
const FORGES: Readonly<Record<string, string>> = { github: 'github.com', gitlab: 'gitlab.com', sourcehut: 'git.sr.ht' };

type Machine = Pick<Terminal, 'cwd' | 'env'>;

/** The repository, branch and folder that the user probably meant. */
interface Guess {
  /** With `git+`, and without a query. */
  readonly address: string;
  readonly ref?: string | undefined;
  readonly dir?: string | undefined;
}

/**
 * Converts a Git URL, or its scp-like short form, to a `git+` address. Returns an empty string for anything else. An
 * HTTP login is removed, because it may be a token.
 */
function addressOf(url: string): string {
  const [, scheme, rest = ''] = /^(?:git\+)?(ssh|https?|file):\/\/(.*)$/.exec(url) ?? [];
  // Drop a password, and turn `HOST:PATH` into `HOST/PATH` unless a port follows the colon.
  if (scheme === 'ssh')
    return `git+ssh://${rest.replace(/^([^/:@]*):[^/]*@/, '$1@').replace(/^([^/:[]+):(?!\d+\/)\/?/, '$1/')}`;
  if (scheme !== undefined) return `git+${scheme}://${scheme === 'file' ? rest : rest.replace(/^[^/]*@/, '')}`;
  // The short form `[USER@]HOST:PATH`. Without a user, the host must contain a dot.
  const [, user = '', host, path = ''] = /^([\w.-]+@|(?=[\w-]+\.))([\w.-]+):([^@]+)$/.exec(url) ?? [];
  if (host === undefined) return url.startsWith('/') ? `git+file://${url}` : '';
  // In the short form, a path is relative to the home directory. Forges, whose user is `git`, have no home directories.
  const home = user === 'git@' || /^[/~]/.test(path) ? '' : '~/';
  return `git+ssh://${user}${host}/${home}${path.replace(/^\//, '')}`;
}

/** The upstream of the branch that a directory has checked out. Undefined without one. */
function upstreamOf(path: string, { cwd, env }: Machine): Guess | undefined {
  const directory = resolve(cwd, path.replace(/^~(?=\/)/, env['HOME'] ?? '~'));
  const git = (...args: string[]): string | undefined => {
    const options = { env: { ...env }, timeout: GIT_MS, encoding: 'utf8' } as const;
    const { status, stdout } = spawnSync('git', ['-C', directory, ...args], options);
    return (status === 0 && stdout.trim()) || undefined;
  };
  const branch = git('branch', '--show-current');
  const url = git('remote', 'get-url', '--', git('config', `branch.${branch}.remote`) ?? 'origin');
  if (url === undefined) return undefined;
  const ref = git('config', `branch.${branch}.merge`)?.replace(/^refs\/heads\//, '') ?? branch;
  return { address: addressOf(url), ref, dir: git('rev-parse', '--show-prefix')?.replace(/\/$/, '') };
}

/** Guesses the Git address from a URL, or from a forge reference such as `github:OWNER/REPO/BRANCH`. */
function guessOf(address: string, query: URLSearchParams): Guess {
  const [, forge = '', repository, ref] = /^(\w+):([^/]+\/[^/]+)(?:\/(.+))?$/.exec(address) ?? [];
  if (!Object.hasOwn(FORGES, forge)) return { address: addressOf(address) };
  const host = query.get('host') ?? FORGES[forge];
  const isCommit = /^[0-9a-f]{40}$/.test(ref ?? '');
  return { address: `git+https://${host}/${repository?.replace(/%2F/gi, '/')}`, ref: isCommit ? undefined : ref };
}

/** Returns the text if it names a branch. Throws `UsageError`, which never quotes a password. */
export function parseBranch(text: string, machine: Machine): string {
  const problem = branchSchema.safeParse(text).error?.issues[0]?.message;
  const [address = '', parameters] = text.replace(/#.*/s, '').split(/\?(.*)/s);
  // The schema takes `git+ssh://HOST:PATH` for an address with a port. So also check that the address needs no
  // correction.
  if (problem === undefined && addressOf(address) === address) return text;
  const query = new URLSearchParams(parameters);
  const path = /^(?:path:)?((?:[./]|~\/).*)/s.exec(address)?.[1];
  const guess = path === undefined ? guessOf(address, query) : upstreamOf(path, machine);
  const ref = query.get('ref') || guess?.ref;
  const otherParameters = Object.entries({ dir: query.get('dir') ?? guess?.dir, submodules: query.get('submodules') });
  const tail = otherParameters.map(([key, value]) => (value ? `&${key}=${value}` : '')).join('');
  const suggestion = `${guess?.address}?ref=${ref ?? 'main'}${tail}`;
  const what =
    path === undefined
      ? 'a follow needs a Git URL with a branch'
      : 'the hosts cannot fetch a directory of this machine';
  // A password that contains a slash looks like an invalid port. So never print a suggestion that does not parse.
  if (!branchSchema.safeParse(suggestion).success || !URL.canParse(suggestion)) {
    const pushAdvice = `${what}: push it to a Git server, and write --flake 'git+ssh://git@HOST/PATH?ref=main'`;
    throw new UsageError(`--flake: ${path === undefined ? (problem ?? what) : pushAdvice}`);
  }
  const overSsh = suggestion.replace(/^git\+https:\/\/([^/:]+\/)/, 'git+ssh://git@$1');
  throw new UsageError(
    `--flake: ${what}: write --flake '${suggestion}'${ref === undefined ? ', if the branch is main' : ''}`,
    overSsh === suggestion ? undefined : `for a private repository: --flake '${overSsh}'`,
  );
}
