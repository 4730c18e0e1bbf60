/** Planted bugs in telling a host's own VMs and volumes from those left by others. */
import type { Mutation } from './mutation.ts';

/** Machines are reinstalled and keep the disks of their VMs. */
const COMMON = { budget: 40, workload: 'reinstalls', profile: 'calm', durationMs: 45_000 } as const;

/** The planted bugs of marks. */
export const OTHERS_MUTATIONS: readonly Mutation[] = [
  {
    ...{ name: 'cluster-not-looked-at', summary: 'a host takes what another cluster left for its own', ...COMMON },
    rewrites: [
      {
        find: 'return host === mark.host && clusters.includes(cluster);',
        replace: "return host === mark.host && clusters.length > 0 && cluster !== '';",
      },
    ],
  },
  {
    ...{
      name: 'host-not-looked-at',
      summary: 'a host takes what is on the disk of another one for its own',
      ...COMMON,
    },
    rewrites: [
      {
        find: 'return host === mark.host && clusters.includes(cluster);',
        replace: "return mark.host !== '' && host !== '' && clusters.includes(cluster);",
      },
    ],
  },
  {
    ...{ name: 'others-volumes-counted', summary: 'a volume is told by its uid alone', ...COMMON },
    rewrites: [
      {
        find: 'if (own === undefined || mark === undefined || !isOwnMark(own, mark)) return false;',
        replace: 'if (own === undefined || mark === undefined) return false;',
      },
    ],
  },
  {
    ...{ name: 'others-vms-cleared', summary: 'a microVM that no cluster object stands for is removed', ...COMMON },
    rewrites: [
      {
        find: 'isOwnVm(state, hostId, { name: vm.name, uid: vm.managed.uid, mark: vm.managed.mark })',
        replace: 'state.vm(vm.name)?.uid !== vm.managed.uid',
      },
    ],
  },
];
