/** Implements `network list`, `show`, `create`, `set` and `delete`. */

import type { Context } from '../../invocation/context.ts';
import { accessText, networkDetails, networkTable } from '../../output/network-text.ts';
import { type NetworkFlags, networkChanges, networkRequest } from '../../sdk/requests/network-request.ts';
import { readingVerbs } from '../../verbs/listing.ts';
import type { WaitFlag } from '../../wait/hosts-wait.ts';
import { setNetwork, waitForNetwork } from './change.ts';
import { type ListEditFlags, resolveListEdits } from './list-edits.ts';

type Flags = NetworkFlags & WaitFlag;

/** `network list` and `network show NAME`. */
export const { list, show } = readingVerbs({
  kind: 'network',
  all: (client, read) => client.call('listNetworks', read),
  one: (client, read) => client.call('getNetwork', read),
  table: networkTable,
  details: (network, _paint, nowMs) => networkDetails(network, nowMs),
});

/** `network create NAME --ipv4 SUBNET ...`. */
export async function create(context: Context, [name = '']: readonly string[], flags: Flags): Promise<void> {
  context.refuseStale();
  const body = await networkRequest(name, flags);
  const answer = await context.call('createNetwork', { body });
  context.showNotes(answer);
  if (flags.wait) await waitForNetwork(context, answer.network);
  const text = () => `network ${name}: ${answer.changed ? 'created' : 'unchanged'}\n`;
  await context.show(answer, { names: [name], text });
}

/** `network set NAME [--gateway IP] [--dns IP] [--exclude RANGE] [--hold DURATION]`. */
export async function set(
  context: Context,
  [name = '']: readonly string[],
  given: Flags & ListEditFlags,
): Promise<void> {
  context.refuseStale();
  const flags = { ...given, ...(await resolveListEdits(context, name, given)) };
  const answer = await setNetwork(context, name, await networkChanges(name, flags), flags);
  const acl = flags.allow === undefined ? '' : `; it is ${accessText(answer.network.spec)}`;
  const text = () => `network ${name}: ${answer.changed ? 'set' : 'unchanged'}${acl}\n`;
  await context.show(answer, { names: [name], text });
}

/** `network delete NAME`. */
export async function remove(context: Context, [name = '']: readonly string[], { wait }: WaitFlag): Promise<void> {
  context.refuseStale();
  const request = { deadline: context.requestDeadline(), params: { name } };
  // The wait needs the network's spec, which cannot be read after the deletion.
  const before = wait ? await context.call('getNetwork', request) : undefined;
  const answer = await context.call('deleteNetwork', request);
  if (before !== undefined) await waitForNetwork(context, before);
  await context.show({ name, ...answer }, { names: [name], text: () => `network ${name}: deleted\n` });
}
