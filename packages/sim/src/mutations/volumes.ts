/** Planted bugs of volumes: VMs started without their data, recreated volumes, and wrong assumptions about them. */
import { bug, type Mutation } from './mutation.ts';

/** The planted bugs of volumes. */
export const VOLUME_MUTATIONS: readonly Mutation[] = [
  bug(
    'missing-volume-not-missed',
    'a VM is started although its volume is not on its host',
    { budget: 40, workload: 'volumes' },
    {
      file: 'host/volumes/start-blocker',
      find: 'if (found === undefined && failedPool !== undefined) {',
      replace: 'if (found === undefined) return undefined;\n  if (false) {',
    },
  ),
  bug(
    'goes-where-its-data-is-not',
    'a VM with data is placed on another host, with new volumes',
    { budget: 120, workload: 'volumes', profile: 'leases', durationMs: 45_000 },
    {
      find: 'if (isElsewhere(volume, host.id) && !comes) {',
      replace: 'if (isElsewhere(volume, -1) && host.id < 0) {',
    },
  ),
];
