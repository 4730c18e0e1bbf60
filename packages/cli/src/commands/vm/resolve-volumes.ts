import type { Context } from '../../invocation/context.ts';
import { vmLine } from '../../output/vm-text.ts';

/**
 * `vm resolve-volumes NAME`: chooses a VM's volumes after a recovery of the cluster has lost a change. `found` keeps
 * those that its guest has used, and `recorded` those in the cluster's record.
 */
export async function resolveVolumes(
  context: Context,
  [name = '']: readonly string[],
  { keep }: { readonly keep: 'found' | 'recorded' },
): Promise<void> {
  context.refuseStale();
  const answer = await context.call('resolveVolumes', { params: { name }, body: { keep } });
  context.warn(answer.notes ?? []);
  const done = answer.changed ? `keeps the ${keep} volumes` : 'unchanged';
  await context.show(answer, { names: [name], text: () => vmLine(answer.vm, done) });
}
