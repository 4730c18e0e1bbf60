/** Planted bugs in the start order of VMs. */
import { bug, type Mutation } from './mutation.ts';

const CALM = { budget: 20, workload: 'start-order', profile: 'calm', hosts: 3, durationMs: 120_000 } as const;
const DARK = { ...CALM, profile: 'blackouts' } as const;
const PLANNED = { ...CALM, profile: 'power-offs', budget: 40, hosts: 5, durationMs: 240_000 } as const;

export const START_ORDER_MUTATIONS: readonly Mutation[] = [
  bug('ready-by-last-report', 'a report from before a power cut counts as proof that a predecessor is ready', DARK, {
    find: 'index !== undefined && readyIndex >= index',
    replace: 'true',
  }),
  bug(
    'order-only-once',
    'a VM waits only before its first start for a request',
    { ...CALM, profile: 'crashing' },
    {
      find: 'last?.startKey === startKey && last.isUsed !== true',
      replace: 'last?.startKey === startKey',
    },
  ),
  bug('booting-counts-as-ready', 'a predecessor on the same host counts as ready once it has a process', DARK, {
    find: 'const isWell = found.ready && ',
    replace: 'const isWell = ',
  }),
  bug('ready-never-confirmed', 'the host of a predecessor does not answer a VM that waits', CALM, {
    find: 'isServing ? readyIndexOf(state, vm) : undefined',
    replace: 'undefined',
  }),
  bug('order-without-limit', 'a VM waits forever for a predecessor that never gets ready', CALM, {
    find: 'awaited.length === 0 || nowMs >= sinceMs + limitMs(vm)',
    replace: 'awaited.length === 0',
  }),
  bug('only-short-cycles-refused', 'a cycle through other VMs is accepted', CALM, {
    find: '(one) => predecessorsOf(state, one));',
    replace: '() => []);',
  }),
  bug('stops-all-at-once', 'VMs that are stopped together shut down together', CALM, {
    find: 'isTurnedOff(vm) ? endingFirst(moment, vm, isTurnedOff) : []',
    replace: '[]',
  }),
  bug('other-hosts-not-awaited', 'a host that shuts down does not wait for the others to announce theirs', PLANNED, {
    find: 'shutdownIndex !== undefined || waitedMs < ANNOUNCEMENT_SECONDS * 1000;',
    replace: 'shutdownIndex !== undefined;',
  }),
  bug('quorum-leaves-first', 'a voter without guests powers off while others still wait for each other', PLANNED, {
    find: 'moment.isInformed && keepsQuorum(moment) && needsLog(moment)',
    replace: 'false',
  }),
];
