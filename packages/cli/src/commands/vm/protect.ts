/** `vm protect` and `vm unprotect`: switch the protection of VMs against deletion on and off. */
import type { Context } from '../../invocation/context.ts';
import { forEachVm } from '../../verbs/several.ts';
import { refuseSet } from '../../verbs/vm-or-set.ts';

async function change(context: Context, verb: 'protect' | 'unprotect', names: readonly string[]): Promise<void> {
  context.refuseStale();
  await forEachVm(context, names, async (name) => {
    const answer = await context.call(`${verb}Vm`, { params: { name } }).catch(async (error: unknown) => {
      await refuseSet(context, name, error);
      throw error;
    });
    const now = verb === 'protect' ? 'protected against deletion' : 'not protected';
    return async () => ({ name, value: answer, text: `vm ${name}: ${answer.changed ? now : `unchanged, ${now}`}\n` });
  });
}

/** `vm protect NAME...`. */
export function protect(context: Context, names: readonly string[]): Promise<void> {
  return change(context, 'protect', names);
}

/** `vm unprotect NAME...`. */
export function unprotect(context: Context, names: readonly string[]): Promise<void> {
  return change(context, 'unprotect', names);
}
