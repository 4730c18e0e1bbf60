/** The verbs that apply only to sets: `vm sets list` and `vm scale`. */
import type { Context } from '../../invocation/context.ts';
import { setTable } from '../../output/set-text.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { showList } from '../../verbs/listing.ts';
import { showSet } from '../../verbs/vm-or-set.ts';
import { waitDeadlines } from '../../wait/vm-wait.ts';

/** Maximum number of VMs of one set. */
const REPLICAS_MAX = 256;

/** Reads a number of VMs. Throws `UsageError`. */
export function parseCount(text: string): number {
  return parseWholeNumber('--count', text, 0, REPLICAS_MAX);
}

/** `vm sets list`. */
export async function sets(context: Context): Promise<void> {
  const answer = await context.call('listSets', { query: context.consistency });
  await showList(context, answer, { name: ({ name }) => name, table: setTable });
}

/** `vm scale NAME --count N`. */
export async function scale(
  context: Context,
  [name = '']: readonly string[],
  options: { readonly count: string; readonly wait?: boolean },
): Promise<void> {
  context.refuseStale();
  const body = { replicas: parseCount(options.count) };
  const deadlines = waitDeadlines(context, options.wait === true);
  const answer = await context.call('scaleSet', { deadline: deadlines.request, params: { name }, body });
  context.showNotes(answer);
  await showSet(context, answer, options.wait === true ? deadlines.whole : undefined, 'scale');
}
