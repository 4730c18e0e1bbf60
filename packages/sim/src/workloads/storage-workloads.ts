/**
 * Defines the workloads about volumes, their copies, and images. {@link Workload} explains the fields. `aims` adds
 * faults at critical moments, with chances in permille.
 */

import type { Workload } from './operation.ts';
import { MOVED_WITH_VOLUMES, restartPolicyWrite, token, vmRead, vmWrite, withVolumes } from './requests.ts';

export const STORAGE_WORKLOADS = {
  volumes: {
    name: 'volumes',
    summary: 'VMs with volumes, which run only on the host with their data',
    clients: 4,
    pauseMs: 400,
    membership: false,
    next: (source) => withVolumes(vmWrite(source, 'running')),
  },
  reinstalls: {
    name: 'reinstalls',
    summary: 'machines that are reinstalled with the disks of their VMs, some after another cluster',
    clients: 4,
    pauseMs: 400,
    membership: false,
    reinstalls: true,
    next: (source) => withVolumes(vmWrite(source, 'running')),
  },
  copies: {
    name: 'copies',
    summary: 'VMs that move with their volumes, and detached volumes',
    clients: 2,
    pauseMs: 1_500,
    membership: false,
    moves: true,
    volumeKeepers: true,
    next: (source) => {
      const operation = restartPolicyWrite(source);
      if (operation.type === 'read' || operation.command.type !== 'vmCreate') return operation;
      const { command } = operation;
      const spec = MOVED_WITH_VOLUMES[Number(command.name.slice('vm-'.length)) % 2] ?? command.spec;
      return { ...operation, command: { ...command, spec } };
    },
  },
  attaching: {
    name: 'attaching',
    summary: 'stopped VMs with volumes that are created, attached and detached',
    clients: 1,
    pauseMs: 1_000,
    membership: false,
    attachers: true,
    next: token,
  },
  'snapshot-quotas': {
    name: 'snapshot-quotas',
    summary: 'like snapshots, in a project that is near its quotas',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    data: 'snapshots',
    quotas: true,
    next: vmRead,
  },
  'replica-quotas': {
    name: 'replica-quotas',
    summary: 'like replicas, in a project that failovers take beyond its quota',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    data: 'replicas',
    quotas: true,
    next: vmRead,
    aims: { step: 10, outages: true },
  },
  protected: {
    name: 'protected',
    summary: 'VMs that are protected while users try to delete them and their data',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    data: 'protected',
    next: vmRead,
  },
  clones: {
    name: 'clones',
    summary: 'VMs with snapshots and replicas that are cloned, renamed, and given new volumes',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    data: 'clones',
    next: vmRead,
  },
  'snapshot-pools': {
    name: 'snapshot-pools',
    summary: 'like snapshots, while pools fail or are full for a long time',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    data: 'snapshots',
    aims: { pools: true },
    next: vmRead,
  },
  'replica-pools': {
    name: 'replica-pools',
    summary: 'VMs with replicas, while pools fail or are full for a long time',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    data: 'replicas',
    aims: { pools: true },
    next: vmRead,
  },
  'replica-stops': {
    name: 'replica-stops',
    summary: 'VMs with replicas that are stopped before or after their hosts fail',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    data: 'replicas',
    stops: true,
    next: vmRead,
    aims: { outages: true },
  },
  images: {
    name: 'images',
    summary: 'images that are added, used and deleted, while downloads fail',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    images: true,
    next: vmRead,
  },
  'image-losses': {
    name: 'image-losses',
    summary: 'images without VMs, while machines fail permanently',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    images: true,
    voters: 3,
    casualties: true,
    next: vmRead,
  },
} satisfies Record<string, Workload>;
