/** Changes to the flakes and networks that a project approves. */
import type { Approved } from '../../model/project.ts';
import type { ProjectCommand } from './commands.ts';

/** The lists after the command; undefined when both are empty. */
export function approvedAfter(
  before: Approved | undefined,
  { approve, withdraw }: ProjectCommand<'projectSet'>,
): Approved | undefined {
  const after = (list: keyof Approved): string[] =>
    [...new Set([...(before?.[list] ?? []), ...(approve?.[list] ?? [])])].filter(
      (one) => withdraw?.[list].includes(one) !== true,
    );
  const approved = { sources: after('sources'), networks: after('networks') };
  return approved.sources.length + approved.networks.length === 0 ? undefined : approved;
}

/** The lists as text. */
export function approvedText({ sources, networks }: Approved): string {
  return `approves ${[...sources, ...networks.map((name) => `network ${name}`)].join(', ')}`;
}
