/**
 * Defines the workloads about rights: users, projects, collections, secrets and confined agents. Each flag adds a group
 * of simulated users; `Workload` describes them. `membership` says whether hosts join and leave during the run.
 */

import type { Workload } from './operation.ts';
import { nextInProjects } from './projects.ts';
import { vmRead } from './requests.ts';

export const ACCESS_WORKLOADS = {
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
  projects: {
    name: 'projects',
    summary: 'VMs in projects near their changing quotas; some turn out larger than requested',
    clients: 5,
    pauseMs: 300,
    membership: false,
    next: nextInProjects,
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
  'carried-secrets': {
    name: 'carried-secrets',
    summary: "like secrets, with VMs that take a host's files along when they move or fail over",
    clients: 1,
    pauseMs: 1_000,
    membership: false,
    agents: 2,
    secrets: 'carried',
    next: vmRead,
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
} satisfies Record<string, Workload>;
