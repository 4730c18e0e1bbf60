/** Planted bugs in the reaction to a VM's process that ends on its own. */
import { bug, type Mutation } from './mutation.ts';

/** Settings in which they show: guests that end soon after each start. */
const COMMON = { budget: 40, workload: 'restarts', profile: 'crashing', hosts: 3, durationMs: 60_000 } as const;

/** The planted bugs of restarts. */
export const RESTART_MUTATIONS: readonly Mutation[] = [
  bug('never-restarted-again', 'a VM that is never to be restarted is', COMMON, {
    find: "if (policy === 'never' || (policy === 'on-failure' && clean)) {",
    replace: "if (policy !== 'always' && clean) {",
  }),
  bug('restart-limit-off-by-one', 'n3x gives up one restart too late', COMMON, {
    find: 'if (count >= maxRestarts) {',
    replace: 'if (count > maxRestarts) {',
  }),
  bug('restarts-not-noted', 'how often a VM was started again is not kept beside it', COMMON, {
    find: 'const again: DriverAction = { ...start, again: true };',
    replace: 'const again: DriverAction = { ...start };',
  }),
  bug('killed-is-forgiven', 'whatever kills a VM is taken for the fencing watchdog of its host', COMMON, {
    find: '(managed.startedGeneration ?? 0) >= requestedGeneration(vm) ? lastExit : undefined;',
    replace:
      "(managed.startedGeneration ?? 0) >= requestedGeneration(vm) && lastExit?.signal !== 'SIGKILL' ? lastExit : undefined;",
  }),
  bug(
    'illness-by-the-wall-clock',
    'the wall clock tells how long a guest is unhealthy',
    COMMON,
    {
      find: 'workers.handle(input, this.#nowMs);',
      replace: "workers.handle(input, ['observed', 'driverDone'].includes(input.type) ? this.#wallMs : this.#nowMs);",
    },
    { find: '      nowMs,\n      bootMs: lease.nowMs,', replace: '      nowMs: wallMs,\n      bootMs: lease.nowMs,' },
  ),
  bug('earlier-end-halts', 'how a VM ended before its user restarted it still counts', COMMON, {
    find: 'if (managed === undefined || managed.restarts !== vm.restarts) return undefined;',
    replace: 'if (managed === undefined) return undefined;',
  }),
  bug('crash-is-ignored', 'a guest that QEMU has stopped keeps its process', COMMON, {
    find: 'if (observed?.runState !== undefined && isCrash(observed.runState))',
    replace: 'if (false)',
  }),
  bug('pause-is-a-crash', 'a guest that somebody has paused is killed', COMMON, {
    find: 'if (ORDERED.has(runState)) {',
    replace: 'if (false) {',
  }),
  bug(
    'paused-guest-is-ill',
    'the time of a pause counts for a restart of an unhealthy guest',
    COMMON,
    { find: ' || observed.runState !== undefined) return 0;', replace: ') return 0;' },
    { find: 'vm.frozen !== true && vm.runState === undefined', replace: 'vm.frozen !== true' },
  ),
  bug('stop-ignores-full-disk', 'a stop does not wait for the writes that QEMU holds', COMMON, {
    find: "stays ? 'held' : undefined;",
    replace: 'stays ? undefined : undefined;',
  }),
  bug('force-outlasts-its-stop', 'a reset also kills the next process', COMMON, {
    find: 'managed.restarts < forced.restarts',
    replace: 'managed.restarts <= forced.restarts',
  }),
];
