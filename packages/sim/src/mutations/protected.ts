/** Planted bugs in the protection of VMs against deletion. */
import type { Mutation } from './mutation.ts';

const WHERE = { budget: 20, workload: 'protected', profile: 'calm', hosts: 3, durationMs: 30_000 } as const;
const file = 'machine/deletion/guard';

/** The planted bugs. */
export const PROTECTED_MUTATIONS: readonly Mutation[] = [
  {
    ...WHERE,
    name: 'protected-vm-marked',
    summary: 'the guard looks only for VMs that are gone, not for VMs that their host must remove',
    rewrites: [{ find: 'vm?.uid !== before.uid || vm.deleting', replace: 'vm?.uid !== before.uid', file }],
  },
  {
    ...WHERE,
    name: 'protected-loss-kept',
    summary: 'the guard refuses a request, and keeps its changes',
    rewrites: [{ find: '{ ok: false, verdict: loss }', replace: '{ ok: true, verdict: loss }' }],
  },
  {
    ...WHERE,
    name: 'protected-volume-detached',
    summary: 'a volume may leave a protected VM as long as it exists',
    rewrites: [{ find: 'now === undefined || keeperOf(state, now) !== keeper', replace: 'now === undefined' }],
  },
  {
    ...WHERE,
    name: 'protected-replaced-deleted',
    summary: 'the data from before a restore is not protected',
    rewrites: [{ find: 'keeper === undefined ? undefined : ofVolume(state, keeper, before)', replace: 'undefined' }],
  },
  {
    ...WHERE,
    name: 'protected-snapshot-deleted',
    summary: 'a user may delete the scheduled snapshots of a protected VM',
    rewrites: [{ find: "purpose === 'schedule' && proposer === 'user'", replace: 'false' }],
  },
  {
    ...WHERE,
    name: 'protected-retention-cut',
    summary: 'a protected VM may get a retention that keeps fewer snapshots',
    rewrites: [{ find: '(next[unit] ?? 0) < (before[unit] ?? 0)', replace: 'false' }],
  },
  {
    ...WHERE,
    name: 'protected-member-scaled-away',
    summary: 'a set may shrink by a protected VM',
    rewrites: [{ find: 'memberOf.ordinal >= set.replicas', replace: 'memberOf.ordinal > set.replicas', file }],
  },
  {
    ...WHERE,
    name: 'protected-made-disposable',
    summary: 'a protected VM may become disposable',
    rewrites: [{ find: '(spec.disposable === true || givesUpData(vm, spec))', replace: 'false' }],
  },
];
