import type { Context } from '../../invocation/context.ts';
import { historyTable } from '../../output/history-text.ts';
import { findEither } from '../../verbs/vm-or-set.ts';

/** `vm history NAME`: lists the builds of a VM, or the revisions of a set. */
export async function history(context: Context, [name = '']: readonly string[]): Promise<void> {
  const deadline = context.requestDeadline();
  const found = await findEither(context, name, deadline);
  const wide = context.options.output === 'wide';
  if ('set' in found) {
    const { set } = found;
    const { setHistoryTable } = await import('../../output/history-text.ts');
    const value = { name, items: set.revisions, current: set.current };
    return await context.show(value, { names: [name], text: () => setHistoryTable(set, Date.now(), wide) });
  }
  const answer = await context.call('getVmHistory', { deadline, params: { name }, query: context.consistency });
  await context.show(answer, { names: [name], text: () => historyTable(answer.items, Date.now(), wide), mark: answer });
}
