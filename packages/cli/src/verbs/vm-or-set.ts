/** Shared code of the verbs that accept either a VM or a set of VMs. */

import type { VmView } from '@n3x/core/api/schemas';
import type { SetView } from '@n3x/core/api/set-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { WithNotes } from '@n3x/core/model/note';
import { KEYS_PENDING } from '@n3x/core/model/vm/guest-keys';
import type { Context } from '../invocation/context.ts';
import { setLine } from '../output/set-text.ts';
import { vmLine } from '../output/vm-text.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import { UsageError } from '../sdk/errors/usage-error.ts';
import { printable } from '../sdk/texts/printable.ts';
import { waitForSet } from '../wait/set-wait.ts';
import { waitForVm } from '../wait/vm-wait.ts';

/** Calls `ofVm`, and falls back to `ofSet` if there is no such VM. If neither exists, throws the error about the VM. */
export async function tryVmThenSet<OfVm, OfSet>(
  ofVm: () => Promise<OfVm>,
  ofSet: () => Promise<OfSet>,
): Promise<{ readonly vm: OfVm } | { readonly set: OfSet }> {
  try {
    return { vm: await ofVm() };
  } catch (error) {
    if (!(error instanceof N3xError) || error.code !== ERROR_CODES.notFound) throw error;
    try {
      return { set: await ofSet() };
    } catch (second) {
      throw second instanceof N3xError && second.code === ERROR_CODES.notFound ? error : second;
    }
  }
}

/** Finds the VM or the set with this name. They share one namespace, so at most one exists. */
export async function findEither(
  context: Context,
  name: string,
  deadline: Deadline,
): Promise<{ readonly vm: VmView } | { readonly set: SetView }> {
  const read = { deadline, params: { name }, query: context.consistency };
  return await tryVmThenSet(
    () => context.call('getVm', read),
    () => context.call('getSet', read),
  );
}

/** Throws `UsageError` if `error` says that there is no such VM because the name belongs to a set. */
export async function refuseSet(context: Context, name: string, error: unknown): Promise<void> {
  if (!(error instanceof N3xError) || error.code !== ERROR_CODES.notFound || error.details?.['kind'] !== 'vm') return;
  const found = await findEither(context, name, context.requestDeadline()).catch(() => undefined);
  if (found !== undefined && 'set' in found) throw notAVmError(name);
}

/** The error for a set where only a VM is accepted. */
export function notAVmError(name: string): UsageError {
  return new UsageError(`${name} is a set: name one of its VMs, such as ${name}-0`);
}

/**
 * The result text of each kind of change: first for when it is only requested, then for when it has taken effect.
 * `putOff` is an update that stays pending.
 */
const RESULT_TEXTS = {
  create: ['created', 'created'],
  update: ['update requested', 'updated'],
  putOff: ['update pending', 'update pending'],
  revert: ['reverted', 'reverted'],
  rollback: ['rollback requested', 'rolled back'],
  scale: ['scale requested', 'scaled'],
} as const;

function doneText(change: keyof typeof RESULT_TEXTS, { changed }: Answer, waited: boolean): string {
  return changed ? RESULT_TEXTS[change][waited ? 1 : 0] : 'unchanged';
}

interface Answer extends WithNotes {
  readonly changed: boolean;
  readonly index: number;
}

/** Shows the result of a change of a VM. With the deadline `until`, it first waits for the change to take effect. */
export async function showVm(
  context: Context,
  answer: Answer & { readonly vm: VmView },
  until: Deadline | undefined,
  change: keyof typeof RESULT_TEXTS,
): Promise<void> {
  const { changed, index, notes, noteCodes } = answer;
  const waits = until !== undefined && answer.vm.power === 'running';
  const vm = waits ? await waitForVm(context, { goal: 'updated', vm: answer.vm, deadline: until }) : answer.vm;
  const lacksKeys = waits && vm.status.reason === KEYS_PENDING;
  if (lacksKeys) context.warn([vm.status.message]);
  // If this change has made a build that is ready but has a message, show that message as a warning.
  const caveat = waits && vm.revision?.state === 'ready' && vm.revision.index === index && vm.revision.message;
  if (caveat) context.warn([printable(caveat)]);
  const text = () =>
    vmLine(vm, `${doneText(change, answer, waits)}${lacksKeys ? ', but its ssh keys are pending' : ''}`);
  await context.show({ vm, changed, index, ...(notes && { notes, noteCodes }) }, { names: [vm.name], text });
}

/** Shows the result of a change of a set. With the deadline `until`, it first waits for the change to take effect. */
export async function showSet(
  context: Context,
  answer: Answer & { readonly set: SetView },
  until: Deadline | undefined,
  change: keyof typeof RESULT_TEXTS,
): Promise<void> {
  const { changed, index, notes, noteCodes } = answer;
  const set = until === undefined ? answer.set : await waitForSet(context, answer.set, until);
  const text = () => setLine(set, doneText(change, answer, until !== undefined));
  await context.show({ set, changed, index, ...(notes && { notes, noteCodes }) }, { names: [set.name], text });
}
