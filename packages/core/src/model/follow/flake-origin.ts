/** Compares flake references that may spell one Git branch in different ways. */

/** Where a flake comes from. */
export interface FlakeOrigin {
  /** The server and the path, without protocol, login, port and `.git`. */
  readonly repository: string;
  /** Undefined for the repository's default branch. */
  readonly branch: string | undefined;
  readonly commit: string | undefined;
  /** The parameters that choose the files of a commit. */
  readonly files: string;
}

const FORGES: Readonly<Record<string, string>> = { github: 'github.com', gitlab: 'gitlab.com', sourcehut: 'git.sr.ht' };
const USUAL_DEFAULT_BRANCHES: readonly (string | undefined)[] = ['main', 'master'];

/** Undefined unless the reference names a Git repository. */
export function originOf(ref: string): FlakeOrigin | undefined {
  const [address = '', ...query] = ref.split(/[?&]/);
  const parameter = (name: string) =>
    query
      .find((one) => one.startsWith(`${name}=`))
      ?.slice(name.length + 1)
      .replace(/%2f/gi, '/');
  const [, forge = '', project, version] = /^(github|gitlab|sourcehut):([^/]+\/[^/]+)(?:\/(.+))?$/.exec(address) ?? [];
  const [, server, path] = /^git(?:\+\w+)?:(?:\/\/(?:[^/]*@)?([^/]*?)(?::\d+)?)?\/(?!\/)(.+)$/.exec(address) ?? [];
  const place = project ?? path;
  if (place === undefined) return undefined;
  const host = project === undefined ? (server ?? '') : (parameter('host') ?? FORGES[forge]);
  const repository = `${host}/${place.replace(/%2f/gi, '/').replace(/(?:\/?\.git)?\/*$/, '')}`;
  const isCommit = /^[0-9a-f]{40}$/.test(version ?? '');
  return {
    // Forges ignore the case of names, and file systems do not.
    repository: host === '' ? repository : repository.toLowerCase(),
    branch: (parameter('ref') ?? (isCommit ? undefined : version))?.replace(/^refs\/heads\//, ''),
    commit: isCommit ? version : parameter('rev'),
    files: `${parameter('dir') ?? ''} ${parameter('submodules') === '1'}`,
  };
}

/** Whether `one` comes from the branch of `other`. A reference without a branch is taken for `main` or `master`. */
export function isOnBranch(one: FlakeOrigin | undefined, other: FlakeOrigin | undefined): one is FlakeOrigin {
  if (one === undefined || one.repository !== other?.repository) return false;
  return one.branch === undefined ? USUAL_DEFAULT_BRANCHES.includes(other.branch) : one.branch === other.branch;
}

/** Whether `ref` names the flake `own`, at any commit. */
export function isSameFlake(ref: string, own: string): boolean {
  const one = originOf(ref);
  const other = originOf(own);
  return isOnBranch(one, other) && one.files === other?.files;
}

/** Whether `ref` asks for the newest commit of the flake `own`, and leaves no doubt about the branch. */
export function isHeadOf(ref: string, own: string): boolean {
  const { branch, commit } = originOf(ref) ?? {};
  return branch !== undefined && commit === undefined && isSameFlake(ref, own);
}
