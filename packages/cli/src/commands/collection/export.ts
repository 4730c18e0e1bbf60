/** `export`: the cluster as a file that `apply` reads. */
import { isDeepStrictEqual } from 'node:util';
import { type Declaration, declarationSchema, isNamedInProject } from '@n3x/core/api/collection-routes';
import { normalized } from '@n3x/core/api/normalize';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { HIDDEN_TEXT } from '@n3x/core/base/hidden';
import { DECLARED_MAX } from '@n3x/core/model/collection/collection';
import { vxlanOf } from '@n3x/core/model/network/network';
import { findHidden } from '@n3x/core/model/vm/fields/private-values';
import type { Context } from '../../invocation/context.ts';
import { withoutDefaults } from '../../output/without-defaults.ts';
import { stringify } from '../../output/yaml.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';
import { collectionFlag } from './files.ts';

/**
 * Prepares an object for the file: orders its fields as in the schema, and removes defaults unless `withDefaults` is
 * set. A newer n3xd may send fields that this build does not know.
 */
function forExport(object: Declaration, withDefaults: boolean): unknown {
  const ordered = Object.assign({ kind: object.kind }, declarationSchema.safeParse(object).data ?? object);
  if (withDefaults) return ordered;
  // Without `power`, a later apply does not start a VM that somebody has stopped.
  if ('power' in ordered && ordered.power === 'running') delete ordered.power;
  // Drop each field whose default gives the same object back.
  return withoutDefaults(ordered, (short) =>
    isDeepStrictEqual(declarationSchema.safeParse(normalized(short)).data, ordered),
  );
}

/** Fetches the declarations of the cluster or a project, each with its collection. */
async function fetchDeclarations(context: Context, project?: string) {
  const answer = await context.call('exportObjects', { query: { ...context.consistency, project } });
  const all = [...answer.items, ...(answer.more ?? [])];
  return {
    ...answer,
    items: all.map(({ collection, object, settings }) => ({ collection, object: { ...object, ...settings } })),
  };
}

/**
 * Whether an object is an image that no other cluster could download: an upload, or a URL with a query, which n3x does
 * not keep.
 */
function hasNoSource(object: Declaration): boolean {
  const source = object.kind === 'image' ? object.source : undefined;
  return source?.type === 'upload' || (source?.type === 'url' && source.url.includes('?'));
}

/**
 * Replaces `vxlan: auto` by each network's actual VXLAN number, because another cluster would choose a different
 * number.
 */
async function withVxlans(context: Context, objects: readonly Declaration[]): Promise<readonly Declaration[]> {
  if (!objects.some((one) => one.kind === 'network' && one.spec.link?.vxlan === 'auto')) return objects;
  const { items } = await context.call('listNetworks', { query: context.consistency });
  return objects.map((one) => {
    const network = items.find(({ name }) => name === one.name);
    if (one.kind !== 'network' || one.spec.link?.vxlan !== 'auto' || network === undefined) return one;
    return { ...one, spec: { ...one.spec, link: { ...one.spec.link, vxlan: vxlanOf(network) } } };
  });
}

/** `export`. */
export async function exportObjects(
  context: Context,
  _args: readonly string[],
  options: { readonly collection?: string; readonly defaults?: true; readonly nix?: true },
): Promise<void> {
  if (options.nix && context.structured) throw new UsageError('--nix is the form of the output: leave out -o');
  const onlyCollection = options.collection === undefined ? undefined : collectionFlag(context, options.collection);
  // A collection can reach into other projects. A file with only a part of it would prune the rest.
  const project = onlyCollection === undefined ? context.chosenProject : undefined;
  const answer = await fetchDeclarations(context, project);
  const knownCollections = [...new Set(answer.items.flatMap(({ collection }) => collection ?? []))];
  if (onlyCollection !== undefined && !knownCollections.includes(onlyCollection)) {
    const others =
      knownCollections.length === 0
        ? 'leave out --collection'
        : `choose one of ${knownCollections.slice(0, 8).join(', ')}`;
    throw new N3xError(ERROR_CODES.notFound, `collection ${onlyCollection} has no objects: ${others}`);
  }
  const chosen = answer.items.filter(({ collection }) => (onlyCollection ?? collection) === collection);
  // Leave out only images that belong to no collection. Applying a file that lacks a member would prune that member.
  const leftOut = chosen.filter(({ collection, object }) => collection === null && hasNoSource(object));
  const objects = chosen.flatMap((one) => (leftOut.includes(one) ? [] : one.object));
  if (leftOut.length > 0) {
    const names = leftOut.map(({ object }) => object.name);
    context.tell(
      `images from uploads or signed URLs are left out: add ${firstFew(names, 5)} to another cluster by hand`,
    );
  }
  const partlyHidden = objects.flatMap((one) => (findHidden(one) === undefined ? [] : one.name));
  if (partlyHidden.length > 0)
    context.tell(`${firstFew(partlyHidden, 5)} cannot be applied from this file: ${HIDDEN_TEXT}`);
  if (onlyCollection === undefined) for (const note of answer.notes ?? []) context.tell(note);
  // The file names the requested collection, or else the cluster's only one, or else one called `cluster`.
  const [soleCollection] = knownCollections.length === 1 && project === undefined ? knownCollections : [];
  const collection = onlyCollection ?? soleCollection ?? vmNameIn(context.project, 'cluster');
  if (onlyCollection === undefined && knownCollections.some((one) => one !== collection)) {
    context.tell(
      `some objects belong to the collections ${knownCollections.join(', ')}: --collection exports one of them`,
    );
  }
  const memberCount = ({ items }: typeof answer): number => items.filter((one) => one.collection === collection).length;
  // The export is partial if the collection has members outside the chosen project.
  const isPartial = project !== undefined && memberCount(await fetchDeclarations(context)) > memberCount(answer);
  if (isPartial && options.nix) {
    throw new UsageError(
      `project ${project} has only a part of collection ${collection}: add --collection ${collection}`,
    );
  }
  if (isPartial) context.tell(`this is only a part of collection ${collection}, so the file names no collection`);
  if (objects.length > DECLARED_MAX) context.tell(`a collection has at most ${DECLARED_MAX} objects: split this file`);
  const names = objects.map(({ kind, name }) => `${kind}/${name}`);
  if (options.nix) {
    const { collectionOf, moduleText } = await import('./flake/module-text.ts');
    const { flakeGroups } = await import('./flake/options.ts');
    const values = await collectionOf(
      flakeGroups(context.terminal),
      await withVxlans(context, objects),
      options.defaults === true,
    );
    const { withOwnReferences } = await import('./flake/own-references.ts');
    const text = moduleText(collection, await withOwnReferences(context, values));
    return await context.show(undefined, { names, text: () => text, mark: answer });
  }
  // When another project is selected, `apply` would read a bare name as part of that project. So add `default.`.
  const nameInFile = (name: string): string => (vmNameIn(context.project, name) === name ? name : `default.${name}`);
  const documents = [
    ...(isPartial ? [] : [{ collection: nameInFile(collection) }]),
    ...objects.map((object) => ({
      ...Object(forExport(object, options.defaults === true)),
      name: isNamedInProject(object.kind) ? nameInFile(object.name) : object.name,
    })),
  ];
  await context.show(documents, {
    names,
    text: () => documents.map(stringify).join('---\n'),
    mark: answer,
  });
}
