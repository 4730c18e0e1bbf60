/**
 * Implements the `network profile` verbs. A link profile is a named set of values for a link's delay, bandwidth and
 * packet faults.
 */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { type CustomProfile, profileText, unknownProfileText } from '@n3x/core/model/host/link-profile';
import type { Context } from '../../invocation/context.ts';
import { type Column, renderTable } from '../../output/table.ts';
import { type FigureFlags, linkFigures } from '../../sdk/requests/link-figures.ts';
import { showList } from '../../verbs/listing.ts';

type Profile = Pick<CustomProfile, 'name' | 'links'>;

const COLUMNS: readonly Column<Profile>[] = [
  { head: 'NAME', cell: ({ name }) => name },
  { head: 'DELAY', cell: ({ links }) => `${links.latency.minMs} to ${links.latency.maxMs} ms` },
  // 1 Mb/s is 125,000 bytes per second.
  { head: 'RATE', cell: ({ links }) => `${links.bytesPerSecond / 125_000} Mb/s` },
  { head: 'LOST', cell: ({ links }) => `${links.lossPermille / 10} %` },
  { head: 'DUPLICATED', cell: ({ links }) => `${links.duplicatePermille / 10} %` },
  { head: 'REORDERED', cell: ({ links }) => `${links.reorderPermille / 10} %` },
];

function table(items: readonly Profile[]): string {
  return renderTable(COLUMNS, items, false);
}

export async function list(context: Context): Promise<void> {
  const answer = await context.call('listLinkProfiles', { query: context.consistency });
  await showList<Profile>(context, answer, { name: ({ name }) => name, table });
}

/** `network profile show NAME`. n3x-sim accepts its JSON output as a profile. */
export async function show(context: Context, [name = '']: readonly string[]): Promise<void> {
  const answer = await context.call('listLinkProfiles', { query: context.consistency });
  const found = answer.items.find((one) => one.name === name);
  if (found === undefined) throw new N3xError(ERROR_CODES.notFound, unknownProfileText(name));
  await context.show(found, { names: [name], text: () => table([found]), mark: answer });
}

/** `network profile create NAME`. */
export async function create(context: Context, [name = '']: readonly string[], flags: FigureFlags): Promise<void> {
  context.refuseStale();
  const links = linkFigures(flags);
  const answer = await context.call('createLinkProfile', { body: { name, links } });
  const text = () => `link profile ${profileText(name, links)}: ${answer.changed ? 'created' : 'unchanged'}\n`;
  await context.show(answer, { names: [name], text });
}

/** `network profile delete NAME`. */
export async function remove(context: Context, [name = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const answer = await context.call('deleteLinkProfile', { params: { name } });
  await context.show(answer, { names: [name], text: () => `link profile ${name}: deleted\n` });
}
