import type { VmView } from '@n3x/core/api/schemas';
import { N3xError } from '@n3x/core/base/errors';
import { type Context, WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { waitForVm } from '../../wait/vm-wait.ts';

/** Whether the cluster has refused an update only because the guest runs without a lease, and offers a restart for it. */
export function needsRestart(error: unknown): boolean {
  return error instanceof N3xError && error.details?.['needsRestart'] === true;
}

/** Stops a VM, makes a change, and starts the VM again, also if the change fails. Returns once the guest is ready. */
export async function withRestart<T extends object>(
  context: Context,
  name: string,
  change: () => Promise<T>,
): Promise<T & { vm: VmView }> {
  const request = { params: { name } };
  const deadline = context.deadline(WAIT_TIMEOUT_MS);
  context.warn([`${name} restarts, because a failover needs a guest that has started under a lease`]);
  const { vm: stopping } = await context.call('stopVm', request);
  let answer: T;
  let starting: VmView;
  try {
    await waitForVm(context, { goal: 'stopped', vm: stopping, deadline });
    answer = await change();
  } finally {
    starting = (await context.call('startVm', request)).vm;
  }
  return { ...answer, vm: await waitForVm(context, { goal: 'running', vm: starting, deadline }) };
}
