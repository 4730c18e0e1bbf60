/**
 * Defines the workloads about hosts: rollouts, installs, networks, warnings and slow links. {@link Workload} explains
 * the fields. `membership` lets hosts join and leave, `next` draws a client's next operation, and each other flag adds
 * the users, faults or checks of one feature.
 */

import type { Workload } from './operation.ts';
import { token, vmRead, vmWrite } from './requests.ts';

export const HOST_WORKLOADS = {
  networks: {
    name: 'networks',
    summary: 'VMs that are created and deleted on a network with too few addresses',
    clients: 1,
    pauseMs: 500,
    membership: false,
    networks: true,
    next: token,
  },
  rollouts: {
    name: 'rollouts',
    summary: 'new NixOS systems for the hosts, many of them broken; and a few VMs',
    clients: 2,
    pauseMs: 2_000,
    membership: false,
    rollouts: true,
    next: (source) => vmWrite(source, 'running'),
  },
  hooks: {
    name: 'hooks',
    summary: 'like rollouts, with hooks around each turn, some of which fail',
    clients: 2,
    pauseMs: 2_000,
    membership: false,
    rollouts: true,
    hooks: true,
    next: (source) => vmWrite(source, 'running'),
  },
  upkeep: {
    name: 'upkeep',
    summary: 'sets of VMs under drains, rebalancing and new kernels, some of which run no guest',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    rollouts: true,
    upkeep: true,
    next: vmRead,
  },
  'upkeep-hooks': {
    name: 'upkeep-hooks',
    summary: 'like upkeep, with hooks during which members of sets restart',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    rollouts: true,
    upkeep: true,
    hooks: true,
    next: vmRead,
  },
  'upkeep-one-voter': {
    name: 'upkeep-one-voter',
    summary: 'like upkeep, with a single voter as in a cluster of two',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    rollouts: true,
    upkeep: true,
    voters: 1,
    next: vmRead,
  },
  slots: {
    name: 'slots',
    summary: 'rollouts and clients of locks that share slots',
    clients: 1,
    pauseMs: 1_000,
    membership: false,
    locks: true,
    rollouts: true,
    sharedLocks: true,
    next: token,
  },
  notifications: {
    name: 'notifications',
    summary: 'warnings that come and go, for receivers that fail',
    clients: 1,
    pauseMs: 1_500,
    membership: false,
    notifications: true,
    next: (source) => vmWrite(source, 'running'),
  },
  installs: {
    name: 'installs',
    summary: 'machines that are installed while they lose power and change their disks',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    installs: true,
    next: vmRead,
  },
  shaping: {
    name: 'shaping',
    summary: 'hosts with VMs get slow or dead links for a limited time',
    clients: 1,
    pauseMs: 1_500,
    membership: false,
    shaping: true,
    next: (source) => vmWrite(source, 'running'),
  },
} satisfies Record<string, Workload>;
