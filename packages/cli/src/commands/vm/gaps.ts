import type { Context } from '../../invocation/context.ts';
import { gapsText } from '../../output/gaps-text.ts';
import { showList } from '../../verbs/listing.ts';

/** `vm gaps [NAME]`: what each VM has and lacks. */
export async function gaps(
  context: Context,
  [vm]: readonly string[],
  options: { readonly allProjects?: true },
): Promise<void> {
  const chosen = vm === undefined ? options.allProjects !== true && { project: context.project } : { vm };
  const answer = await context.call('listGaps', { query: { ...context.consistency, ...chosen } });
  await showList(context, answer, { name: ({ name }) => name, table: gapsText });
}
