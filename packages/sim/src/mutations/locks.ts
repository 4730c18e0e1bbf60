/** Planted bugs of locks: in the log's decisions, in the leader's counting, and in answers to clients. */
import { bug, type Mutation } from './mutation.ts';

/** Workload, and a budget of seeds. */
const COMMON = { budget: 40, workload: 'locks' } as const;

/** The planted bugs of locks. */
export const LOCK_MUTATIONS: readonly Mutation[] = [
  bug('lock-limit-not-checked', 'a lock is given to everybody who asks', COMMON, {
    find: 'if (lock.holders.length < lock.slots) {',
    replace: 'if (lock.slots > 0) {',
  }),
  bug('lock-token-reused', 'who gets a slot from somebody gets the token too', COMMON, {
    find: 'holders.push({ ...next, renewedIndex: tx.index, token: tx.index,',
    replace:
      'holders.push({ ...next, renewedIndex: tx.index, token: lock.holders.find((one) => one.ticket === ticket)?.token ?? tx.index,',
  }),
  // This needs a renewal that the leader's disk delays.
  bug(
    'lock-expiry-base-not-compared',
    'a session ends although it was renewed meanwhile',
    { ...COMMON, budget: 60, profile: 'disk' },
    { find: 'claim?.renewedIndex !== renewedIndex) {', replace: 'claim === undefined || renewedIndex < 0) {' },
  ),
  bug(
    'lock-new-leader-does-not-wait',
    'a new leader takes every session for over',
    COMMON,
    {
      file: 'control/lock-expiry',
      find: 'seenAtMs: nowMs, sinceMs: null }',
      replace: 'seenAtMs: nowMs, sinceMs: this.#isNew ? nowMs - 2 * ttlMs : null }',
    },
    { file: 'control/lock-expiry', find: 'return decisions;', replace: 'this.#isNew = false;\n    return decisions;' },
    { file: 'control/lock-expiry', find: '  #version = -1;\n', replace: '  #version = -1;\n  #isNew = true;\n' },
    {
      file: 'control/lock-expiry',
      find: 'this.#state = undefined;',
      replace: 'this.#state = undefined;\n    this.#isNew = true;',
    },
  ),
  bug('lock-renewal-not-counted', 'the leader counts from the first claim, not from the last renewal', COMMON, {
    find: 'known?.renewedIndex === renewedIndex\n        ? known',
    replace: 'known !== undefined\n        ? { ...known, renewedIndex }',
  }),
  bug(
    'lock-clock-error-forgotten',
    'the leader ends sessions without a margin for clocks',
    { ...COMMON, budget: 200, profile: 'clocks' },
    { find: 'return ttlMs * (1 + LOCK_CLOCK_ERROR);', replace: 'return ttlMs * 0.8;' },
  ),
  bug(
    'lock-time-before-a-stall',
    'the leader counts from the time that it knew before it stood still',
    { ...COMMON, budget: 600, profile: 'clocks', hosts: 3, durationMs: 40_000 },
    { file: 'control/lock-expiry', find: 'seenAtMs: nowMs, sinceMs: null', replace: 'seenAtMs: nowMs, sinceMs: nowMs' },
  ),
  bug(
    'lock-never-expires',
    'the leader ends no session',
    { ...COMMON, budget: 10 },
    { find: 'if (session.sinceMs === null || ', replace: 'if (session.limitMs > 0 || ' },
  ),
];
