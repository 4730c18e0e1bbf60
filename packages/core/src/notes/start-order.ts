/** Notes about new predecessors of a VM or set, for which it will not wait as the user may expect. */
import { vmOrSet } from '../machine/start-order/graph.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Note } from '../model/note.ts';
import { templateRevision } from '../model/set/vm-set.ts';
import { predecessorNames } from '../model/start-order/start-order.ts';
import type { VmSpec } from '../model/vm/vm.ts';

/** The notes for the predecessors in `spec` that `before` lacks. */
export function* startOrderNotes(state: ClusterState, name: string, spec: VmSpec, before?: VmSpec): Generator<Note> {
  const known = predecessorNames(name, before ?? {});
  for (const first of predecessorNames(name, spec)) {
    const one = known.includes(first) ? undefined : vmOrSet(state, first);
    if (one === undefined) continue;
    const { readiness } = (one.kind === 'vm' ? one.spec : templateRevision(one, one.current)?.template) ?? {};
    if (readiness?.type === 'process') {
      const message = `${first} counts as ready as soon as its hypervisor runs, so ${name} does not wait for its boot: give ${first} another probe with --ready`;
      yield { code: 'ReadyAtOnce', message };
    }
    if (one.power === 'stopped') {
      const message = `${first} is stopped, and ${name} neither starts it nor waits for it: run \`n3xctl vm start ${first}\``;
      yield { code: 'AfterStoppedVm', message };
    }
  }
}
