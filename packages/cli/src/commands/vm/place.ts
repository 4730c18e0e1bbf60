import type { Context } from '../../invocation/context.ts';
import { vmLine } from '../../output/vm-text.ts';
import { waitForBootIf } from '../../wait/vm-wait.ts';

/** `vm place NAME --host HOST`: assigns a pending VM to a host. */
export async function place(
  context: Context,
  [name = '']: readonly string[],
  options: { readonly host: string; readonly wait?: boolean },
): Promise<void> {
  context.refuseStale();
  const answer = await context.call('placeVm', { params: { name }, body: { host: options.host } });
  const vm = await waitForBootIf(context, options.wait, answer.vm);
  const text = () => vmLine(vm, answer.changed ? 'placed' : 'unchanged');
  await context.show({ ...answer, vm }, { names: [name], text });
}
