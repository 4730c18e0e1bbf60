/** `diff --flake` and `apply --flake`: the collections of a flake, ready for their plans. */
import type { Declaration } from '@n3x/core/api/collection-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { hasHiddenLogin } from '@n3x/core/base/hidden';
import { SOURCE_ROLES } from '@n3x/core/model/vm/built';
import { isPinned } from '@n3x/core/model/vm/flake-refs';
import { type Context, WAIT_TIMEOUT_MS } from '../../../invocation/context.ts';
import { UsageError } from '../../../sdk/errors/usage-error.ts';
import { parseWholeFlake } from '../../../sdk/requests/flake-reference.ts';
import { DEFAULT_PROJECT, vmNameIn } from '../../../sdk/requests/project-name.ts';
import { printable } from '../../../sdk/texts/printable.ts';
import { type Progress, startProgress } from '../../../terminal/progress.ts';
import { type ClusterContents, type Collection, guestSpec, readCollections } from './collections.ts';
import { candidatesOf, checkChangedGuests, keepUnchanged, referencesIn } from './guests.ts';
import { flakeGroups } from './options.ts';
import { Programs } from './programs.ts';
import { repositoryOf } from './references.ts';
import { type FlakeSource, namedSource, userSource } from './source.ts';
import { Systems } from './systems.ts';

/** What the flags ask for. */
export interface FlakeFlags {
  readonly flake: string;
  readonly collection?: string | undefined;
  /** Whether the systems of guests are compared. */
  readonly guests: boolean;
  /** Whether hosts will build from the result. */
  readonly applies: boolean;
}

/** The content of a flake. */
export interface FlakeCollections {
  readonly all: readonly Collection[];
  /** Those that the flags ask for. */
  readonly chosen: readonly Collection[];
  /** The guests that keep their stored flake references without a comparison of their systems. */
  readonly notCompared: readonly string[];
}

/** Turns a permission error into undefined, because a plan can do without data that the user may not read. */
function ignoreForbidden(error: unknown): undefined {
  if (error instanceof N3xError && error.code === ERROR_CODES.forbidden) return undefined;
  throw error;
}

/** Fetches the cluster's existing objects and the sizes of its images. */
async function fetchExisting(context: Context): Promise<ClusterContents> {
  const read = { query: context.consistency };
  const { items } = await context.call('exportObjects', read);
  const images = await context.call('listImages', read).catch(ignoreForbidden);
  const sizes = (images?.items ?? []).flatMap(({ name, content }) => (content ? [[name, content.bytes]] : []));
  return { existing: items.map(({ object }) => object), imageBytes: Object.fromEntries(sizes) };
}

/** Fetches the references of the nixpkgs and microvm.nix that the cluster builds guests with by default. */
async function clusterSources(context: Context) {
  const status = await context.call('getCluster', { query: context.consistency }).catch(ignoreForbidden);
  const pins = SOURCE_ROLES.map((role) => [role, status?.cluster.sources?.[role]?.pin] as const);
  const refs = pins.map(([role, pin]) => [role, pin?.locked ?? pin?.ref] as const);
  // Only an admin gets the login of such a source, and nobody can fetch it without.
  return Object.fromEntries(refs.filter(([, ref = '']) => !hasHiddenLogin(ref)));
}

function choose(all: readonly Collection[] | undefined, flag: string | undefined): readonly Collection[] {
  if (all === undefined || all.length === 0) {
    throw new UsageError('the flake has no collection in its output n3x', '"n3xctl manual flake" shows how to add one');
  }
  const chosen = all.filter(({ collection }) => flag === undefined || collection === vmNameIn(DEFAULT_PROJECT, flag));
  if (chosen.length > 0) return chosen;
  const names = all.map(({ collection }) => collection);
  throw new UsageError(`the flake has no collection ${printable(flag ?? '')}: it has ${firstFew(names, 8)}`);
}

/** The names of the guests that have one of these references. */
function guestsUsing(objects: readonly Declaration[], refs: readonly (string | undefined)[]): string[] {
  const uses = (one: Declaration) => [...referencesIn(guestSpec(one)).values()].some((ref) => refs.includes(ref));
  return objects.filter(uses).map(({ name }) => name);
}

/**
 * Throws if a guest would newly be built from a commit of a local checkout that the hosts cannot fetch. `here` is what
 * this machine evaluates, and `there` is what hosts fetch.
 */
async function checkPublished(
  programs: Programs,
  source: FlakeSource,
  objects: readonly Declaration[],
  { existing }: ClusterContents,
) {
  const { here, there, unpublished } = source;
  const remoteOnlyRefs = (['self', ...SOURCE_ROLES] as const).flatMap((role) =>
    here[role] === there[role] ? [] : there[role],
  );
  const alreadyUsing = guestsUsing(existing, remoteOnlyRefs);
  const guests = guestsUsing(objects, remoteOnlyRefs).filter((name) => !alreadyUsing.includes(name));
  if (guests.length === 0) return;
  const refusal = (why: string) =>
    new UsageError(
      printable(`nothing was done, because hosts must fetch the flake for ${firstFew(guests, 3)}, but ${why}`),
    );
  if (unpublished !== undefined) throw refusal(unpublished);
  const url = repositoryOf(there.self).replace(/^git\+/, '');
  if ((await programs.git('ls-remote', '--', url, 'HEAD')) !== undefined) return;
  throw refusal(`\`git ls-remote ${url}\` fails: try again, or give --flake the URL that hosts can read`);
}

/** Whether the user gave the URL of an absolute local path from which the hosts already build guests. */
function isOnHosts(written: string, ref: string, { existing }: ClusterContents): boolean {
  const known = existing.flatMap((one) => [...referencesIn(guestSpec(one)).values()].map(repositoryOf));
  return /^(?:path:|git\+file:)\/(?!\/\.)/.test(written) && known.includes(repositoryOf(ref));
}

/** Evaluates the flake, chooses the collections, and decides which guests keep their stored flake references. */
async function evaluateFlake(
  context: Context,
  flags: FlakeFlags,
  present: ClusterContents,
  progress: Progress,
): Promise<FlakeCollections> {
  const { terminal } = context;
  const ref = parseWholeFlake('--flake', flags.flake, context.pathBase);
  const programs = new Programs(terminal, 'nix', context.timeoutMs ?? WAIT_TIMEOUT_MS);
  progress.update('evaluating the flake');
  const source = await (isOnHosts(flags.flake, ref, present) ? namedSource : userSource)(programs, ref);
  const { collections: all } = await readCollections(programs, flakeGroups(terminal), source, present);
  const chosen = choose(all, flags.collection);
  const objects = chosen.flatMap((one) => one.objects);
  // Candidates are guests that differ only in the commit of their references. Without a comparison of systems, all keep
  // their old references.
  const candidates = candidatesOf(objects, present.existing, source);
  if (!flags.guests) for (const candidate of candidates) candidate.keep();
  else if (guestsUsing(objects, [source.there.self]).length + candidates.length > 0) {
    const sources = SOURCE_ROLES.every((role) => source.there[role]) ? {} : await clusterSources(context);
    const comparing = { programs, source, sources, systems: new Systems(programs, terminal.env) };
    await keepUnchanged(comparing, candidates, (name) => progress.update(`comparing the system of ${name}`));
    progress.update('evaluating new and changed guests');
    await checkChangedGuests(comparing, objects, present.existing);
  }
  if (flags.applies) await checkPublished(programs, source, objects, present);
  progress.stop();
  // A reference is pinned if it names a commit or a hash. Without that, the cluster cannot notice a change.
  const isUnpinned = source.unpublished === undefined && !isPinned(source.there.self);
  const unpinnedGuests = isUnpinned ? guestsUsing(present.existing, [source.there.self]) : [];
  if (unpinnedGuests.length > 0) {
    const advice = 'commit them, or run `n3xctl vm update NAME --rebuild`';
    context.tell(
      `the flake has no commit, so changes of their modules do not reach ${firstFew(unpinnedGuests, 5)}: ${advice}`,
    );
  }
  return { all: all ?? [], chosen, notCompared: flags.guests ? [] : candidates.map(({ name }) => name) };
}

/** Reads a flake. Rejects with `UsageError`, `FlakeError`, or an error of the API. */
export async function readFlakeCollections(context: Context, flags: FlakeFlags): Promise<FlakeCollections> {
  if (context.options.project !== undefined) {
    throw new UsageError('a flake names the project of each object itself, like vms."shop.db": leave out --project');
  }
  const present = await fetchExisting(context);
  const progress = startProgress(context.terminal.stderr, context.hidesProgress);
  return await evaluateFlake(context, flags, present, progress).finally(() => progress.stop());
}
