/** The verbs that apply only to sets: `vm sets list` and `vm scale`. */
import type { SetView } from '@n3x/core/api/set-routes';
import { firstFew } from '@n3x/core/base/first-few';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import { setTable } from '../../output/set-text.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { showList } from '../../verbs/listing.ts';
import { showSet } from '../../verbs/vm-or-set.ts';
import { waitDeadlines } from '../../wait/vm-wait.ts';
import { deletedVolumesText } from './delete.ts';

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

/** Describes the VMs and volumes that scaling the set to `replicas` deletes. Undefined if no data is lost. */
function lossOf(set: SetView, replicas: number): string | undefined {
  const names = set.members.filter(({ ordinal, deleting }) => ordinal >= replicas && !deleting).map(({ name }) => name);
  const disks = deletedVolumesText({ set });
  return names.length === 0 || disks === undefined ? undefined : `${firstFew(names, 8)}, with ${disks}`;
}

/** `vm scale NAME --count N`. Like `vm delete`, it asks only on a terminal. */
export async function scale(
  context: Context,
  [name = '']: readonly string[],
  options: { readonly count: string; readonly yes?: true; readonly wait?: boolean },
): Promise<void> {
  context.refuseStale();
  const replicas = parseCount(options.count);
  const asksForConsent = context.terminal.stdin.isTTY === true && options.yes !== true;
  const before = asksForConsent
    ? await context.call('getSet', { params: { name }, query: context.consistency })
    : undefined;
  const loss = before && lossOf(before, replicas);
  if (loss !== undefined) await agree(context, `These are deleted with all their data: ${loss}`, name, false);
  const deadlines = waitDeadlines(context, options.wait === true);
  const answer = await context.client.call('scaleSet', {
    deadline: deadlines.request,
    params: { name },
    // The user's consent applies only to the set as it was shown.
    body: { replicas, ...(before === undefined ? {} : { ifGeneration: before.generation }) },
  });
  context.showNotes(answer);
  // Without a terminal nobody was asked, so at least warn about the loss.
  const unconfirmedLoss =
    !asksForConsent && options.yes !== true && answer.changed ? lossOf(answer.set, replicas) : undefined;
  if (unconfirmedLoss !== undefined) context.warn([`this deletes ${unconfirmedLoss}`]);
  await showSet(context, answer, options.wait === true ? deadlines.whole : undefined, 'scale');
}
