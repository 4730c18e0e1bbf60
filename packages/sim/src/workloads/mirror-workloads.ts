/** Defines the workloads with mirrors. {@link Workload} explains the fields. */
import type { Workload } from './operation.ts';

/** Returns the workloads by name. `next` is what the ordinary clients do meanwhile. */
export function mirrorWorkloads(next: Workload['next']): Record<string, Workload> {
  const common = { clients: 1, pauseMs: 3_000, membership: false, aims: { mirrors: true }, next } as const;
  return {
    drbd: { ...common, name: 'drbd', summary: 'VMs on DRBD, whose hosts, links and disks fail', mirrors: ['drbd'] },
    ceph: { ...common, name: 'ceph', summary: 'VMs on Ceph, whose hosts and links fail', mirrors: ['rbd'] },
    'mirror-moves': {
      ...common,
      name: 'mirror-moves',
      summary: 'VMs on DRBD and Ceph, while hosts are drained, join and leave',
      mirrors: ['drbd', 'rbd'],
      membership: true,
      moves: true,
    },
    'mirror-changes': {
      ...common,
      name: 'mirror-changes',
      summary: 'volumes on DRBD and Ceph grow, and get other peers',
      mirrors: ['drbd', 'drbd', 'rbd'],
      mirrorChanges: true,
    },
    'mirror-damage': {
      ...common,
      name: 'mirror-damage',
      summary: 'VMs on DRBD, whose disks change blocks and refuse writes while their images are compared',
      mirrors: ['drbd'],
      mirrorDamage: true,
    },
    'mirror-live': {
      ...common,
      name: 'mirror-live',
      summary: 'live migrations of VMs on DRBD and Ceph, with faults at each stage on either side',
      mirrors: ['drbd', 'rbd'],
      live: true,
    },
  };
}
