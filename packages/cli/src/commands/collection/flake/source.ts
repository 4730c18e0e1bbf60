/** Finds the commit of a flake, and the references by which hosts get it and its inputs. */
import { posix } from 'node:path';
import querystring from 'node:querystring';
import { withoutSecrets } from '@n3x/core/base/url-secrets';
import { isLocalFlake } from '@n3x/core/model/names';
import { SOURCE_ROLES, type SourceRole } from '@n3x/core/model/vm/built';
import { z } from 'zod';
import { invalidFlake, type Programs } from './programs.ts';
import { type Locked, lockedSchema, pinnedReference, remoteReference, withParameters } from './references.ts';

/** An input is a node of the lock file, or the path of the input that it follows. */
const inputsSchema = z.record(z.string(), z.union([z.string(), z.array(z.string())]));
const metadataSchema = z.looseObject({
  resolvedUrl: z.string().optional(),
  locked: lockedSchema,
  locks: z.looseObject({
    root: z.string(),
    nodes: z.record(z.string(), z.looseObject({ inputs: inputsSchema.optional(), locked: lockedSchema.optional() })),
  }),
});
type Metadata = z.infer<typeof metadataSchema>;

/** References to a flake, and to those of its inputs that guests are built from. */
export type References = { readonly self: string } & { readonly [Role in SourceRole]?: string };

/** The current version of a flake, as references for this machine and for the hosts. */
export interface FlakeSource {
  /** What this machine evaluates. */
  readonly here: References;
  /** What hosts fetch. */
  readonly there: References;
  /** Why hosts cannot fetch `there.self`, and how to fix that. */
  readonly unpublished?: string;
}

const parameterOf = (ref: string, name: string) => new URLSearchParams(ref.split('?')[1]).get(name) ?? undefined;

/** The node of the lock file that a path of inputs leads to. `depth` stops a cycle of inputs that follow each other. */
function nodeAt(locks: Metadata['locks'], path: readonly string[], depth = 0): string | undefined {
  let node: string | undefined = locks.root;
  for (const name of path) {
    const next: string | string[] | undefined = node === undefined ? undefined : locks.nodes[node]?.inputs?.[name];
    node = Array.isArray(next) ? (depth < 32 ? nodeAt(locks, next, depth + 1) : undefined) : next;
  }
  return node;
}

/**
 * Returns the reference of a locked input. An input in a folder of the flake's own repository gets the flake's commit.
 * Undefined if the input is not locked.
 */
function inputReference(locked: Locked, self: string): string | undefined {
  const dir = parameterOf(self, 'dir') ?? '.';
  const isInside = locked.type === 'path' && locked.path?.startsWith('/') === false;
  return isInside ? withParameters(self, { dir: posix.join(dir, locked.path ?? '') }) : pinnedReference(locked);
}

/**
 * Returns `self` with the references of the flake's nixpkgs and microvm.nix. Throws `FlakeError` if an input is not
 * locked.
 */
function referencesOf({ locks }: Metadata, self: string): References {
  // Nix only warns of an input that it cannot lock, so check here. An input needs a pinned reference, or a hash if it
  // is not in Git.
  for (const [name, { locked }] of Object.entries(locks.nodes)) {
    if (locked === undefined || (locked.type !== 'git' && locked.narHash) || inputReference(locked, self)) continue;
    throw invalidFlake(
      `flake.lock has no commit for the input ${name}: commit its changes, and run \`nix flake update\``,
    );
  }
  const inputs = SOURCE_ROLES.flatMap((role) => {
    const locked = locks.nodes[nodeAt(locks, [role]) ?? '']?.locked;
    return locked === undefined ? [] : [[role, inputReference(locked, self)]];
  });
  return { self, ...Object.fromEntries(inputs) };
}

async function metadataOf(programs: Programs, ref: string, ...flags: readonly string[]): Promise<Metadata> {
  const metadata = metadataSchema.safeParse(await programs.metadata(ref, ...flags)).data;
  if (metadata === undefined) throw invalidFlake(`Nix does not say which commit ${withoutSecrets(ref)} has`);
  return metadata;
}

/** Resolves a reference to its current commit or hash. Undefined if it has neither. Rejects with `FlakeError`. */
export async function pinReference(programs: Programs, ref: string): Promise<string | undefined> {
  return pinnedReference((await metadataOf(programs, ref, '--no-write-lock-file')).locked);
}

/**
 * Resolves a flake whose reference hosts can use directly, and pins it to its commit. A plain directory has no commit,
 * and stays unpinned. Rejects with `FlakeError`.
 */
export async function namedSource(programs: Programs, ref: string): Promise<FlakeSource> {
  // Without `--refresh`, Nix would take a branch from its cache for an hour.
  const metadata = await metadataOf(
    programs,
    ref,
    '--no-update-lock-file',
    ...(/[?&]rev=/.test(ref) ? [] : ['--refresh']),
  );
  const pinned = metadata.locked.type === 'path' ? undefined : pinnedReference(metadata.locked);
  const references = referencesOf(metadata, pinned ?? ref);
  return { here: references, there: references };
}

type Git = Programs['git'];

/** The remote of a checkout. Undefined if it has none. `upstream` is the branch there that HEAD tracks, or else HEAD's own. */
async function remoteOf(git: Git) {
  const head = (await git('symbolic-ref', '--quiet', 'HEAD')) ?? '';
  const format = '--format=%(upstream:remotename)%0a%(upstream)';
  const [tracked, upstream = head] = head === '' ? [] : lines(await git('for-each-ref', format, head));
  const remotes = lines(await git('remote'));
  const name = [tracked, 'origin', ...remotes].find((one) => one !== undefined && remotes.includes(one));
  return name === undefined ? undefined : { name, upstream, url: (await git('remote', 'get-url', '--', name)) ?? '' };
}

/** The branch on the remote that the checkout around `folder` tracks, as a flake reference. Undefined if there is none. */
export async function trackedBranch(programs: Programs, folder: string): Promise<string | undefined> {
  const git: Git = (...args) => programs.git('-C', folder, ...args);
  const [root] = lines(await git('rev-parse', '--show-toplevel'));
  const remote = root === undefined ? undefined : await remoteOf(git);
  const address = remote && remoteReference(remote.url, root ?? folder);
  return address && withParameters(address, { ref: remote?.upstream.replace(/^refs\/(?:remotes\/[^/]+|heads)\//, '') });
}

function lines(text = ''): string[] {
  return text.split('\n').filter(Boolean);
}

/**
 * Chooses a branch of the remote that contains the commit, preferably `wanted`. If none does, returns `wanted` with
 * `isPushed` false.
 */
async function branchWith(git: Git, remote: string, commit: string, wanted: string) {
  const prefix = `refs/remotes/${remote}/`;
  const short = (ref: string) => ref.replace(prefix, '').replace(/^refs\/heads\//, '');
  const branches = lines(await git('for-each-ref', '--format=%(refname)', '--contains', commit, prefix)).map(short);
  const chosenBranch = [short(wanted), ...branches].find((one) => one !== 'HEAD' && branches.includes(one));
  return { branch: chosenBranch ?? short(wanted), isPushed: chosenBranch !== undefined };
}

/**
 * Finds the local Git checkout that a reference points into, and its `git+file:` reference. Undefined if there is none,
 * or for a bare repository.
 */
async function checkoutOf(programs: Programs, ref: string) {
  const [, scheme, path] = /^(git\+file|path):(?:\/\/)?(\/[^?]*)/.exec(ref) ?? [];
  if (path === undefined) return undefined;
  const folder = querystring.unescape(path);
  const [root, prefix = ''] = lines(await programs.git('-C', folder, 'rev-parse', '--show-toplevel', '--show-prefix'));
  if (root === undefined) return undefined;
  const git: Git = (...args) => programs.git('-C', root, ...args);
  // A `git+file:` reference must name the root of the checkout.
  if (scheme !== 'path') return prefix === '' ? { root, git, ref, hasChanges: false } : undefined;
  const dir = posix.join(prefix, parameterOf(ref, 'dir') ?? '').replace(/^\.$|\/$/, '');
  // A `path:` reference counts as a checkout only if Git tracks the flake and has a remote.
  if (!(await git('ls-files', '--', posix.join(dir, 'flake.nix'))) || !(await git('remote'))) return undefined;
  // A `path:` reference includes the files of submodules and untracked files. So the Git reference needs `submodules`,
  // and untracked files count as changes.
  const submodules = Boolean(await git('ls-files', '--', '.gitmodules'));
  const hasChanges = (await git('status', '--porcelain')) !== '';
  return { root, git, ref: withParameters(`git+file://${encodeURI(root)}`, { dir, submodules }), hasChanges };
}

/**
 * Resolves the flake that a user named in a command. `ref` is the result of `absoluteFlake`. For a checkout on this
 * machine, hosts fetch from its Git remote, if it has one. Rejects with `FlakeError`.
 */
export async function userSource(programs: Programs, ref: string): Promise<FlakeSource> {
  // Resolve an alias here, because the hosts have a different flake registry.
  const isAlias = /^(?:flake:|[^:]*(?:\?|$))/.test(ref);
  const resolved = (isAlias && (await metadataOf(programs, ref, '--no-update-lock-file')).resolvedUrl) || ref;
  const checkout = await checkoutOf(programs, resolved);
  if (checkout === undefined) return await namedSource(programs, isLocalFlake(resolved) ? resolved : ref);
  const { root, git, hasChanges } = checkout;
  const shallow = (await git('rev-parse', '--is-shallow-repository')) === 'true';
  const local = hasChanges ? resolved : withParameters(checkout.ref, shallow ? { shallow } : {});
  const metadata = await metadataOf(programs, local, '--no-update-lock-file');
  const pinned = hasChanges ? undefined : pinnedReference(metadata.locked);
  const here = referencesOf(metadata, pinned ?? local);
  const remote = await remoteOf(git);
  if (remote === undefined) return { here, there: here };
  const address = remoteReference(remote.url, root);
  if (address === undefined)
    throw invalidFlake(`Nix cannot fetch the remote ${remote.name}: give --flake the URL of the repository`);
  const commit = (pinned && metadata.locked.rev) ?? (await git('rev-parse', '--verify', '--quiet', 'HEAD')) ?? '';
  const { branch, isPushed } = await branchWith(
    git,
    remote.name,
    commit,
    parameterOf(resolved, 'ref') ?? remote.upstream,
  );
  const { submodules, lfs } = metadata.locked;
  const rev = pinned === undefined ? `${commit}-dirty` : commit;
  const self = withParameters(address, { ref: branch, rev, dir: parameterOf(checkout.ref, 'dir'), submodules, lfs });
  const there = referencesOf(metadata, self);
  if (pinned === undefined)
    return { here, there, unpublished: `${root} has changes that are not committed: commit and push them` };
  const unpublished = `commit ${commit.slice(0, 7)} is not on ${remote.name}: push it`;
  return { here, there, ...(!isPushed && { unpublished }) };
}
