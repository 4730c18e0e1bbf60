/**
 * Defines the workloads about VMs and sets: their builds, placement, restarts and migrations. {@link Workload} explains
 * the fields. `membership` lets hosts join and leave, and `next` draws a client's next operation.
 */

import { type VmSpec, vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { Workload } from './operation.ts';
import {
  LARGE,
  LARGE_BY_HAND,
  NEAR_EACH_OTHER,
  restartPolicyWrite,
  ruledSpec,
  SPECS,
  token,
  vmRead,
  vmWrite,
} from './requests.ts';

export const VM_WORKLOADS = {
  vms: {
    name: 'vms',
    summary: 'VMs that are created, started, restarted, stopped and deleted',
    clients: 4,
    pauseMs: 400,
    membership: false,
    next: (source) => vmWrite(source, 'running'),
  },
  failover: {
    name: 'failover',
    summary: 'VMs that must keep running, with a few changes',
    clients: 3,
    pauseMs: 600,
    membership: false,
    next: (source) => {
      const operation = vmWrite(source, 'running');
      if (operation.type === 'read') return operation;
      const { object, command } = operation;
      const name = object.slice('vm/'.length);
      const spec = command.type === 'vmCreate' ? command.spec : SPECS[0];
      // Keep one in twelve of the other writes. Turn the rest into creations, so that VMs mostly keep running.
      if (command.type !== 'vmCreate' && source.random.below(12) === 0) return operation;
      const uid = `u${source.sequence}`;
      // One of six VMs stays with its host.
      const stays: Partial<VmSpec> = name === 'vm-0' ? { failover: 'stay' } : {};
      const create = { type: 'vmCreate', name, uid, spec: { ...spec, ...stays }, power: 'running' } as const;
      return { ...operation, command: create };
    },
  },
  grace: {
    name: 'grace',
    summary: 'VMs that run on after the lease of their host, while users change for how long',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    moves: true,
    graces: true,
    next: vmRead,
  },
  adoption: {
    name: 'adoption',
    summary: 'microVMs that existed before n3x, adopted and handed back',
    clients: 2,
    pauseMs: 800,
    membership: false,
    adoption: true,
    next: (source) => vmWrite(source, 'running'),
  },
  sets: {
    name: 'sets',
    summary: 'sets of VMs that are created, scaled, updated and reverted; some templates are bad',
    clients: 1,
    pauseMs: 500,
    membership: false,
    sets: true,
    next: token,
  },
  services: {
    name: 'services',
    summary: 'as sets, with a name on a network and a port of the virtual IP',
    clients: 1,
    pauseMs: 500,
    membership: false,
    sets: true,
    published: true,
    next: token,
  },
  sources: {
    name: 'sources',
    summary: "VMs and a set that are updated while the cluster's sources move on",
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    sources: true,
    next: vmRead,
  },
  crowded: {
    name: 'crowded',
    summary: 'more VMs than fit, each taking most of a host, and some placed by hand',
    clients: 4,
    pauseMs: 400,
    membership: false,
    placers: true,
    next: (source) => {
      const operation = vmWrite(source, 'running');
      if (operation.type === 'read' || operation.command.type !== 'vmCreate') return operation;
      const { command } = operation;
      const isByHand = Number(command.name.slice('vm-'.length)) % 2 === 1;
      return { ...operation, command: { ...command, spec: isByHand ? LARGE_BY_HAND : LARGE } };
    },
  },
  outgrowing: {
    name: 'outgrowing',
    summary: 'VMs that need several times the requested resources once they are built',
    clients: 4,
    pauseMs: 400,
    membership: false,
    next: (source) => {
      const operation = vmWrite(source, 'running');
      if (operation.type === 'read' || operation.command.type !== 'vmCreate') return operation;
      const { command } = operation;
      // The label `sim/grows` makes the built VM need that many more vCPUs.
      return { ...operation, command: { ...command, spec: { ...command.spec, labels: { 'sim/grows': '8' } } } };
    },
  },
  ruled: {
    name: 'ruled',
    summary: 'VMs with affinity and anti-affinity, and important ones that preempt others',
    clients: 4,
    pauseMs: 400,
    membership: false,
    next: (source) => {
      const operation = vmWrite(source, 'running');
      if (operation.type === 'read' || operation.command.type !== 'vmCreate') return operation;
      const { command } = operation;
      const spec = ruledSpec(command.name, command.spec.vcpu - 1);
      return { ...operation, command: { ...command, spec } };
    },
  },
  restarts: {
    name: 'restarts',
    summary: 'VMs with different restart policies, and a few starts and restarts',
    clients: 2,
    pauseMs: 2_000,
    membership: false,
    next: restartPolicyWrite,
  },
  moves: {
    name: 'moves',
    summary: 'VMs that move: drained and evacuated hosts, migrations, and plans',
    clients: 3,
    pauseMs: 600,
    membership: false,
    moves: true,
    next: (source) => {
      const operation = vmWrite(source, 'running');
      if (operation.type === 'read' || operation.command.type !== 'vmCreate') return operation;
      const { command } = operation;
      const number = Number(command.name.slice('vm-'.length));
      // Some of them depend on each other, and leave their hosts together.
      if (number % 2 === 0 && number % 6 !== 0) {
        const spec = vmSpecSchema.parse({ source: { kind: 'inline' }, memoryMib: 64, ...NEAR_EACH_OTHER });
        return { ...operation, command: { ...command, spec: { ...spec, vcpu: command.spec.vcpu } } };
      }
      // Half of them have rules, so that a move is not always possible.
      if (number % 2 === 0) return operation;
      return { ...operation, command: { ...command, spec: ruledSpec(command.name, command.spec.vcpu - 1) } };
    },
  },
  reservations: {
    name: 'reservations',
    summary: 'more VMs than fit, which are stopped, started and resized while hosts are drained',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    reservations: true,
    moves: true,
    next: vmRead,
  },
  'start-order': {
    name: 'start-order',
    summary: 'VMs that start after each other, while they are stopped, renamed and deleted',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    startOrder: true,
    next: vmRead,
  },
  'ignored-stops': {
    name: 'ignored-stops',
    summary: 'guests that ignore their power button, while users stop, restart, update, rename and move them',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    ignoredStops: true,
    next: vmRead,
  },
  devices: {
    name: 'devices',
    summary: 'VMs that compete for devices while they change, move and fail over',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    devices: true,
    moves: true,
    next: vmRead,
    aims: { outages: true },
  },
  live: {
    name: 'live',
    summary: 'guests that write during live migrations, with faults at each stage on either side',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    live: true,
    next: vmRead,
  },
  switches: {
    name: 'switches',
    summary: 'guests that switch in place to good and bad builds, between their live migrations',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    live: true,
    switches: true,
    next: vmRead,
  },
  pending: {
    name: 'pending',
    summary: 'changes that wait for the next start, and failovers that are turned on and off, between live migrations',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    live: true,
    pending: true,
    next: vmRead,
  },
  'stuck-sets': {
    name: 'stuck-sets',
    summary: "as sets, but bad templates name a missing host, so the leader's steps are refused",
    clients: 1,
    pauseMs: 500,
    membership: false,
    sets: true,
    stuck: true,
    next: token,
  },
} satisfies Record<string, Workload>;
