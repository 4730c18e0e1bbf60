/**
 * Sorts the VMs of a command, so that their start and stop requests reach the cluster in the order that `--after`
 * demands.
 */
import { N3xError } from '@n3x/core/base/errors';
import { inStartOrder, predecessorNames } from '@n3x/core/model/start-order/start-order';
import type { Context } from '../invocation/context.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import { concernsOneVm } from './several.ts';

/** Returns the names with predecessors first for `start`, and last for `stop`. Unrelated names keep their order. */
export async function sortByStartOrder(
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
  // For each name, the names whose requests must be sent before its own.
  const mustFollow = new Map<string, string[]>(names.map((name) => [name, []]));
  for (const { name, memberOf, spec } of listed?.items ?? []) {
    // The command names the VM itself, or else its set.
    const requestedName = mustFollow.has(name) ? name : memberOf?.set;
    if (requestedName === undefined) continue;
    for (const predecessor of predecessorNames(name, spec)) {
      if (direction === 'start') mustFollow.get(requestedName)?.push(predecessor);
      else mustFollow.get(predecessor)?.push(requestedName);
    }
  }
  return inStartOrder(names, (name) => mustFollow.get(name) ?? []);
}
