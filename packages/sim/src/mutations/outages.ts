/** Planted bugs that make n3x the cause of an outage, and those that the remedies could bring. */
import { bug, type Mutation } from './mutation.ts';

/** One long fault at a time. */
const SINGLE = { budget: 60, workload: 'failover', profile: 'one-by-one', hosts: 3, durationMs: 120_000 } as const;
/** Hosts that are away for longer than a lease. */
const AWAY = { budget: 60, workload: 'failover', profile: 'leases', hosts: 3, durationMs: 45_000 } as const;
/** One host, which others join. */
const GROWING = { ...AWAY, profile: 'growing', hosts: 1, budget: 120, durationMs: 90_000 } as const;
const GRACE = { ...AWAY, workload: 'grace', hosts: 5, budget: 120 } as const;

/** The planted bugs of rule L2. */
export const OUTAGE_MUTATIONS: readonly Mutation[] = [
  bug('freeze-since-noticed', 'a freeze counts from when its daemon has seen it', AWAY, {
    find: '{ uid: managed.uid, fromMs: frozenAtMs }',
    replace: '{ uid: managed.uid, fromMs: this.#nowMs }',
  }),
  bug(
    'outlook-without-grace',
    'a situation promises a start before the grace period is over',
    { ...SINGLE, workload: 'grace' },
    { find: 'resetWaitMs(settings, host) + graceSecondsOf(vm, host) * 1000)', replace: 'resetWaitMs(settings, host))' },
  ),
  bug('watchdog-kills', 'the fencing watchdog kills VMs that it could freeze', AWAY, {
    find: 'isWatched(vm) ? graceMsOnHost',
    replace: 'false ? graceMsOnHost',
  }),
  bug('thaw-of-what-is-gone', 'a host thaws a VM that another host has got', AWAY, {
    find: 'if (!isExpected) clearOrphan(pass, found);',
    replace:
      'if (!isExpected && found.frozen) pass.result.thaw.push(found.name);\n  if (!isExpected) clearOrphan(pass, found);',
  }),
  bug(
    'return-under-new-epoch',
    'a VM that comes back to its host is started again',
    { ...AWAY, workload: 'crowded' },
    { find: 'formerEpoch(vm, host.id) ?? tx.index;', replace: 'tx.index;' },
  ),
  bug(
    'return-not-awaited',
    'a host ends a frozen VM that no other host has taken',
    { ...AWAY, workload: 'crowded' },
    { find: ' || awaitsReturn(pass, found)) return;', replace: ') return;' },
  ),
  bug(
    'unseen-freeze-ends-vm',
    'a host that was stalled ends its VMs before it sees that they are frozen',
    { ...SINGLE, workload: 'cordons' },
    { find: 'return nowMs - sinceMs < SEEN_FROZEN_MS;', replace: 'return false;' },
  ),
  bug(
    'woken-leader-takes-vms',
    'a leader that was stalled takes the VMs of all hosts at once',
    { ...SINGLE, hosts: 2, budget: 120 },
    { find: 'nowMs - this.#nowMs > STALL_MS', replace: 'false' },
  ),
  bug(
    'return-is-new-placement',
    'a cordon ends a frozen VM that no other host has taken',
    { ...AWAY, workload: 'lasting-cordons' },
    { find: 'return isEmptied(host);', replace: 'return true;' },
  ),
  bug(
    'mirrored-guest-killed',
    'the fencing watchdog kills guests on mirrors',
    { ...AWAY, workload: 'drbd' },
    {
      find: 'isWatched(vm) ? graceMsOnHost',
      replace: 'isWatched(vm) && !vm.volumes?.some(({ mirror }) => mirror) ? graceMsOnHost',
    },
  ),
  bug('dead-watchdog-not-backed', 'n3xd leaves the freeze to a fencing watchdog that is dead or late', SINGLE, {
    find: 'this.#parts.fence.enforce();',
    replace: 'void 0;',
  }),
  bug(
    'reset-not-awaited',
    "the leader does not wait for the watchdog of a host's kernel",
    { ...SINGLE, profile: 'resets' },
    { find: ' + resetWaitMs(state.cluster?.settings, host);', replace: ';' },
  ),
  bug(
    'single-host-freezes',
    'the only host of a cluster freezes its VMs',
    { ...AWAY, hosts: 1 },
    { find: 'if (!isSingleHost(state)) return endMs;', replace: 'if (state.index >= 0) return endMs;' },
  ),
  bug('unfenced-host-shares-vote', 'others get votes while the first host has no deadline', GROWING, {
    find: 'if (view.isUnfenced === true && voters.length === 1) return [];',
    replace: '',
  }),
  bug('leader-keeps-hanging-disk', 'a leader whose disk hangs stays in office', SINGLE, {
    find: 'return isLeader && isDiskSlow &&',
    replace: 'return false && isDiskSlow &&',
  }),
  bug('lease-for-host-behind', 'a host that cannot use its lease goes on getting one', SINGLE, {
    find: 'if (this.#control.keepingUp.isBehind(from)) return;',
    replace: '',
  }),
  bug('heard-is-reachable', 'a host that is heard but falls behind gets its VMs back', SINGLE, {
    find: "if (behind !== undefined) return behind === 'unknown' ? undefined : behind;",
    replace: '',
  }),
  bug('broken-watchdog-keeps-vms', 'a host that cannot arm its fencing watchdog renews its lease', SINGLE, {
    find: ' || this.#shouldLetExpire(state) ?',
    replace: ' ?',
  }),
  bug(
    'only-voter-shuts-down',
    'the only voter keeps its vote when it shuts down',
    { ...SINGLE, hosts: 2 },
    { find: 'if (state.host(hostId)?.shutdownIndex !== undefined) return true;', replace: '' },
  ),
  bug('shutdown-unannounced', 'a host that shuts down relies on its normal lease', SINGLE, {
    find: "const isShutdown = cause === 'shutdown';",
    replace: 'const isShutdown = false;',
  }),
  bug(
    'quorum-loss-unprepared',
    'a host takes no longer lease when the quorum is about to go',
    { ...SINGLE, hosts: 2 },
    { find: "if (losesQuorum(state, voters)) return 'quorum';", replace: '' },
  ),
  bug(
    'replica-used-at-shutdown',
    'an orderly shutdown costs a VM its last writes',
    { ...AWAY, workload: 'replicated', profile: 'one-by-one', hosts: 5, durationMs: 90_000 },
    { find: 'from?.reachable === true || isPlanned;', replace: 'from?.reachable === true;' },
  ),
  bug(
    'data-host-lost-at-shutdown',
    'a VM loses its place while its host reboots',
    { ...SINGLE, workload: 'replicated' },
    { find: 'if (awaitsBoot(vm, host)) continue;', replace: '' },
  ),
  bug(
    'never-alone',
    'a host without a quorum restarts no VM',
    { ...SINGLE, budget: 300 },
    { find: 'const alone = !current && this.#alone.mayAct;', replace: 'const alone = false;' },
  ),
  bug(
    'guests-off-too-early',
    'a host gives its lease back while its guests shut down',
    { ...AWAY, profile: 'shutdowns' },
    {
      find: 'if (this.#areGuestsOff && situation.current) this.#release(situation);',
      replace: 'if (situation.current) this.#release(situation);',
    },
    { find: 'runsAlone || this.#shouldLetExpire(state) ?', replace: "this.#restart.state === 'held' ?" },
  ),
  bug('grace-shortened-at-once', 'a shorter grace counts before the host knows of it', GRACE, {
    find: 'return isShorter ? { formerGraceSeconds: seconds } : {};',
    replace: 'return {};',
  }),
  bug('grace-skipped-by-evacuation', 'an evacuation takes a VM that runs on in its grace', GRACE, {
    find: 'isWaived = drain?.isOff === true',
    replace: "isWaived = drain?.mode === 'evacuate'",
  }),
  bug(
    'grace-within-restart-lease',
    'a grace counts from the last normal lease',
    { ...GRACE, profile: 'restarting' },
    { find: 'if (restarting !== undefined) this.#promisedMs.set(id, this.#nowMs);', replace: '' },
  ),
];
