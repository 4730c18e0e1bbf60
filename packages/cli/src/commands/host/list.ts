/** `host list` and `host show`. */

import type { HostView } from '@n3x/core/api/schemas';
import type { Context } from '../../invocation/context.ts';
import { drainTable } from '../../output/drain-text.ts';
import { hostDetails, hostTable } from '../../output/host-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { followOf } from '../../verbs/follow-facts.ts';
import { readingVerbs } from '../../verbs/listing.ts';

/**
 * For a host that is being drained, returns a table of its remaining VMs, each with its destination or the reason why
 * it stays.
 */
async function remainingVmsText(context: Context, { name, drain, vms }: HostView): Promise<string> {
  if (drain === undefined || vms === 0) return '';
  const view = await context.call('getDrain', { params: { name } });
  return view.vms.length === 0 ? '' : `\n${drainTable(view, context.paint)}`;
}

const verbs = readingVerbs({
  kind: 'host',
  all: (client, read) => client.call('listHosts', read),
  one: (client, read) => client.call('getHost', read),
  isStaleWhole: true,
  table: hostTable,
  details: hostDetails,
  more: (context, { name }) => followOf(context, 'host', name).then((follow) => follow && { follow }),
  below: remainingVmsText,
});

/** `host show NAME`. */
export const { show } = verbs;

export async function list(
  context: Context,
  args: readonly string[],
  flags: { readonly discovered?: true; readonly at?: string },
): Promise<void> {
  if (!flags.discovered) return await verbs.list(context, args, flags);
  if (flags.at !== undefined) throw new UsageError('discovered machines have no history: leave out --at');
  await (await import('./discovered.ts')).listDiscovered(context);
}
