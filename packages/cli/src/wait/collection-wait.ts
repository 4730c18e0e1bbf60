/**
 * `apply --wait`: waits for all VMs and sets of a plan. That includes unchanged ones, so that a repeated apply waits
 * too.
 */
import type { Planned, PlanView } from '@n3x/core/api/collection-routes';
import type { VmView } from '@n3x/core/api/schemas';
import type { SetView } from '@n3x/core/api/set-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import { printable } from '../sdk/texts/printable.ts';
import { pollWithProgress } from './poll.ts';
import { ignoredStopText } from './set-wait.ts';
import { checkGoal, type GoalState } from './vm-goal.ts';

/** Time in ms between two checks. Each one lists all VMs. */
const PAUSE_MS = 1000;
const REACHED: GoalState = { type: 'reached' };

/** The state of a VM after the apply at `applyIndex`. */
export function vmGoalState(vm: VmView, applyIndex: number): GoalState {
  // A rollback can happen before the first check, so it is detected by its index being later than that of the apply.
  if (vm.revision?.restores !== undefined && vm.revision.index > applyIndex) {
    return { type: 'overtaken', text: `it rolled back to generation ${vm.revision.restores}` };
  }
  const isBuilt = (vm.revision?.state ?? 'ready') === 'ready';
  return checkGoal(vm.power === 'stopped' ? 'stopped' : isBuilt ? 'running' : 'updated', vm, vm);
}

/** The state of a set after an apply. */
export function setGoalState(set: SetView, isUpdated: boolean): GoalState {
  // If the apply changed the template, judge the newest revision, because the set may already have rolled back from it.
  // Otherwise judge the current one.
  const revision = set.revisions.findLast(({ number, restores }) =>
    isUpdated ? restores === undefined : number === set.current,
  );
  if (revision?.outcome === 'failed') return { type: 'overtaken', text: revision.message ?? 'a VM did not get ready' };
  const ignored = ignoredStopText(set);
  if (ignored !== undefined) return { type: 'ignored', text: ignored };
  return set.state === 'settled' || set.state === 'stopped' ? REACHED : { type: 'waiting', text: set.waitsFor };
}

function stateOf(planned: Planned, found: VmView | SetView | undefined, applyIndex: number): GoalState {
  if (planned.action === 'delete') return found?.deleting ? { type: 'waiting', text: 'is being deleted' } : REACHED;
  if (found === undefined || found.deleting) return { type: 'overtaken', text: 'someone else deleted it' };
  const isUpdated = planned.fields.some(({ path }) => path.startsWith('template.'));
  return found.kind === 'vm' ? vmGoalState(found, applyIndex) : setGoalState(found, isUpdated);
}

/** All VMs, and all sets. */
export function listGuests(context: Context, deadline: Deadline) {
  const read = { deadline, signal: context.terminal.interrupted, query: { consistency: 'linearizable' } } as const;
  return Promise.all([context.call('listVms', read), context.call('listSets', read)]);
}

/** Waits for the plan that was applied at `index`. Rejects with `CommandFailure` at the first failure. */
export async function waitForCollection(
  context: Context,
  plan: PlanView,
  index: number,
  deadline: Deadline,
  list = () => listGuests(context, deadline),
): Promise<void> {
  const wanted = plan.objects.filter(({ kind, action }) => (kind === 'vm' || kind === 'vmset') && action !== 'keep');
  let pendingText = `collection ${plan.collection}`;
  const check = async (): Promise<true | undefined> => {
    const [vms, sets] = await list();
    const byName = new Map([...vms.items, ...sets.items].map((one) => [`${one.kind} ${one.name}`, one]));
    const waiting = wanted.flatMap((planned) => {
      const what = `${planned.kind} ${planned.name}`;
      const state = stateOf(planned, byName.get(what), index);
      if (state.type === 'reached') return [];
      const text = `${what}: ${printable(state.text)}`;
      if (state.type === 'waiting') return text;
      if (state.type === 'ignored') throw new CommandFailure(ERROR_CODES.driver, text);
      const verb = state.type === 'failed' ? `logs${state.log === 'build' ? ' --build' : ''}` : 'history';
      throw new CommandFailure(ERROR_CODES.driver, text, { hint: `n3xctl vm ${verb} ${planned.name}` });
    });
    if (waiting.length === 0) return true;
    pendingText = `${waiting.length} of ${wanted.length} (${waiting[0]})`;
    return undefined;
  };
  const waitStatus = () => ({ what: pendingText, show: 'n3xctl vm list' });
  await pollWithProgress(context, deadline, waitStatus, check, { pauseMs: PAUSE_MS });
}
