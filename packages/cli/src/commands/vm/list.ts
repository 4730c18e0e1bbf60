import type { Context } from '../../invocation/context.ts';
import { vmTable } from '../../output/vm-text.ts';
import { showList } from '../../verbs/listing.ts';
import { momentOf } from '../../verbs/moment.ts';

/** `vm list`. With `--at`, it lists the VMs as they were at an earlier time or log index. */
export async function list(
  context: Context,
  _args: readonly string[] = [],
  options: { readonly allProjects?: true; readonly at?: string } = {},
): Promise<void> {
  const { project } = context;
  const moment = momentOf(options);
  const answer = await context.call('listVms', {
    query: { ...context.consistency, ...moment, ...(options.allProjects === true ? {} : { project }) },
  });
  await showList(context, answer, { name: (vm) => vm.name, table: vmTable }, moment);
}
