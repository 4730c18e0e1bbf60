/** Planted bugs with guests whose volumes differ from a restored state. */
import { goingOn } from './activities.ts';
import { bug, type Mutation } from './mutation.ts';

const RESTORED = { budget: 40, workload: 'lost-changes', profile: 'calm', hosts: 1, durationMs: 45_000 } as const;

/** The planted bugs of lost changes. */
export const LOST_CHANGE_MUTATIONS: readonly Mutation[] = [
  bug('lost-detach-unseen', 'a guest that lacks a recorded volume is not named', RESTORED, {
    find: 'extra.length > 0 || lacksOne',
    replace: 'extra.length > 0',
  }),
  bug(
    'start-before-all-hosts',
    'a VM starts on its recorded data before the host with newer data is back',
    { ...RESTORED, budget: 100 },
    {
      file: 'host/vm/awaited-hosts',
      find: 'if (others.length === 0) return undefined;',
      replace: 'if (others.length >= 0) return undefined;',
    },
  ),
  bug('differing-guest-restarts', 'a host ends or starts a guest whose volumes differ from its record', RESTORED, {
    find: 'if (held !== undefined && !input.inFlight.has(vm.name)) {',
    replace: 'if (held !== undefined && vm.foundVolumes === undefined) {',
  }),
  bug(
    'snapshot-of-unused-disk',
    'a VM gets a snapshot of volumes that its guest does not use',
    RESTORED,
    { find: '} else if (wrongDisk !== undefined) {', replace: "} else if (wrongDisk === '') {" },
    goingOn('snapshot', 'difference'),
    goingOn('stoppedSnapshot', 'difference'),
  ),
  bug(
    'start-on-open-image',
    'a VM starts on an image that another guest has open',
    { ...RESTORED, budget: 200 },
    {
      find: '    inUseBlocker(input, vm) ??\n',
      replace: '',
    },
  ),
  bug('ordinary-change-counts-as-lost', 'a VM is named for a change of volumes that the state has', RESTORED, {
    find: 'if (isStartLost) return extra',
    replace: 'if (isStartLost || isAssigned(host, vm, guest)) return extra',
  }),
];
