/** Planted bugs in telling a host's own VMs and volumes from those left by others. */
import { bug, type Mutation } from './mutation.ts';

/** Machines are reinstalled and keep the disks of their VMs. */
const COMMON = { budget: 40, workload: 'reinstalls', profile: 'calm', durationMs: 45_000 } as const;

/** The planted bugs of marks. */
export const OTHERS_MUTATIONS: readonly Mutation[] = [
  bug('cluster-not-looked-at', 'a host takes what another cluster left for its own', COMMON, {
    find: 'return host === mark.host && clusters.includes(cluster);',
    replace: "return host === mark.host && clusters.length > 0 && cluster !== '';",
  }),
  bug('host-not-looked-at', 'a host takes what is on the disk of another one for its own', COMMON, {
    find: 'return host === mark.host && clusters.includes(cluster);',
    replace: "return mark.host !== '' && host !== '' && clusters.includes(cluster);",
  }),
  bug('others-volumes-counted', 'a volume is told by its uid alone', COMMON, {
    find: 'if (own === undefined || mark === undefined || !isOwnMark(own, mark)) return false;',
    replace: 'if (own === undefined || mark === undefined) return false;',
  }),
  bug('others-vms-cleared', 'a microVM that no cluster object stands for is removed', COMMON, {
    find: 'isOwnVm(state, hostId, { name: vm.name, uid: vm.managed.uid, mark: vm.managed.mark })',
    replace: 'state.vm(vm.name)?.uid !== vm.managed.uid',
  }),
];
