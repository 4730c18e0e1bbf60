/** `vm start`, `stop`, `restart` and `reset`. */
import type { RouteResult } from '@n3x/core/api/routes';
import type { Context } from '../../invocation/context.ts';
import { setLine } from '../../output/set-text.ts';
import { vmLine } from '../../output/vm-text.ts';
import type { Deadline } from '../../sdk/client/deadline.ts';
import { forEachVm } from '../../verbs/several.ts';
import { sortByStartOrder } from '../../verbs/start-order.ts';
import { refuseSet, tryVmThenSet } from '../../verbs/vm-or-set.ts';
import { waitForSet } from '../../wait/set-wait.ts';
import type { VmGoal } from '../../wait/vm-goal.ts';
import { waitDeadlines, waitForVm } from '../../wait/vm-wait.ts';

/** Flags of these verbs. */
export interface PowerOptions {
  readonly wait?: boolean;
  readonly force?: boolean;
}

type Power = 'start' | 'stop' | 'restart' | 'reset';

const GOALS: Readonly<Record<Power, VmGoal>> = {
  start: 'running',
  stop: 'stopped',
  restart: 'running',
  reset: 'running',
};
const DONE: Readonly<Record<Power, string>> = {
  start: 'started',
  stop: 'stopped',
  restart: 'restarted',
  reset: 'reset',
};

/**
 * Sends the power request for the VM with this name, or else for the set. Only single VMs can be reset or stopped by
 * force.
 */
async function changeEither(
  context: Context,
  verb: Power,
  name: string,
  deadline: Deadline,
  { force }: PowerOptions,
): Promise<{ readonly vm: RouteResult<'startVm'> } | { readonly set: RouteResult<'startSet'> }> {
  const request = { deadline, params: { name } };
  if (verb === 'reset' || force === true) {
    try {
      return {
        vm: await context.call(verb === 'reset' ? 'restartVm' : 'stopVm', { ...request, query: { force: 'true' } }),
      };
    } catch (error) {
      await refuseSet(context, name, error);
      throw error;
    }
  }
  return await tryVmThenSet(
    () => context.call(`${verb}Vm`, { ...request }),
    () => context.call(`${verb}Set`, { ...request, body: {} }),
  );
}

/**
 * Applies a power verb to each named VM or set, in the order that their start dependencies require, and reports each.
 */
async function change(context: Context, verb: Power, names: readonly string[], options: PowerOptions): Promise<void> {
  context.refuseStale();
  const waits = options.wait === true;
  const deadlines = waitDeadlines(context, waits);
  const sorted = await sortByStartOrder(context, verb === 'stop' ? 'stop' : 'start', names, deadlines.request);
  await forEachVm(context, sorted, async (name) => {
    const found = await changeEither(context, verb, name, deadlines.request, options);
    const { changed, index } = 'set' in found ? found.set : found.vm;
    if ('vm' in found) context.warn(found.vm.notes ?? []);
    const done = !changed ? 'unchanged' : waits ? DONE[verb] : `${verb} requested`;
    // `forEachVm` calls this function to wait and report, after it has sent all requests.
    return async () => {
      if ('set' in found) {
        const set = waits ? await waitForSet(context, found.set.set, deadlines.whole) : found.set.set;
        return { name, value: { set, changed, index }, text: setLine(set, done) };
      }
      // A start or restart applies pending changes as an update, which may roll back. Wait for its outcome then.
      const isUpdate = verb !== 'stop' && found.vm.vm.revision?.index === index;
      const wait = { goal: isUpdate ? 'updated' : GOALS[verb], vm: found.vm.vm, deadline: deadlines.whole };
      const vm = waits ? await waitForVm(context, wait) : found.vm.vm;
      return { name, value: { vm, changed, index }, text: vmLine(vm, done) };
    };
  });
}

/** `vm start NAME...`: VMs, or all of a set. */
export function start(context: Context, args: readonly string[], options: PowerOptions): Promise<void> {
  return change(context, 'start', args, options);
}

/** `vm stop NAME...`: VMs, or all of a set. */
export function stop(context: Context, args: readonly string[], options: PowerOptions): Promise<void> {
  return change(context, 'stop', args, options);
}

/** `vm restart NAME...`: VMs, or the VMs of a set, a few at a time. */
export function restart(context: Context, args: readonly string[], options: PowerOptions): Promise<void> {
  return change(context, 'restart', args, options);
}

/** `vm reset NAME...`: a restart without a shutdown. */
export function reset(context: Context, args: readonly string[], options: PowerOptions): Promise<void> {
  return change(context, 'reset', args, options);
}
