/** `vm release` stops managing VMs, and leaves their guests to microvm.nix. */
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { declaredIn, hostCollection } from '@n3x/core/model/deploy/deploy';
import { isPrebuilt } from '@n3x/core/model/vm/vm';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { waitForMove } from '../../wait/move-wait.ts';
import { TRANSFER_TIMEOUT_MS, waitForTransfer } from '../../wait/transfer-wait.ts';
import { waitForBootIf } from '../../wait/vm-wait.ts';

/** `named` has the harms that need no question. */
async function releaseOne(context: Context, name: string, named: readonly string[] = []) {
  const ask = () => context.call('releaseVm', { params: { name }, named });
  // If the VM's data is being transferred into volumes or back out of them, wait until that has ended, and ask again.
  return await ask().catch(async (error: unknown) => {
    if (!(error instanceof N3xError) || error.details?.['isTransferring'] !== true) throw error;
    await waitForBootIf(context, true, await waitForTransfer(context, name, context.deadline(TRANSFER_TIMEOUT_MS)));
    return await ask();
  });
}

async function bringHome(context: Context, vm: VmView, host: string): Promise<void> {
  if (vm.hostName === host) return;
  const moved = await context.call('migrateVm', { params: { name: vm.name }, body: { host } });
  await waitForMove(context, moved.vm, context.deadline(TRANSFER_TIMEOUT_MS));
}

/** Brings the guests of this host's `microvm.vms` home, and releases them. It goes on after one that fails. */
async function releaseAll(context: Context): Promise<void> {
  if (context.client.via === 'tls')
    throw new UsageError('--all gives back the guests of the host that it runs on: run it there');
  const { name: host } = await context.call('getLocal');
  const [{ deploy }, { items }] = await Promise.all([
    context.call('getHost', { params: { name: host } }),
    context.call('listVms'),
  ]);
  const guests = items.filter(
    (vm) =>
      vm.collection?.name === hostCollection(host) && (isPrebuilt(vm.spec.source) || declaredIn(deploy, vm)?.isMicrovm),
  );
  const released: string[] = [];
  const failures: string[] = [];
  for (const vm of guests) {
    try {
      await bringHome(context, vm, host);
      await releaseOne(context, vm.name, ['StillDeclared']);
      released.push(vm.name);
    } catch (error) {
      if (!(error instanceof N3xError || error instanceof CommandFailure)) throw error;
      failures.push(`vm ${vm.name}: ${printable(error.message)}`);
    }
  }
  if (failures.length === 0) await context.call('forgetDeploy');
  const lines = released.map((name) => `vm ${name}: released on ${host}\n`);
  await context.show(
    { host, released },
    { names: released, text: () => (guests.length === 0 ? `host ${host}: nothing to release\n` : lines.join('')) },
  );
  const [first, ...others] = failures;
  for (const failure of others) context.note(`error: ${failure}`);
  if (first !== undefined) throw new CommandFailure(ERROR_CODES.refused, first);
}

/** `vm release NAME|--all`. */
export async function release(
  context: Context,
  [name]: readonly string[],
  { all }: { readonly all?: true },
): Promise<void> {
  context.refuseStale();
  if ((name === undefined) === (all === undefined))
    throw new UsageError("name a VM, or release this host's guests with --all");
  if (name === undefined) return await releaseAll(context);
  const answer = await releaseOne(context, name);
  context.showNotes(answer);
  await context.show(
    { name, ...answer },
    { names: [name], text: () => `vm ${name}: released; n3x leaves its guest as it is now\n` },
  );
}
