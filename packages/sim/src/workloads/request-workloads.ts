/**
 * Defines the workloads that test the log: writes, reads, locks, and changes of the members. {@link Workload} explains
 * the fields. `membership` lets hosts join and leave, and `next` draws a client's next operation.
 */

import type { Workload } from './operation.ts';
import { chooseVm, conditional, LARGE, mixed, token, tokenRead, vmRead, vmWrite } from './requests.ts';

export const REQUEST_WORKLOADS = {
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
  idle: {
    name: 'idle',
    summary: 'almost no load: a read every few seconds',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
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
} satisfies Record<string, Workload>;
