/**
 * Keeps the list of all VMs that the user sees, in their brief form. It lists them, and then applies the changes from
 * the watch.
 */
import type { VmBrief } from '@n3x/core/api/brief';
import type { HostView } from '@n3x/core/api/schemas';
import { LOCAL, send } from '../api/client.ts';
import { seesCluster } from './caller.ts';
import { Cell } from './cell.ts';
import { situations } from './cluster.ts';
import { changes } from './connection.ts';
import { type Reading, watch } from './reading.ts';
import type { Change } from './shared-watch.ts';

/** Compares names so that `web-2` comes before `web-10`. */
export const byName = new Intl.Collator('en', { numeric: true }).compare;

/** The VMs, sorted by name. */
export const vms = new Cell<Reading<readonly VmBrief[]>>({});

/** Lists the VMs as they are now, or as they were at an index. */
export async function listVmBriefs(signal: AbortSignal, at?: number): Promise<{ items: VmBrief[]; index: number }> {
  return (await send('listVms', { query: { ...LOCAL, view: 'brief', at } }, signal)).json();
}

const sortedMap = (items: VmBrief[]) =>
  new Map(items.sort((a, b) => byName(a.name, b.name)).map((vm) => [vm.name, vm]));

/** Keeps {@link vms} current. Call it once. */
export function watchVms(): void {
  let known = new Map<string, VmBrief>();
  // The log index of the last list. Until the first list arrives, no change applies.
  let listIndex = Number.POSITIVE_INFINITY;
  /** Changes that arrive while a list request is in flight. They may be newer than its answer. */
  let changesDuringList: (readonly Change[])[] | undefined;
  // For each host, the fields whose change requires a new list, joined into one text.
  const hostStates = new Map<string, string>();

  // Applies the changes of VMs that are newer than the list. Returns whether there were any.
  const apply = (batch: readonly Change[]): boolean => {
    const newChanges = batch.filter(({ kind, index }) => kind === 'vm' && index > listIndex);
    let added = false;
    for (const change of newChanges) {
      added ||= !known.has(change.name);
      if (change.type === 'removed') known.delete(change.name);
      else known.set(change.name, change.object as VmBrief);
    }
    if (added) known = sortedMap([...known.values()]);
    return newChanges.length > 0;
  };
  const list = async (signal: AbortSignal) => {
    changesDuringList = [];
    try {
      const { items, index } = await listVmBriefs(signal);
      known = sortedMap(items);
      listIndex = index;
      apply(changesDuringList.flat());
      return true;
    } finally {
      changesDuringList = undefined;
    }
  };
  // A VM becomes lost with its host, and the watch reports no change of the VM. So a change of a host's state reloads
  // the list (see below). Users who do not see hosts reload it every few seconds instead.
  const { refresh } = watch(list, [seesCluster() ? 'policy' : 'clock'], ({ data, problem }) =>
    vms.set({ data: data ? [...known.values()] : undefined, problem }),
  );
  // Without a quorum the watch is silent, although VMs freeze and hosts go.
  let hadQuorum = true;
  situations.listen(({ data }) => {
    const hasQuorum = !data?.items.some(({ kind }) => kind === 'cluster');
    if (!hasQuorum || !hadQuorum) refresh();
    hadQuorum = hasQuorum;
  });
  changes.listen((batch) => {
    changesDuringList?.push(batch);
    if (apply(batch)) vms.set({ data: [...known.values()] });
    for (const change of batch.filter(({ kind }) => kind === 'host')) {
      const host = change.type === 'changed' ? (change.object as HostView) : undefined;
      const { reachable, membership, trouble, inOutage, restarting, shutdownIndex } = host ?? {};
      const state = [reachable, membership, trouble, inOutage, restarting?.index, shutdownIndex].join();
      if (hostStates.get(change.name) !== state) refresh();
      hostStates.set(change.name, state);
    }
  });
}
