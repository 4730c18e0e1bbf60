/** The wait for a VM that shuts down for the restore of a snapshot. */
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import { printable } from '../sdk/texts/printable.ts';
import { waitForVm } from './vm-wait.ts';

/**
 * Resolves once the VM has its new volumes. `before` is the VM with the old volumes, and `index` is that of the
 * request. Rejects with `CommandFailure` if the restore fails.
 */
export async function waitForNewVolumes(context: Context, before: VmView, index: number, deadline: Deadline) {
  const vm = await waitForVm(context, { goal: 'restored', vm: before, deadline });
  const { items } = await context.call('listEvents', { deadline, query: { kind: 'vm', name: vm.name } });
  const failure = items.find((one) => one.index > index && ['RestoreFailed', 'StaysStopped'].includes(one.reason));
  if (failure !== undefined)
    throw new CommandFailure(ERROR_CODES.refused, printable(`vm ${vm.name} ${failure.message}`));
  const replaced = (vm.replaced ?? []).filter(({ uid }) => before.volumes?.some((old) => old.uid === uid));
  return { vm, replaced };
}
