/** Waits while a host copies the data of a VM into volumes, or back out of them. */

import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { hasIgnoredStop } from '@n3x/core/model/vm/ignored-stop';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import { printable } from '../sdk/texts/printable.ts';
import { pollWithProgress } from './poll.ts';

/** Default time limit in ms of a command that copies the data of a VM. */
export const TRANSFER_TIMEOUT_MS = 24 * 3_600_000;

/** Makes a request for which the host first takes over the VM's own data, and repeats it if that takes long. */
export async function afterTakeOver<T>(context: Context, ask: () => Promise<T>): Promise<T> {
  const deadline = context.deadline(TRANSFER_TIMEOUT_MS);
  for (;;) {
    try {
      return await ask();
    } catch (error) {
      if (!(error instanceof N3xError) || error.details?.['isTransferring'] !== true) throw error;
      await untilTransferred(context, String(error.details['name']), deadline);
    }
  }
}

/**
 * Waits until the transfer of a VM's data into volumes, or back out of them, has ended. Rejects with `CommandFailure`
 * if it fails.
 */
export async function waitForTransfer(context: Context, name: string, deadline: Deadline): Promise<VmView> {
  const vm = await untilTransferred(context, name, deadline);
  if (vm.transferFailure === undefined) return vm;
  throw new CommandFailure(ERROR_CODES.driver, `the data of vm ${name} stays as it was: ${vm.transferFailure.message}`);
}

function untilTransferred(context: Context, name: string, deadline: Deadline): Promise<VmView> {
  const status = () => ({ what: `the transfer of the data of vm ${name}`, show: `n3xctl vm show ${name}` });
  return pollWithProgress(context, deadline, status, async () => {
    const now = await context.call('getVm', { params: { name }, query: { consistency: 'linearizable' } });
    if (now.volumeTransfer === undefined) return now;
    if (!hasIgnoredStop(now)) return undefined;
    throw new CommandFailure(ERROR_CODES.driver, `vm ${name} has not stopped: ${printable(now.status.message)}`);
  });
}
