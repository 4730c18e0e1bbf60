/**
 * Lists all workloads by name, and derives variants with relays or under load. {@link Workload} explains the fields.
 */

import { assert } from '@n3x/core/base/assert';
import { ACCESS_WORKLOADS } from './access-workloads.ts';
import { HOST_WORKLOADS } from './host-workloads.ts';
import { mirrorBackupWorkload } from './mirror-copies.ts';
import { mirrorWorkloads } from './mirror-workloads.ts';
import { needsWorkloads } from './needs.ts';
import type { Workload } from './operation.ts';
import { ownDataWorkloads } from './own-data.ts';
import { poolMoveWorkloads } from './pool-moves.ts';
import { REQUEST_WORKLOADS } from './request-workloads.ts';
import { vmRead, vmWrite } from './requests.ts';
import { SNAPSHOT_WORKLOADS } from './snapshot-workloads.ts';
import { STORAGE_WORKLOADS } from './storage-workloads.ts';
import { twinWorkloads } from './twins.ts';
import { VM_WORKLOADS } from './vm-workloads.ts';

/**
 * The workloads whose clusters need no relays. A seed picks a workload by its position, so add new workloads only at
 * the end of {@link WORKLOADS}.
 */
const WITHOUT_RELAYS: Readonly<Record<string, Workload>> = {
  mixed: REQUEST_WORKLOADS.mixed,
  writes: REQUEST_WORKLOADS.writes,
  vms: VM_WORKLOADS.vms,
  failover: VM_WORKLOADS.failover,
  grace: VM_WORKLOADS.grace,
  conditional: REQUEST_WORKLOADS.conditional,
  tokens: REQUEST_WORKLOADS.tokens,
  membership: REQUEST_WORKLOADS.membership,
  locks: REQUEST_WORKLOADS.locks,
  networks: HOST_WORKLOADS.networks,
  adoption: VM_WORKLOADS.adoption,
  sets: VM_WORKLOADS.sets,
  services: VM_WORKLOADS.services,
  sources: VM_WORKLOADS.sources,
  vouching: ACCESS_WORKLOADS.vouching,
  healing: REQUEST_WORKLOADS.healing,
  crowded: VM_WORKLOADS.crowded,
  outgrowing: VM_WORKLOADS.outgrowing,
  ruled: VM_WORKLOADS.ruled,
  restarts: VM_WORKLOADS.restarts,
  moves: VM_WORKLOADS.moves,
  rollouts: HOST_WORKLOADS.rollouts,
  hooks: HOST_WORKLOADS.hooks,
  upkeep: HOST_WORKLOADS.upkeep,
  'upkeep-hooks': HOST_WORKLOADS['upkeep-hooks'],
  'upkeep-one-voter': HOST_WORKLOADS['upkeep-one-voter'],
  slots: HOST_WORKLOADS.slots,
  projects: ACCESS_WORKLOADS.projects,
  volumes: STORAGE_WORKLOADS.volumes,
  reinstalls: STORAGE_WORKLOADS.reinstalls,
  copies: STORAGE_WORKLOADS.copies,
  attaching: STORAGE_WORKLOADS.attaching,
  reads: REQUEST_WORKLOADS.reads,
  alone: REQUEST_WORKLOADS.alone,
  access: ACCESS_WORKLOADS.access,
  agents: ACCESS_WORKLOADS.agents,
  collections: ACCESS_WORKLOADS.collections,
  secrets: ACCESS_WORKLOADS.secrets,
  ...SNAPSHOT_WORKLOADS,
  idle: REQUEST_WORKLOADS.idle,
  'snapshot-quotas': STORAGE_WORKLOADS['snapshot-quotas'],
  'replica-quotas': STORAGE_WORKLOADS['replica-quotas'],
  notifications: HOST_WORKLOADS.notifications,
  installs: HOST_WORKLOADS.installs,
  reservations: VM_WORKLOADS.reservations,
  'start-order': VM_WORKLOADS['start-order'],
  devices: VM_WORKLOADS.devices,
  live: VM_WORKLOADS.live,
  switches: VM_WORKLOADS.switches,
  pending: VM_WORKLOADS.pending,
  protected: STORAGE_WORKLOADS.protected,
  clones: STORAGE_WORKLOADS.clones,
  'snapshot-pools': STORAGE_WORKLOADS['snapshot-pools'],
  'replica-pools': STORAGE_WORKLOADS['replica-pools'],
  'replica-stops': STORAGE_WORKLOADS['replica-stops'],
  'secret-hosts': ACCESS_WORKLOADS['secret-hosts'],
  'carried-secrets': ACCESS_WORKLOADS['carried-secrets'],
  ...mirrorWorkloads(vmRead),
  images: STORAGE_WORKLOADS.images,
  'image-losses': STORAGE_WORKLOADS['image-losses'],
  congestion: REQUEST_WORKLOADS.congestion,
  removals: REQUEST_WORKLOADS.removals,
  shaping: HOST_WORKLOADS.shaping,
  'stuck-sets': VM_WORKLOADS['stuck-sets'],
};

/** Returns a variant of the workload named `baseName`, with four agents that use relays. */
function relayVariant(name: string, baseName: string, overrides: Partial<Workload> = {}): Record<string, Workload> {
  const base = WITHOUT_RELAYS[baseName];
  assert(base !== undefined, `there is a workload ${baseName}`);
  const summary = `like ${baseName}, with agents that use relays as in a large cluster`;
  return { [name]: { ...base, name, summary, agents: 4, directHosts: 3, ...overrides } };
}

/**
 * Returns a variant of the workload named `baseName`, whose hosts always work as under load: they do whatever can wait
 * only once per tick.
 */
function loadedVariant(baseName: string): Record<string, Workload> {
  const name = `loaded-${baseName}`;
  const base = WITHOUT_RELAYS[baseName];
  assert(base !== undefined, `there is a workload ${baseName}`);
  return {
    [name]: { ...base, name, summary: `like ${baseName}, with hosts that always work as under load`, isLoaded: true },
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
  ...WITHOUT_RELAYS,
  ...loadedVariant('writes'),
  ...loadedVariant('failover'),
  ...loadedVariant('membership'),
  ...relayVariant('relays', 'failover'),
  ...relayVariant('relay-clients', 'mixed'),
  ...relayVariant('relay-bursts', 'failover', {
    bursts: true,
    summary: 'like relays, with bursts of changes and one agent on a thin link',
  }),
  ...relayVariant('relay-uplink', 'failover', {
    uplink: true,
    summary: 'like relays, with agents that all lose the servers for a while',
  }),
  ...relayVariant('relay-congestion', 'congestion'),
  ...relayVariant('relay-removals', 'removals', { agents: 2 }),
  ...relayVariant('relay-roles', 'agents'),
  ...relayVariant('relay-rollouts', 'rollouts'),
  // Joins and leaves take this cluster across the size at which agents use relays, in both directions.
  ...relayVariant('relay-limit', 'membership', { agents: 2, directHosts: 5 }),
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
  ...twinWorkloads(vmRead),
  ...needsWorkloads(vmRead),
  ...poolMoveWorkloads(vmRead),
  'ignored-stops': VM_WORKLOADS['ignored-stops'],
  cordons: {
    name: 'cordons',
    summary: 'VMs that may fail over, while users cordon most hosts',
    clients: 2,
    pauseMs: 800,
    membership: false,
    cordons: { pauseMs: 1_500, uncordonOneIn: 6 },
    next: (source) => vmWrite(source, 'running'),
  },
  deploys: {
    name: 'deploys',
    summary: 'hosts hand over the guests of their configurations, in any order, and boot old generations',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    deploys: true,
    data: 'replicas',
    next: vmRead,
  },
  'lasting-cordons': {
    name: 'lasting-cordons',
    summary: 'like cordons, with VMs that seldom change and hosts that nearly all stay cordoned',
    clients: 2,
    pauseMs: 2_000,
    membership: false,
    cordons: { pauseMs: 500, uncordonOneIn: 20 },
    next: (source) => vmWrite(source, 'running'),
  },
  'late-adoptions': {
    name: 'late-adoptions',
    summary: 'guests that may fail over, whose own data is to become volumes just when their host fails',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    ownData: true,
    lateAdoptions: true,
    data: 'replicas',
    next: vmRead,
  },
};
