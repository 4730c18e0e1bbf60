/** Planted bugs in the reaction to a VM's process that ends on its own. */
import type { Mutation } from './mutation.ts';

/** Settings in which they show: guests that end soon after each start. */
const COMMON = { budget: 40, workload: 'restarts', profile: 'crashing', hosts: 3, durationMs: 60_000 } as const;

/** The planted bugs of restarts. */
export const RESTART_MUTATIONS: readonly Mutation[] = [
  {
    ...{ name: 'never-restarted-again', summary: 'a VM that is never to be restarted is', ...COMMON },
    rewrites: [
      {
        find: "if (policy === 'never' || (policy === 'on-failure' && clean)) {",
        replace: "if (policy !== 'always' && clean) {",
      },
    ],
  },
  {
    ...{ name: 'restart-limit-off-by-one', summary: 'n3x gives up one restart too late', ...COMMON },
    rewrites: [{ find: 'if (count >= maxRestarts) {', replace: 'if (count > maxRestarts) {' }],
  },
  {
    ...{ name: 'restarts-not-noted', summary: 'how often a VM was started again is not kept beside it', ...COMMON },
    rewrites: [
      {
        find: 'const again: DriverAction = { ...start, again: true };',
        replace: 'const again: DriverAction = { ...start };',
      },
    ],
  },
  {
    ...{ name: 'killed-is-forgiven', summary: 'whatever kills a VM is taken for the switch of its host', ...COMMON },
    rewrites: [
      {
        find: '(managed.startedGeneration ?? 0) >= wishGeneration(vm) ? lastExit : undefined;',
        replace:
          "(managed.startedGeneration ?? 0) >= wishGeneration(vm) && lastExit?.signal !== 'SIGKILL' ? lastExit : undefined;",
      },
    ],
  },
  {
    ...{ name: 'illness-by-the-wall-clock', summary: 'the wall clock tells how long a guest is unhealthy', ...COMMON },
    rewrites: [
      {
        find: 'workers.handle(input, this.#nowMs);',
        replace: "workers.handle(input, ['observed', 'driverDone'].includes(input.type) ? this.#wallMs : this.#nowMs);",
      },
      {
        find: '      nowMs,\n      bootMs: lease.nowMs,',
        replace: '      nowMs: wallMs,\n      bootMs: lease.nowMs,',
      },
    ],
  },
  {
    ...{ name: 'earlier-end-halts', summary: 'how a VM ended before its user restarted it still counts', ...COMMON },
    rewrites: [
      {
        find: 'if (managed === undefined || managed.restarts !== vm.restarts) return undefined;',
        replace: 'if (managed === undefined) return undefined;',
      },
    ],
  },
  {
    name: 'crash-is-ignored',
    summary: 'a guest that QEMU has stopped keeps its process',
    ...COMMON,
    rewrites: [{ find: 'if (observed?.runState !== undefined && isCrash(observed.runState))', replace: 'if (false)' }],
  },
  {
    name: 'pause-is-a-crash',
    summary: 'a guest that somebody has paused is killed',
    ...COMMON,
    rewrites: [{ find: 'if (ORDERED.has(runState)) {', replace: 'if (false) {' }],
  },
  {
    name: 'paused-guest-is-ill',
    summary: 'the time of a pause counts for a restart of an unhealthy guest',
    ...COMMON,
    rewrites: [
      { find: ' || observed.runState !== undefined) return 0;', replace: ') return 0;' },
      { find: 'vm.frozen !== true && vm.runState === undefined', replace: 'vm.frozen !== true' },
    ],
  },
  {
    name: 'stop-ignores-full-disk',
    summary: 'a stop does not wait for the writes that QEMU holds',
    ...COMMON,
    rewrites: [{ find: "stays ? 'held' : undefined;", replace: 'stays ? undefined : undefined;' }],
  },
  {
    name: 'force-outlasts-its-stop',
    summary: 'a reset also kills the next process',
    ...COMMON,
    rewrites: [{ find: 'managed.restarts < forced.restarts', replace: 'managed.restarts <= forced.restarts' }],
  },
];
