/** Builds pinned flake references, which name one commit and mean the same on every host. */
import { z } from 'zod';

/** What Nix has locked a flake or an input to. */
export const lockedSchema = z.looseObject({
  type: z.string(),
  url: z.string().optional(),
  path: z.string().optional(),
  owner: z.string().optional(),
  repo: z.string().optional(),
  rev: z.string().optional(),
  dir: z.string().optional(),
  narHash: z.string().optional(),
});
/** What Nix has locked a flake or an input to. */
export type Locked = z.infer<typeof lockedSchema>;

const FORGES = ['github', 'gitlab', 'sourcehut'];
/** The boolean parameters of a Git reference that a pinned one keeps. */
const SWITCHES = ['allRefs', 'lfs', 'shallow', 'submodules'];

/** Adds or replaces query parameters of a reference. Slashes are not escaped, so that the result stays readable. */
export function withParameters(ref: string, values: Readonly<Record<string, unknown>>): string {
  const [address = '', query = ''] = ref.split(/\?(.*)/);
  const others = query.split('&').filter((one) => one !== '' && !Object.hasOwn(values, one.replace(/=.*/, '')));
  const added = Object.entries(values).flatMap(([name, value]) => {
    if (value === undefined || value === false || value === '') return [];
    const text = encodeURIComponent(value === true ? 1 : String(value));
    return `${name}=${text.replaceAll('%2F', '/').replaceAll("'", '%27')}`;
  });
  const all = [...others, ...added];
  return all.length === 0 ? address : `${address}?${all.join('&')}`;
}

/** The reference of a locked source. Undefined if it has neither a commit nor a hash, or only a relative path. */
export function pinnedReference(locked: Locked): string | undefined {
  const { type, url, path, owner, repo, rev, narHash, host, ref } = locked;
  // Nix 2.8 leaves `dir` in the URL.
  const dir = locked.dir ?? new URLSearchParams(url?.split('?')[1]).get('dir') ?? undefined;
  if (FORGES.includes(type)) return rev && withParameters(`${type}:${owner}/${repo}`, { host, rev, dir });
  if (type === 'git' || type === 'hg') {
    const switches = Object.fromEntries(SWITCHES.map((name) => [name, locked[name]]));
    const branch = typeof ref === 'string' ? ref.replace(/^refs\/heads\//, '') : undefined;
    const address = url?.startsWith('git:') ? url : `${type}+${url}`;
    // For a tree with changes, Nix 2.8 says that the commit is all zeros.
    return rev === undefined || /^0+$/.test(rev)
      ? undefined
      : withParameters(address, { ref: branch, rev, dir, ...switches });
  }
  if (narHash === undefined) return undefined;
  if (type === 'path')
    return path?.startsWith('/') ? withParameters(`path:${encodeURI(path)}`, { narHash, dir }) : undefined;
  const isArchive = /\.(?:zip|tar|tgz|tar\.(?:gz|xz|bz2|zst))(?:\?|$)/.test(url ?? '');
  return url && withParameters(isArchive ? url : `${type}+${url}`, { narHash, dir });
}

/** The repository of a reference, without the commit and the folder in it. */
export function repositoryOf(ref: string): string {
  return ref.replace(/\?.*/, '').replace(/^((?:github|gitlab|sourcehut):[^/]+\/[^/]+)\/.*/, '$1');
}

/** The reference for the URL of a Git remote, without its password. `root` is the checkout. Undefined if Nix cannot fetch it. */
export function remoteReference(url: string, root: string): string | undefined {
  if (/^https?:\/\//.test(url)) return `git+${url.replace(/(?<=^\w+:\/\/)[^/]*@/, '')}`;
  if (/^(?:ssh|file):\/\//.test(url)) return `git+${url}`;
  if (/^(?:git|git\+ssh):\/\//.test(url)) return url;
  // Any other scheme, or a remote helper such as `ext::`, is not supported.
  if (/^[\w+-]+(?::\/\/|::)/.test(url)) return undefined;
  // What remains is the scp form `LOGIN:PATH`, or a local path.
  const [, login, path] = /^([^/:]+):(.+)$/.exec(url) ?? [];
  if (login === undefined || path === undefined)
    return `git+${new URL(encodeURI(url), `file://${encodeURI(root)}/`).href}`;
  // ssh resolves a relative path from the user's home directory. A forge has no home directories, and is recognised by
  // its user name, such as `git`.
  const isFromHome = !/^[/~]/.test(path) && !/^(?:git|gitea|forgejo|gitlab)@/.test(login);
  return `git+ssh://${login}/${isFromHome ? '~/' : ''}${encodeURI(path.replace(/^\//, ''))}`;
}
