/** Planted bugs in a host's reconciler: which VMs it starts, stops and gives up. */
import type { Mutation } from './mutation.ts';

/** The planted bugs of reconcilers. */
export const HOST_MUTATIONS: readonly Mutation[] = [
  {
    ...{ name: 'starts-what-is-elsewhere', summary: 'every host starts every VM' },
    ...{ budget: 10, workload: 'vms' },
    rewrites: [
      { file: 'host/vm/reconcile', find: 'state.vmsOnHost(hostId)', replace: 'state.vms()' },
      {
        find: '(vm.assignment?.hostId === hostId || moveTargetId(vm) === hostId)',
        replace: 'vm !== undefined',
      },
    ],
  },
  {
    ...{ name: 'deleted-vm-left-running', summary: 'a host goes on with a VM that is to be deleted' },
    ...{ budget: 10, workload: 'vms' },
    rewrites: [
      {
        find: '} else if (vm.deleting || isLeaving(vm)) {',
        replace: '} else if (vm.deleting && found === undefined) {',
      },
    ],
  },
  {
    ...{ name: 'full-disk-keeps', summary: 'a VM that found no room on a disk is left alone, also when it is to go' },
    ...{ budget: 20, workload: 'vms', profile: 'full', hosts: 3, durationMs: 60_000 },
    rewrites: [
      {
        find: 'return this.#stale.has(name);',
        replace:
          "return this.#stale.has(name) || [...(this.#attempts.get(name)?.values() ?? [])].some(({ failure }) => failure?.reason === 'DiskFull');",
      },
    ],
  },
  {
    ...{ name: 'restart-not-done', summary: 'a host reports a restart that was asked for and does none' },
    ...{ budget: 40, workload: 'vms', profile: 'default' },
    rewrites: [
      {
        find: 'if (managed.restarts !== vm.restarts) return',
        replace: 'if (managed.restarts > vm.restarts) return',
      },
    ],
  },
  {
    ...{ name: 'first-failure-is-final', summary: 'an action that failed once is never tried again' },
    ...{ budget: 40, workload: 'vms', profile: 'default' },
    rewrites: [{ find: '!outcome.ok && !outcome.retriable', replace: '!outcome.ok' }],
  },
];
