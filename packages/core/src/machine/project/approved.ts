/** Changes to the flakes, networks and images that a project approves. */
import type { Approved } from '../../model/project/project.ts';
import type { ProjectCommand } from './commands.ts';

/** Builds each list. Undefined when all are empty. Earlier formats have no list of images, so an empty one is left out. */
export function approvedOf(listOf: (list: keyof Approved) => string[]): Approved | undefined {
  const sources = listOf('sources');
  const networks = listOf('networks');
  const images = listOf('images');
  if (images.length > 0) return { sources, networks, images };
  return sources.length + networks.length === 0 ? undefined : { sources, networks };
}

/** The lists after the command; undefined when all are empty. */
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
