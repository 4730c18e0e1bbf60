/** Planted bugs in clones and renames. */
import { goingOn } from './activities.ts';
import { bug, type Mutation } from './mutation.ts';

const WHERE = { budget: 30, workload: 'clones', profile: 'calm', hosts: 3, durationMs: 30_000 } as const;

export const CLONE_MUTATIONS: readonly Mutation[] = [
  bug('rename-starts-early', 'a host starts a renamed VM while it still runs under its old name', WHERE, {
    find: 'const former = pass.misnamed.get(vm.uid);',
    replace: "const former = pass.misnamed.get('');",
  }),
  bug(
    'rename-snapshot-early',
    'a snapshot is taken while the guest still runs under its old name',
    WHERE,
    goingOn('snapshot', 'rename'),
  ),
  bug('rename-confirmed-early', 'a host confirms a rename while it still stops the guest', WHERE, {
    find: "return { ...status, phase: 'stopping',",
    replace: "return { ...status, observedGeneration: vm.generation, phase: 'stopping',",
  }),
  bug('rename-leaves-snapshots', 'snapshots keep the old name of their VM', WHERE, {
    find: 'tx.put({ ...snapshot, vm: to })',
    replace: 'tx.put(snapshot)',
  }),
  bug('clone-of-first-volume', 'each volume of a clone gets the data of the first one', WHERE, {
    find: 'data.volumes[at] ?? {}',
    replace: 'data.volumes[0] ?? {}',
  }),
  bug('clone-snapshot-expires', 'the snapshot for a clone expires before the clone has its data', WHERE, {
    find: "if (purpose === 'backup' || state.indexes.snapshots.usersOf(id).length > 0)",
    replace: "if (purpose === 'backup' || (purpose !== 'clone' && state.indexes.snapshots.usersOf(id).length > 0))",
  }),
  bug('clone-snapshot-stays', 'the snapshot for a clone never expires', WHERE, {
    find: "if (purpose === 'clone') return false;",
    replace: "if (purpose === 'clone') return true;",
  }),
];
