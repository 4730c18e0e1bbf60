/** `vm migrate`: moves one VM to another host. */

import { parseSizeMib } from '@n3x/core/model/quantity';
import type { Context } from '../../invocation/context.ts';
import { vmLine } from '../../output/vm-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { arrivalText } from '../../sdk/texts/move-text.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { waitForMove } from '../../wait/move-wait.ts';
import { waitDeadlines, waitForVm } from '../../wait/vm-wait.ts';

interface Options extends Readonly<Partial<Record<'cancel' | 'together' | 'live' | 'cold', true>>> {
  readonly to?: string;
  readonly bandwidth?: string;
  readonly wait?: boolean;
}

/** Parses `--bandwidth`, and returns MiB per second. */
function parseBandwidth(text: string): number {
  const size = parseSizeMib(text.replace(/\/s$/, ''));
  if (size.ok && size.mib >= 1 && size.mib <= 1_048_576) return size.mib;
  throw new UsageError(`--bandwidth ${printable(text)}: give bytes per second from 1M to 1T, such as 100M`);
}

/** `vm migrate NAME --cancel [--wait]`. */
async function cancel(context: Context, name: string, waits: boolean): Promise<void> {
  const deadlines = waitDeadlines(context, waits);
  const answer = await context.call('cancelMigration', { deadline: deadlines.request, params: { name } });
  // The guest may already have stopped for the move. It is then started again on its old host.
  const vm =
    waits && answer.vm.power === 'running'
      ? await waitForVm(context, { goal: 'running', vm: answer.vm, deadline: deadlines.whole })
      : answer.vm;
  const done = answer.changed ? 'move cancelled' : 'unchanged, it is not moving';
  await context.show({ ...answer, vm }, { names: [name], text: () => vmLine(vm, done) });
}

/** `vm migrate NAME [--to HOST] [--wait]`, or `--cancel` to cancel a move. */
export async function migrate(context: Context, [name = '']: readonly string[], options: Options): Promise<void> {
  context.refuseStale();
  if (options.cancel === true) return await cancel(context, name, options.wait === true);
  const deadlines = waitDeadlines(context, options.wait === true);
  const answer = await context.call('migrateVm', {
    deadline: deadlines.request,
    params: { name },
    body: {
      ...(options.to === undefined ? {} : { host: options.to }),
      ...(options.together === true ? { together: true } : {}),
      ...((options.live ?? options.cold) && { way: options.live ? 'live' : 'cold' }),
      ...(options.bandwidth === undefined ? {} : { mibPerSecond: parseBandwidth(options.bandwidth) }),
    },
  });
  context.showNotes(answer);
  const waits = options.wait === true && answer.vm.moving !== undefined;
  // Only a move with a `step` has details, such as `whyCold`: why a running VM cannot migrate live.
  const move = answer.vm.moving !== undefined && 'step' in answer.vm.moving ? answer.vm.moving : undefined;
  if (move?.whyCold !== undefined && !context.structured && !context.quiet)
    context.note(`note: ${name} restarts for this move, because ${printable(move.whyCold)}`);
  const vm = waits ? await waitForMove(context, answer.vm, deadlines.whole) : answer.vm;
  const to = answer.vm.movingTo;
  const others = answer.together.length === 0 ? '' : ` together with ${answer.together.join(', ')}`;
  const done = waits
    ? `moved ${arrivalText(vm) ?? ''}`.trim()
    : answer.changed
      ? `${move?.live === undefined ? 'moves' : 'migrates live'}${to === undefined ? ' off its host' : ` to ${to}`}${others}`
      : 'unchanged';
  await context.show({ ...answer, vm }, { names: [name], text: () => vmLine(vm, done) });
}
