/** `vm explain`: shows why a VM is on its host, or why it has none. */
import type { PlacementView } from '@n3x/core/api/placement-routes';
import type { SetPlacementView } from '@n3x/core/api/set-routes';
import type { Context } from '../../invocation/context.ts';
import { placementText } from '../../output/placement-text.ts';
import { setPlacementText } from '../../output/set-placement-text.ts';
import type { Deadline } from '../../sdk/client/deadline.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { tryVmThenSet } from '../../verbs/vm-or-set.ts';

/** The placement of a VM, or of the VMs of a set with this name. */
async function explainEither(
  context: Context,
  name: string,
  asOf: PlacementView['asOf'],
  deadline: Deadline,
): Promise<{ readonly vm: PlacementView } | { readonly set: SetPlacementView }> {
  const request = { deadline, params: { name } };
  return await tryVmThenSet(
    () => context.call('explainVm', { ...request, query: { ...context.consistency, asOf } }),
    () => context.call('explainSet', { ...request, query: context.consistency }),
  );
}

/** `vm explain NAME [--as-of now|decision]`, for a VM or for all VMs of a set. */
export async function explain(
  context: Context,
  [name = '']: readonly string[],
  options: { readonly asOf: PlacementView['asOf'] },
): Promise<void> {
  const deadline = context.requestDeadline();
  const found = await explainEither(context, name, options.asOf, deadline);
  if ('set' in found) {
    const { set } = found;
    if (options.asOf === 'decision') {
      const first = set.members[0]?.name ?? `${name}-0`;
      throw new UsageError(
        `--as-of decision works for single VMs, and ${name} is a set: n3xctl vm explain ${first} --as-of decision`,
      );
    }
    const mark = context.options.stale === true ? { mark: set } : {};
    return await context.show(set, { names: [name], text: () => setPlacementText(set, context.paint), ...mark });
  }
  const view = found.vm;
  const mark = context.options.stale === true ? { stale: view.stale, index: view.index } : undefined;
  const text = () => placementText(view, context.paint, Date.now(), context.options.output === 'wide');
  await context.show(view, { names: [name], text, ...(mark === undefined ? {} : { mark }) });
}
