/** `vm show`: shows the details of a VM or set. */
import type { GuestReport } from '@n3x/core/api/guest-routes';
import type { VmView } from '@n3x/core/api/schemas';
import type { SetView } from '@n3x/core/api/set-routes';
import { N3xError } from '@n3x/core/base/errors';
import { mayAnswer } from '@n3x/core/model/vm/guest-agent';
import type { Context, StaleMark } from '../../invocation/context.ts';
import { vmDetails } from '../../output/vm-text.ts';
import type { Deadline } from '../../sdk/client/deadline.ts';
import { followOf } from '../../verbs/follow-facts.ts';
import { findStale } from '../../verbs/stale-lookup.ts';
import { findEither } from '../../verbs/vm-or-set.ts';

async function showSet(context: Context, set: SetView, mark?: StaleMark): Promise<void> {
  const { setDetails } = await import('../../output/set-text.ts');
  const text = () => setDetails(set, context.paint, Date.now(), context.options.output === 'wide');
  await context.show({ ...set, ...mark }, { names: [set.name], text, ...(mark === undefined ? {} : { mark }) });
}

/**
 * Fetches the guest's report about itself. An API error becomes part of the report, so that an unreachable host does
 * not hide what the cluster knows about the VM.
 */
async function askGuest(context: Context, vm: VmView, deadline: Deadline): Promise<GuestReport | null> {
  if (context.quiet || !mayAnswer(vm)) return null;
  try {
    return (await context.call('getVmGuest', { deadline, params: { name: vm.name } })).guest;
  } catch (error) {
    if (!(error instanceof N3xError)) throw error;
    return { problem: { code: 'NotAsked', message: error.message } };
  }
}

/**
 * Adds `waiting`, the lines that describe the VM's pending changes. Their module is loaded lazily, because it needs the
 * code of all flags, and most VMs have no pending changes.
 */
async function withPendingLines<T extends VmView>(vm: T): Promise<T & { waiting?: string[] }> {
  if (vm.pending === undefined) return vm;
  return { ...vm, waiting: (await import('../../sdk/requests/pending.ts')).pendingLines(vm) };
}

/** `vm show NAME`: a VM or a set. */
export async function show(context: Context, [name = '']: readonly string[]): Promise<void> {
  const deadline = context.requestDeadline();
  const query = context.consistency;
  const wide = context.options.output === 'wide';
  // With `--stale`, first look the name up in the lists, because only their answers say how stale they are.
  if (context.options.stale === true) {
    const vms = await context.call('listVms', { deadline, query });
    const sets = vms.items.some((vm) => vm.name === name) ? null : await context.call('listSets', { deadline, query });
    if (sets?.items.some((set) => set.name === name) === true) {
      const { item, mark } = findStale('set', name, sets);
      return await showSet(context, item, mark);
    }
    const { mark } = findStale('vm', name, vms);
    const item = await context.call('getVm', { deadline, query, params: { name } });
    const shown = await withPendingLines(item);
    const text = () => vmDetails(shown, context.paint, Date.now(), wide);
    return context.show({ ...item, ...mark }, { names: [name], text, mark });
  }
  const found = await findEither(context, name, deadline);
  const { kind, collection } = 'set' in found ? found.set : found.vm;
  const follow = collection && (await followOf(context, kind, name));
  if ('set' in found) return await showSet(context, { ...found.set, ...(follow && { follow }) });
  const guest = await askGuest(context, found.vm, deadline);
  const vm = { ...found.vm, ...(guest && { guest }), ...(follow && { follow }) };
  const shown = await withPendingLines(vm);
  await context.show(vm, { names: [vm.name], text: () => vmDetails(shown, context.paint, Date.now(), wide) });
}
