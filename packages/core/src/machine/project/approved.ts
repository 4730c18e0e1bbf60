/**
 * Computes changes to a project's approvals: the lists of flakes (`sources`), networks and images that are approved for
 * use in the project.
 */
import type { Approved } from '../../model/project/project.ts';
import type { ProjectCommand } from './commands.ts';

/**
 * Builds a project's approvals by calling `listOf` for each list. Returns undefined if all are empty. An empty list of
 * images is left out.
 */
export function approvedOf(listOf: (list: keyof Approved) => string[]): Approved | undefined {
  const sources = listOf('sources');
  const networks = listOf('networks');
  const images = listOf('images');
  if (images.length > 0) return { sources, networks, images };
  return sources.length + networks.length === 0 ? undefined : { sources, networks };
}

/** Returns the approvals after the command has added and withdrawn entries; undefined if all lists are empty. */
export function approvedAfter(
  before: Approved | undefined,
  { approve, withdraw }: ProjectCommand<'projectSet'>,
): Approved | undefined {
  return approvedOf((list) => {
    const all = new Set([...(before?.[list] ?? []), ...(approve?.[list] ?? [])]);
    return [...all].filter((one) => withdraw?.[list]?.includes(one) !== true);
  });
}

/** The lists as text. */
export function approvedText({ sources, networks, images = [] }: Approved): string {
  const all = [...sources, ...networks.map((name) => `network ${name}`), ...images.map((url) => `image ${url}`)];
  return `approves ${all.join(', ')}`;
}
