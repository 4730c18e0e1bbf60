/** Planted bugs in a host's reconciler: which VMs it starts, stops and gives up. */
import { bug, type Mutation } from './mutation.ts';

/** The planted bugs of reconcilers. */
export const HOST_MUTATIONS: readonly Mutation[] = [
  bug(
    'starts-what-is-elsewhere',
    'every host starts every VM',
    { budget: 10, workload: 'vms' },
    { file: 'host/vm/resting', find: 'state.vmsOnHost(hostId)', replace: 'state.vms()' },
    { find: '&& isExpectedOn(vm, hostId)', replace: '&& vm !== undefined' },
  ),
  bug(
    'deleted-vm-left-running',
    'a host goes on with a VM that is to be deleted',
    { budget: 10, workload: 'vms' },
    { find: '} else if (vm.deleting || isLeaving(vm)) {', replace: '} else if (vm.deleting && found === undefined) {' },
  ),
  bug(
    'full-disk-keeps',
    'a VM that found its disk full is left alone, also when it is to go',
    { budget: 20, workload: 'vms', profile: 'full', hosts: 3, durationMs: 60_000 },
    {
      find: 'return this.#stale.has(name);',
      replace:
        "return this.#stale.has(name) || [...(this.#attempts.get(name)?.values() ?? [])].some(({ failure }) => failure?.reason === 'DiskFull');",
    },
  ),
  bug(
    'restart-not-done',
    'a host reports a restart that was asked for and does none',
    { budget: 40, workload: 'vms', profile: 'default' },
    { find: 'if (managed.restarts !== vm.restarts) return', replace: 'if (managed.restarts > vm.restarts) return' },
  ),
  bug(
    'first-failure-is-final',
    'an action that failed once is never tried again',
    { budget: 40, workload: 'vms', profile: 'default' },
    { find: '!outcome.ok && !outcome.retriable', replace: '!outcome.ok' },
  ),
];
