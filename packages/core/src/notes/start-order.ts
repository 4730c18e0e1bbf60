/**
 * Notes about new predecessors of a VM or set (the VMs or sets that it starts after), if it will not wait for them as
 * the user may expect.
 */
import { vmOrSet } from '../machine/start-order/graph.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Note } from '../model/note.ts';
import { templateRevision } from '../model/set/vm-set.ts';
import { predecessorNames } from '../model/start-order/start-order.ts';
import type { VmSpec } from '../model/vm/vm.ts';

/** The notes for the predecessors in `spec` that `before` lacks. */
export function* startOrderNotes(state: ClusterState, name: string, spec: VmSpec, before?: VmSpec): Generator<Note> {
  const known = predecessorNames(name, before ?? {});
  for (const predecessor of predecessorNames(name, spec)) {
    const newPredecessor = known.includes(predecessor) ? undefined : vmOrSet(state, predecessor);
    if (newPredecessor === undefined) continue;
    const { readiness } =
      (newPredecessor.kind === 'vm'
        ? newPredecessor.spec
        : templateRevision(newPredecessor, newPredecessor.current)?.template) ?? {};
    if (readiness?.type === 'process') {
      const message = `${predecessor} counts as ready as soon as its hypervisor runs, so ${name} does not wait for its boot: give ${predecessor} another probe with --ready`;
      yield { code: 'ReadyAtOnce', message };
    }
    if (newPredecessor.power === 'stopped') {
      const message = `${predecessor} is stopped, and ${name} neither starts it nor waits for it: run \`n3xctl vm start ${predecessor}\``;
      yield { code: 'AfterStoppedVm', message };
    }
  }
}
