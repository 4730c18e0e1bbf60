/** `cluster rebalance`: plans and starts VM moves that even out the load of the hosts. */

import { type Context, WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { planText } from '../../output/drain-text.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { waitForMove } from '../../wait/move-wait.ts';

/** Maximum number of VMs that one plan moves. */
const PLAN_MAX = 64;

/** `cluster rebalance [--dry-run] [--max N]`. */
export async function rebalance(
  context: Context,
  _args: readonly string[],
  options: { readonly dryRun?: true; readonly max?: string; readonly wait?: boolean },
): Promise<void> {
  const isDryRun = options.dryRun === true;
  if (!isDryRun) context.refuseStale();
  const max = options.max === undefined ? undefined : parseWholeNumber('--max', options.max, 1, PLAN_MAX);
  const plan = await context.call('planRebalance', {
    query: { ...context.consistency, ...(max === undefined ? {} : { max: String(max) }) },
  });
  const names = plan.moves.map(({ name }) => name);
  if (isDryRun || plan.moves.length === 0) {
    return await context.show({ plan }, { names, text: () => planText(plan), mark: plan });
  }
  const moves = plan.moves.map(({ name, uid, epoch, targetId }) => ({ name, uid, epoch, targetId }));
  const answer = await context.call('rebalanceCluster', { body: { moves } });
  const deadline = context.deadline(WAIT_TIMEOUT_MS);
  for (const { name, epoch } of options.wait ? moves : []) {
    const vm = await context.call('getVm', { deadline, params: { name } });
    // Skip a VM that was left out, and so has no move. A VM with a new epoch may already have reached its new host, so
    // the wait gets the epoch from the plan.
    if (vm.assignment === null || (vm.assignment.epoch === epoch && vm.moving === undefined)) continue;
    await waitForMove(context, { ...vm, assignment: { ...vm.assignment, epoch } }, deadline);
  }
  const leftOutText = answer.left === 0 ? '' : `, ${answer.left} left out: ${printable(answer.reason ?? '')}`;
  const text = () =>
    `${planText(plan)}\ncluster: ${answer.moved} VM${answer.moved === 1 ? '' : 's'} ${options.wait ? 'moved' : 'on the move'}${leftOutText}\n`;
  await context.show({ plan, ...answer }, { names, text });
}
