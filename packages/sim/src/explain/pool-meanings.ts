/** What the rules about failing pools promise, and where to look when one is broken. */

/** By the name of the rule. */
export const POOL_MEANINGS = {
  'S7 removed-gone': {
    promise: 'A volume that the log calls removed is gone from the disk of its host.',
    broken:
      'The host took a pool that it could not read for an empty one. Look at when that pool failed or was mounted.',
    shows: ['clients', 'applies'],
  },
  'S7 pool-avoided': {
    promise: 'A pool that is known to have failed gets no new volumes or replicas.',
    broken: 'A placement ignored the failure. Look at the last report of that host, and at the entry after it.',
    shows: ['clients', 'applies'],
  },
  'S7 replica-host-replaced': {
    promise: 'Replicas leave a pool that stays failed or full, if another host can take them.',
    broken: 'The leader kept that host. Look at since when the log knows of the problem, and at the other hosts.',
    shows: ['entries', 'applies'],
  },
} as const;
