/** Sorts the VMs of a command, so that the cluster learns of their starts and stops in their start order. */
import { N3xError } from '@n3x/core/base/errors';
import { inStartOrder, predecessorNames } from '@n3x/core/model/start-order/start-order';
import type { Context } from '../invocation/context.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import { concernsOneVm } from './several.ts';

/** The names with predecessors first for `start`, and last for `stop`. Otherwise they stay as they were given. */
export async function inOrderOf(
  context: Context,
  direction: 'start' | 'stop',
  names: readonly string[],
  deadline: Deadline,
): Promise<readonly string[]> {
  if (names.length < 2) return names;
  const listed = await context.call('listVms', { deadline }).catch((error: unknown) => {
    // A key may be allowed to start VMs that it cannot list. Any other cause fails the requests too.
    if (error instanceof N3xError && concernsOneVm(error)) return undefined;
    throw error;
  });
  const first = new Map<string, string[]>(names.map((name) => [name, []]));
  for (const { name, memberOf, spec } of listed?.items ?? []) {
    const given = first.has(name) ? name : memberOf?.set;
    if (given === undefined) continue;
    for (const predecessor of predecessorNames(name, spec)) {
      if (direction === 'start') first.get(given)?.push(predecessor);
      else first.get(predecessor)?.push(given);
    }
  }
  return inStartOrder(names, (name) => first.get(name) ?? []);
}
