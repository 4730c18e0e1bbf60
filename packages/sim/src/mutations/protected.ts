/** Planted bugs in the protection of VMs against deletion. */
import { bug, type Mutation } from './mutation.ts';

const WHERE = { budget: 20, workload: 'protected', profile: 'calm', hosts: 3, durationMs: 30_000 } as const;
const file = 'machine/deletion/guard';

export const PROTECTED_MUTATIONS: readonly Mutation[] = [
  bug(
    'protected-vm-marked',
    'the guard looks only for VMs that are gone, not for VMs that their host must remove',
    WHERE,
    { find: 'vm?.uid !== before.uid || vm.deleting', replace: 'vm?.uid !== before.uid', file },
  ),
  bug('protected-loss-kept', 'the guard refuses a request, and keeps its changes', WHERE, {
    find: '{ ok: false, verdict: loss }',
    replace: '{ ok: true, verdict: loss }',
  }),
  bug('protected-volume-detached', 'a volume may leave a protected VM as long as it exists', WHERE, {
    find: 'now === undefined || keeperOf(state, now) !== keeper',
    replace: 'now === undefined',
  }),
  bug('protected-replaced-deleted', 'the data from before a restore is not protected', WHERE, {
    find: 'keeper === undefined ? undefined : ofVolume(state, keeper, before)',
    replace: 'undefined',
  }),
  bug('protected-snapshot-deleted', 'a user may delete the scheduled snapshots of a protected VM', WHERE, {
    find: "purpose === 'schedule' && proposer === 'user'",
    replace: 'false',
  }),
  bug('protected-retention-cut', 'a protected VM may get a retention that keeps fewer snapshots', WHERE, {
    find: '(next[unit] ?? 0) < (before[unit] ?? 0)',
    replace: 'false',
  }),
  bug('protected-member-scaled-away', 'a set may shrink by a protected VM', WHERE, {
    find: 'memberOf.ordinal >= set.replicas',
    replace: 'memberOf.ordinal > set.replicas',
    file,
  }),
  bug('protected-made-disposable', 'a protected VM may become disposable', WHERE, {
    find: '(spec.disposable === true || givesUpData(vm, spec))',
    replace: 'false',
  }),
];
