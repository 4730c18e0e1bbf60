/** The verbs that show rollouts. */
import type { RolloutDetail } from '@n3x/core/api/rollout-routes';
import type { Context } from '../../invocation/context.ts';
import { hostLine, isOver, rolloutDetails, rolloutLine, rolloutTable } from '../../output/rollout-text.ts';
import { showList } from '../../verbs/listing.ts';
import { changedHosts, followRollout, rolloutFailure } from '../../wait/rollout-wait.ts';
import { rolloutName } from './find.ts';

/** `rollout list`. */
export async function history(context: Context): Promise<void> {
  const read = { deadline: context.requestDeadline(), query: context.consistency };
  await showList(context, await context.call('listRollouts', read), {
    name: ({ name }) => name,
    table: rolloutTable,
  });
}

/** `rollout status [ROLLOUT] [--watch]`. */
export async function status(
  context: Context,
  args: readonly string[],
  options: { readonly follow?: true },
): Promise<void> {
  if (options.follow === true) context.refuseStale();
  const name = await rolloutName(context, args[0], { orLast: true });
  if (options.follow === true) return await watch(context, name);
  const read = { deadline: context.requestDeadline(), query: context.consistency };
  const rollout = await context.call('getRollout', { ...read, params: { name } });
  const text = () => rolloutDetails(rollout, context.paint, Date.now(), context.options.output === 'wide');
  await context.show(rollout, { names: [name], text, mark: rollout });
}

/** Prints each change until the rollout is over. */
async function watch(context: Context, name: string): Promise<void> {
  let initialState: RolloutDetail['state'] | undefined;
  const last = await followRollout(context, name, {
    until: isOver,
    onChange: async (now, before) => {
      initialState ??= now.state;
      if (context.quiet) return;
      const isNewState = before === undefined || before.state !== now.state;
      const lines = changedHosts(before, now).map((host) => hostLine(host, context.paint));
      await context.showItem(now, () => (isNewState ? rolloutLine(now, now.state) : '') + lines.join(''));
    },
  });
  const failure = rolloutFailure(initialState ?? last.state, last);
  if (failure !== undefined) throw failure;
}
