/** A branch of a Git repository, written as a flake reference. */
import { flakeRefSchema } from '../names.ts';

/** A name or an IPv6 address, and perhaps a port. A name cannot begin with `-`, which ssh would take for an option. */
const SERVER = /(?:\w[\w.-]*|\[[\da-fA-F:.]+\])(?::\d{1,5})?/.source;
/** A URL may have a user name only with ssh, and never a password. */
const GIT_URL = new RegExp(`^git\\+(?:(?:ssh://(?:\\w[\\w.-]*@)?|https?://)${SERVER}|file://)/[^?]+$`);
const BRANCH_NAME = /^(?!.*(?:\.\.|\/[./]|\.lock(?:\/|$)|[./]$))\w[\w./+-]{0,199}$/;
const PARAMETERS: readonly string[] = ['ref', 'dir', 'submodules'];
/** The number of characters that `&rev=COMMIT` adds. */
const REV_SUFFIX_LENGTH = 45;

/** The parts of a reference that Git needs. */
export interface Branch {
  /** The URL of the repository. */
  readonly url: string;
  /** Without `refs/heads/`. */
  readonly name: string;
}

function partsOf(flake: string): { readonly address: string; readonly parameters: readonly (readonly string[])[] } {
  const [address = '', ...query] = flake.split(/[?&]/);
  return { address, parameters: query.map((one) => one.split('=', 2)) };
}

/** The branch of a reference that {@link branchSchema} accepts. */
export function branchOf(flake: string): Branch {
  const { address, parameters } = partsOf(flake);
  const ref = parameters.find(([key]) => key === 'ref')?.[1] ?? '';
  return { url: address.slice('git+'.length), name: ref.replace(/^refs\/heads\//, '') };
}

/** Why a flake reference does not name a branch; undefined if it does. */
function problemOf(flake: string): string | undefined {
  const { address, parameters } = partsOf(flake);
  // The query must begin with `?`, not with `&`.
  if (!GIT_URL.test(address) || flake.charAt(address.length) === '&')
    return 'name a Git repository without a password, like git+ssh://git@HOST/PATH?ref=main or git+https://HOST/PATH?ref=main';
  const keys = parameters.map(([key = '']) => key);
  // Refuses an unknown or repeated parameter.
  if (keys.some((key, at) => !PARAMETERS.includes(key) || keys.indexOf(key) < at))
    return `a branch takes only the parameters ${PARAMETERS.join(', ')}, each once`;
  if (!keys.includes('ref')) return 'name the branch, as in ?ref=main';
  const { name } = branchOf(flake);
  return BRANCH_NAME.test(name) && !name.startsWith('refs/')
    ? undefined
    : 'ref must be the name of a branch, like main';
}

/** A flake reference that names a branch, and no commit. */
export const branchSchema = flakeRefSchema.max(1024 - REV_SUFFIX_LENGTH).superRefine((flake, context) => {
  const message = problemOf(flake);
  if (message !== undefined) context.addIssue({ code: 'custom', message });
});

/** The reference to one commit of a branch. */
export function commitRef(flake: string, commit: string): string {
  return `${flake}&rev=${commit}`;
}

/** Abbreviates a commit id to seven characters. */
export function shortCommit(commit: string): string {
  return commit.slice(0, 7);
}
