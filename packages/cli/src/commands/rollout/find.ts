/** Finds the rollout that a command means when it names none. */
import type { RolloutView } from '@n3x/core/api/rollout-routes';
import type { Context } from '../../invocation/context.ts';
import { isOver } from '../../output/rollout-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';

/**
 * Returns `name` if it is given, or else the name of the only rollout that `fits`. With `orLast`, falls back to the
 * last rollout if none fits. Throws `UsageError` if several fit, or none.
 */
export async function rolloutName(
  context: Context,
  name: string | undefined,
  { fits = (one) => !isOver(one), what = 'under way', orLast = false }: RolloutFilter = {},
): Promise<string> {
  if (name !== undefined) return name;
  const read = { deadline: context.requestDeadline(), query: context.consistency };
  const { items } = await context.call('listRollouts', read);
  const found = items.filter(fits);
  const [only] = found.length === 0 && orLast ? items.slice(-1) : found;
  if (only === undefined) {
    throw new UsageError(`no rollout is ${what}`, 'n3xctl rollout list lists the earlier ones');
  }
  if (found.length <= 1) return only.name;
  throw new UsageError(`name one of the rollouts that are ${what}: ${found.map((one) => one.name).join(', ')}`);
}

/** Selects the candidate rollouts. */
interface RolloutFilter {
  readonly fits?: (rollout: RolloutView) => boolean;
  /** What `fits` means, for errors. */
  readonly what?: string;
  readonly orLast?: boolean;
}
