/** The workloads by name. */

import { assert } from '@n3x/core/base/assert';
import { type VmSpec, vmSpecSchema } from '@n3x/core/model/vm/vm';
import { mirrorBackupWorkload } from './mirror-copies.ts';
import { mirrorWorkloads } from './mirror-workloads.ts';
import type { Workload } from './operation.ts';
import { ownDataWorkloads } from './own-data.ts';
import { poolMoveWorkloads } from './pool-moves.ts';
import { nextInProjects } from './projects.ts';
import {
  BOUND,
  careWrite,
  chooseVm,
  conditional,
  LARGE,
  LARGE_BY_HAND,
  MOVED_WITH_VOLUMES,
  mixed,
  ruledSpec,
  SPECS,
  token,
  tokenRead,
  vmRead,
  vmWrite,
  withVolumes,
} from './requests.ts';
import { SNAPSHOT_WORKLOADS } from './snapshot-workloads.ts';

const OF_SMALL_CLUSTERS: Readonly<Record<string, Workload>> = {
  mixed: {
    name: 'mixed',
    summary: 'a mix of VMs, conditional writes, tokens and reads',
    clients: 6,
    pauseMs: 150,
    membership: false,
    next: mixed,
  },
  writes: {
    name: 'writes',
    summary: 'many writes to VMs that stay stopped, and a few reads',
    clients: 8,
    pauseMs: 30,
    membership: false,
    next: (source) =>
      source.random.below(4) === 0 ? { type: 'read', object: `vm/${chooseVm(source)}` } : vmWrite(source, 'stopped'),
  },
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
  conditional: {
    name: 'conditional',
    summary: 'reads, and writes that depend on the last read',
    clients: 6,
    pauseMs: 100,
    membership: false,
    next: (source) => (source.random.below(5) === 0 ? vmWrite(source, 'stopped') : conditional(source)),
  },
  tokens: {
    name: 'tokens',
    summary: 'tokens that are created, revoked and read, like simple registers',
    clients: 6,
    pauseMs: 50,
    membership: false,
    next: token,
  },
  membership: {
    name: 'membership',
    summary: 'hosts that join and leave under a mixed load',
    clients: 4,
    pauseMs: 200,
    membership: true,
    next: mixed,
  },
  locks: {
    name: 'locks',
    summary: 'locks that clients claim, renew, release, lose and break; some clients die or freeze',
    clients: 1,
    pauseMs: 500,
    membership: false,
    locks: true,
    next: token,
  },
  networks: {
    name: 'networks',
    summary: 'VMs that are created and deleted on a network with too few addresses',
    clients: 1,
    pauseMs: 500,
    membership: false,
    networks: true,
    next: token,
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
  vouching: {
    name: 'vouching',
    summary: 'like sources, with an agent that forges runners and sources',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    sources: true,
    vouching: true,
    agents: 3,
    next: vmRead,
  },
  healing: {
    name: 'healing',
    summary: 'three voters; machines fail permanently, and others replace them',
    clients: 4,
    pauseMs: 100,
    membership: false,
    voters: 3,
    casualties: true,
    next: token,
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
    next: careWrite,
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
        const spec = vmSpecSchema.parse({ source: { kind: 'inline' }, memoryMib: 64, ...BOUND });
        return { ...operation, command: { ...command, spec: { ...spec, vcpu: command.spec.vcpu } } };
      }
      // Half of them have rules, so that a move is not always possible.
      if (number % 2 === 0) return operation;
      return { ...operation, command: { ...command, spec: ruledSpec(command.name, command.spec.vcpu - 1) } };
    },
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
  projects: {
    name: 'projects',
    summary: 'VMs in projects near their changing quotas; some turn out larger than requested',
    clients: 5,
    pauseMs: 300,
    membership: false,
    next: nextInProjects,
  },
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
      const operation = careWrite(source);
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
  reads: {
    name: 'reads',
    summary: 'many reads of a few tokens, and a few writes',
    clients: 12,
    pauseMs: 20,
    membership: false,
    next: tokenRead,
  },
  alone: {
    name: 'alone',
    summary: 'like reads, with a single voter that is killed right after changes take effect',
    clients: 12,
    pauseMs: 20,
    membership: false,
    voters: 1,
    aims: { answer: 40 },
    next: tokenRead,
  },
  access: {
    name: 'access',
    summary: 'users and keys that get rights, and use them while they are taken away',
    clients: 1,
    pauseMs: 1_000,
    membership: false,
    access: true,
    next: vmRead,
  },
  agents: {
    name: 'agents',
    summary: 'agents that propose more than they may, while hosts change their roles',
    clients: 1,
    pauseMs: 1_000,
    membership: false,
    voters: 3,
    agents: 2,
    brokenAgents: true,
    next: vmRead,
  },
  collections: {
    name: 'collections',
    summary: 'users apply files at the same time, and change their objects by hand',
    clients: 1,
    pauseMs: 1_000,
    membership: false,
    collections: true,
    next: vmRead,
  },
  secrets: {
    name: 'secrets',
    summary: 'secrets for VMs and hosts, on servers and agents whose keys change',
    clients: 1,
    pauseMs: 1_000,
    membership: false,
    agents: 2,
    secrets: true,
    next: vmRead,
  },
  ...SNAPSHOT_WORKLOADS,
  idle: {
    name: 'idle',
    summary: 'almost no load: a read every few seconds',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    next: vmRead,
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
  'secret-hosts': {
    name: 'secret-hosts',
    summary: 'like secrets, while hosts join, are drained and leave',
    clients: 1,
    pauseMs: 1_000,
    membership: true,
    moves: true,
    agents: 1,
    secrets: true,
    next: vmRead,
  },
  ...mirrorWorkloads(vmRead),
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
  congestion: {
    name: 'congestion',
    summary: 'the links of the leader, of another voter or of all hosts slow down gradually',
    clients: 2,
    pauseMs: 1_000,
    membership: false,
    congestion: true,
    next: (source) => vmWrite(source, 'running'),
  },
  removals: {
    name: 'removals',
    summary: 'removed hosts return with their VMs, and a server misses a join',
    clients: 2,
    pauseMs: 600,
    membership: false,
    agents: 2,
    removals: true,
    next: (source) => {
      const name = chooseVm(source);
      const spec = { ...LARGE, failover: 'stay' } as const;
      const command = { type: 'vmCreate', name, uid: `u${source.sequence}`, spec, power: 'running' } as const;
      return { type: 'write', object: `vm/${name}`, command };
    },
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
};

/** The workload `like` with four agents, which use relays. */
function relayed(name: string, like: string, more: Partial<Workload> = {}): Record<string, Workload> {
  const base = OF_SMALL_CLUSTERS[like];
  assert(base !== undefined, `there is a workload ${like}`);
  const summary = `like ${like}, with agents that follow relays as in a large cluster`;
  return { [name]: { ...base, name, summary, agents: 4, directHosts: 3, ...more } };
}

/** The workload `like`, with hosts that do all they can only once per tick. */
function loaded(like: string): Record<string, Workload> {
  const name = `loaded-${like}`;
  const base = OF_SMALL_CLUSTERS[like];
  assert(base !== undefined, `there is a workload ${like}`);
  return {
    [name]: { ...base, name, summary: `like ${like}, with hosts that always work as under load`, isLoaded: true },
  };
}

const DIVERGENCE: Workload = {
  name: 'divergence',
  summary: 'a record changes on one host, which then gets a fresh state',
  clients: 2,
  pauseMs: 400,
  membership: false,
  divergence: true,
  next: (source) => vmWrite(source, 'running'),
};

/** All workloads by name. */
export const WORKLOADS: Readonly<Record<string, Workload>> = {
  ...OF_SMALL_CLUSTERS,
  ...loaded('writes'),
  ...loaded('failover'),
  ...loaded('membership'),
  ...relayed('relays', 'failover'),
  ...relayed('relay-clients', 'mixed'),
  ...relayed('relay-bursts', 'failover', {
    bursts: true,
    summary: 'like relays, with bursts of changes and one agent on a thin link',
  }),
  ...relayed('relay-uplink', 'failover', {
    uplink: true,
    summary: 'like relays, with agents that all lose the servers for a while',
  }),
  ...relayed('relay-congestion', 'congestion'),
  ...relayed('relay-removals', 'removals', { agents: 2 }),
  ...relayed('relay-roles', 'agents'),
  ...relayed('relay-rollouts', 'rollouts'),
  // Joins and leaves take this cluster across the limit, in both directions.
  ...relayed('relay-limit', 'membership', { agents: 2, directHosts: 5 }),
  divergence: DIVERGENCE,
  'relay-divergence': {
    ...DIVERGENCE,
    name: 'relay-divergence',
    summary: 'like divergence, with agents behind relays, which may all get the same change',
    agents: 4,
    directHosts: 3,
  },
  'lost-changes': {
    name: 'lost-changes',
    summary: 'a second cluster goes back to an earlier state, while its guests run on newer volumes',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    lostChanges: true,
    next: vmRead,
  },
  follows: {
    name: 'follows',
    summary: 'the cluster follows a branch with good and bad commits, while users approve, pause and interfere',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    follows: true,
    next: vmRead,
  },
  unattended: {
    name: 'unattended',
    summary: 'a follow is left alone with weekly commits, a sick guest, a host that is often off, and outages of Git',
    clients: 1,
    pauseMs: 10_000,
    membership: false,
    agents: 1,
    unattended: true,
    next: vmRead,
  },
  'mirror-backups': mirrorBackupWorkload(vmRead),
  ...ownDataWorkloads(vmRead),
  ...poolMoveWorkloads(vmRead),
  cordons: {
    name: 'cordons',
    summary: 'VMs that may fail over, while users cordon most hosts',
    clients: 2,
    pauseMs: 800,
    membership: false,
    cordons: true,
    next: (source) => vmWrite(source, 'running'),
  },
};
