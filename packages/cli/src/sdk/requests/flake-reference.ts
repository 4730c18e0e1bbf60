/**
 * Flake references as users write them on this machine. Hosts know nothing of this machine's working
 * directory, so a path becomes the absolute reference that `nix` itself would make of it.
 */
import { existsSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import querystring from 'node:querystring';
import { withoutSecrets } from '@n3x/core/base/url-secrets';
import { UsageError } from '../errors/usage-error.ts';

/** Where relative paths start. */
export interface PathBase {
  readonly cwd: string;
  /** The home directory for `~/`, where it is known. */
  readonly home: string | undefined;
  /** Whether the cluster is elsewhere. Then `path:/x` and `git+file:///x` need not exist here. */
  readonly isRemote?: boolean;
  /**
   * Set if the flags come from a flake. Local files are then never read: Nix has already replaced file names with their
   * content.
   */
  readonly withoutFiles?: true;
}

/** A flake reference, and the attribute after its `#`. */
export interface FlakeAttribute {
  readonly ref: string;
  /** Undefined when none was written. */
  readonly attribute: string | undefined;
}

/** Percent-encodes the characters that are not allowed in a URL or in n3x's one-line files. `/` is kept. */
function encodePath(path: string): string {
  return encodeURI(path).replaceAll(/[?#'`$&=]/g, (character) => {
    return `%${character.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`;
  });
}

function isDirectory(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
}

/**
 * Resolves a path and expands a leading `~`. The shell does not expand it inside quotes, which a reference with
 * parameters needs.
 */
function absolutePath(path: string, { cwd, home }: PathBase): string {
  return resolve(cwd, home === undefined ? path : path.replace(/^~(?=\/|$)/, () => home));
}

/** The nearest directory from `start` upward with `entry` in it. The search ends at a directory with `stop` in it. */
function findUpward(start: string, entry: string, stop: string): string | undefined {
  for (let directory = start; ; directory = dirname(directory)) {
    if (existsSync(join(directory, entry))) return directory;
    if (existsSync(join(directory, stop)) || directory === dirname(directory)) return undefined;
  }
}

/** The absolute reference of a directory: `git+file://` within a Git work tree, else `path:`. It keeps the parameters. */
function pathReference(flag: string, start: string, query = ''): string {
  const path = join(start, new URLSearchParams(query).get('dir') ?? '').replace(/(?<=.)\/$/, '');
  if (!existsSync(path)) throw new UsageError(`${flag}: there is no directory ${path}`);
  if (!isDirectory(path))
    throw new UsageError(`${flag}: ${path} is not a directory; name the directory with flake.nix`);
  const flakeRoot = findUpward(path, 'flake.nix', '.git');
  if (flakeRoot === undefined) throw new UsageError(`${flag}: there is no flake.nix in ${path} or above it`);
  const gitRoot = findUpward(flakeRoot, '.git', '.git');
  const subdirectory = relative(gitRoot ?? flakeRoot, flakeRoot);
  const otherParameters = query.split('&').filter((one) => one !== '' && !one.startsWith('dir='));
  const parameters = [...(subdirectory === '' ? [] : [`dir=${encodePath(subdirectory)}`]), ...otherParameters].join(
    '&',
  );
  const address = gitRoot === undefined ? `path:${encodePath(flakeRoot)}` : `git+file://${encodePath(gitRoot)}`;
  return parameters === '' ? address : `${address}?${parameters}`;
}

/** Checks and makes absolute the path of an explicit `path:` reference. */
function explicitPath(flag: string, ref: string, base: PathBase): string {
  const [path = '', query] = ref.slice('path:'.length).split('?', 2);
  let decoded: string;
  try {
    decoded = decodeURIComponent(path.replace(/^\/\/(?=\/)/, ''));
  } catch {
    throw new UsageError(`${flag}: "${ref}" has an invalid % escape`);
  }
  const absolute = absolutePath(decoded, base);
  const isRemotePath = base.isRemote === true && decoded.startsWith('/');
  if (!isRemotePath && !existsSync(absolute)) throw new UsageError(`${flag}: ${absolute} does not exist`);
  return `path:${encodePath(absolute)}${query === undefined ? '' : `?${query}`}`;
}

/**
 * Whether Nix would treat `ref` as a path. It does so for anything without a scheme, unless that begins like a name in
 * the registry.
 */
function isPath(ref: string): boolean {
  return /^[./~?]/.test(ref) || !(ref.includes(':') || /^[A-Za-z][\w-]*(?:[/?]|$)/.test(ref));
}

/** A URL of a file with a relative path, like `git+file:.` or `git+file://./infra`. */
const RELATIVE_URL = /^((?:git\+|hg\+|tarball\+)?file:)(?:\/\/(?=\.)|(?!\/))([^?]*)/;

/**
 * Makes a reference (without its attribute) usable on any host. A path (`.`, `./x`, `/x`, `~/x`, `path:x`,
 * `git+file:x`, each also with parameters) becomes absolute, and anything else stays as it is. Throws `UsageError` if
 * the path does not exist.
 */
export function absoluteFlake(flag: string, ref: string, base: PathBase): string {
  if (ref === '') throw new UsageError(`${flag}: the flake reference is empty`);
  if (base.withoutFiles && (isPath(ref) || /^path:(?!\/)/.test(ref) || RELATIVE_URL.test(ref))) {
    const hint = 'write .#NAME for this flake, or a reference like github:me/vms';
    throw new UsageError(`${flag}: the path ${ref} means nothing on a host: ${hint}`);
  }
  if (ref.startsWith('path:')) return explicitPath(flag, ref, base);
  if (isPath(ref)) {
    // A directory may have a question mark in its name.
    const [path = '', query] = isDirectory(absolutePath(ref, base)) ? [ref] : ref.split(/\?(.*)/);
    return pathReference(flag, absolutePath(path, base), query);
  }
  const url = ref.replace(
    RELATIVE_URL,
    (_, scheme, path) => `${scheme}//${encodePath(absolutePath(querystring.unescape(path), base))}`,
  );
  const gitFile = /^git\+file:(?:\/\/)?(\/[^?]*)/.exec(url);
  // A repository must exist here, unless the cluster is remote and the user wrote an absolute path.
  const mustExist = base.isRemote !== true || url !== ref;
  if (mustExist && gitFile?.[1] !== undefined && !isDirectory(querystring.unescape(gitFile[1]))) {
    throw new UsageError(`${flag}: there is no directory ${gitFile[1]}`);
  }
  if (/[\s"'`$\\]/.test(url))
    throw new UsageError(`${flag}: "${withoutSecrets(ref)}" contains spaces, quotes, $ or \\`);
  return url;
}

/** Reads `REF[#ATTRIBUTE]`. Throws `UsageError`. */
export function parseFlake(flag: string, text: string, base: PathBase): FlakeAttribute {
  const hash = text.indexOf('#');
  if (hash === -1) return { ref: absoluteFlake(flag, text, base), attribute: undefined };
  const attributeText = text.slice(hash + 1);
  // A bare `#web` means the flake around the working directory, as it does for nix.
  const ref = absoluteFlake(flag, hash === 0 ? '.' : text.slice(0, hash), base);
  return { ref, attribute: attributeText === '' ? undefined : attributeText };
}

/** Reads a reference to a whole flake, without an attribute. Throws `UsageError`. */
export function parseWholeFlake(flag: string, text: string, base: PathBase): string {
  if (text.includes('#'))
    throw new UsageError(`${flag}: "${withoutSecrets(text)}" has an attribute; name only the flake`);
  return absoluteFlake(flag, text, base);
}
