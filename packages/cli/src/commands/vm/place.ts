import type { Context } from '../../context.ts';
import { vmLine } from '../../output/vm-text.ts';
import { bootedIf } from '../../wait/vm-wait.ts';

/** `vm place NAME --host HOST`. */
export async function place(
  context: Context,
  args: readonly string[],
  options: { readonly host: string; readonly wait?: boolean },
): Promise<void> {
  context.refuseStale();
  const name = args[0] ?? '';
  const answer = await context.client.call('placeVm', {
    deadline: context.requestDeadline(),
    params: { name },
    query: {},
    body: { host: options.host },
  });
  const vm = await bootedIf(context, options.wait, answer.vm);
  const text = () => vmLine(vm, answer.changed ? 'placed' : 'unchanged');
  await context.show({ ...answer, vm }, { names: [name], text });
}
