/** Planted bugs in adopting VMs that existed before n3x, and in handing them back. */
import { bug, type Mutation } from './mutation.ts';

/** Settings in which microVMs are adopted and handed back while daemons end and hosts are cut off. */
const COMMON = { budget: 20, workload: 'adoption', profile: 'default', durationMs: 40_000 } as const;

/** The planted bugs of adoption. */
export const ADOPTION_MUTATIONS: readonly Mutation[] = [
  bug('adopted-without-its-host', 'what is adopted waits for a host as a new VM does', COMMON, {
    find: 'const vm = { ...settled, assignment: { hostId, epoch: tx.index }, adoptedAt: tx.index, decision: recorded };',
    replace: 'const vm = { ...settled, assignment: null, decision: recorded };',
  }),
  bug(
    'adopted-built-anew',
    'a host builds what it was to take over',
    COMMON,
    { find: 'if (vm.adoptedAt === epoch && observed?.managed === undefined) {', replace: 'if (epoch < 0) {' },
    {
      file: 'host/vm/want',
      find: 'if (observed !== undefined && observed.managed === undefined) {',
      replace: 'if (epoch < 0) {',
    },
  ),
  bug('released-as-deleted', 'what is handed back is stopped and removed', COMMON, {
    find: '} else if (vm.releasing === true) {',
    replace: '} else if (assignment.epoch < 0) {',
  }),
  bug('released-still-held', 'a host that hands a VM back goes on looking after it', COMMON, {
    find: "result.removed.push({ type: 'vmRemoved', hostId: input.hostId, name: vm.name, uid: vm.uid, epoch });",
    replace: "result.actions.push({ type: 'stop', name: vm.name, uid: vm.uid, timeoutSeconds: 1 });",
  }),
];
