/** Planted bugs that make n3x the cause of an outage, and those that the remedies could bring. */
import type { Mutation } from './mutation.ts';

/** One long fault at a time. */
const SINGLE = { budget: 60, workload: 'failover', profile: 'one-by-one', hosts: 3, durationMs: 120_000 } as const;
/** Hosts that are away for longer than a lease. */
const AWAY = { budget: 60, workload: 'failover', profile: 'leases', hosts: 3, durationMs: 45_000 } as const;
const GRACE = { ...AWAY, workload: 'grace', hosts: 5, budget: 120 } as const;

/** The planted bugs of rule L2. */
export const OUTAGE_MUTATIONS: readonly Mutation[] = [
  {
    ...{ name: 'switch-kills', summary: "the dead-man's switch kills VMs that it could freeze", ...AWAY },
    rewrites: [{ find: 'inForce(state, 6) && freezes(vm);', replace: 'false;' }],
  },
  {
    ...{ name: 'thaw-of-what-is-gone', summary: 'a host thaws a VM that another host has got', ...AWAY },
    rewrites: [
      {
        find: '    if (!isExpected) clear(found);',
        replace: '    if (!isExpected && found.frozen) thaw.push(found.name);\n    if (!isExpected) clear(found);',
      },
    ],
  },
  {
    ...{ name: 'return-under-new-epoch', summary: 'a VM that comes back to its host is started again', ...AWAY },
    workload: 'crowded',
    rewrites: [{ find: 'formerEpoch(vm, host.id) ?? tx.index;', replace: 'tx.index;' }],
  },
  {
    ...{ name: 'return-not-awaited', summary: 'a host ends a frozen VM that no other host has taken', ...AWAY },
    workload: 'crowded',
    rewrites: [{ find: ' || awaitsReturn(state, hostId, found)) return;', replace: ') return;' }],
  },
  {
    ...{ name: 'leader-keeps-hanging-disk', summary: 'a leader whose disk hangs stays in office', ...SINGLE },
    rewrites: [{ find: 'return isLeader && isDiskSlow &&', replace: 'return false && isDiskSlow &&' }],
  },
  {
    ...{ name: 'lease-for-host-behind', summary: 'a host that cannot use its lease goes on getting one', ...SINGLE },
    rewrites: [{ find: 'if (this.#control.keepingUp.isBehind(from)) return;', replace: '' }],
  },
  {
    ...{ name: 'heard-is-reachable', summary: 'a host that is heard but falls behind gets its VMs back', ...SINGLE },
    rewrites: [{ find: "if (behind !== undefined) return behind === 'unknown' ? undefined : behind;", replace: '' }],
  },
  {
    ...{ name: 'broken-switch-keeps-vms', summary: 'a host that cannot arm its switch renews its lease', ...SINGLE },
    rewrites: [{ find: ' || this.#givesUp(state) ?', replace: ' ?' }],
  },
  {
    ...{ name: 'only-voter-shuts-down', summary: 'the only voter keeps its vote when it shuts down', ...SINGLE },
    hosts: 2,
    rewrites: [{ find: 'if (state.host(hostId)?.shutdownIndex !== undefined) return true;', replace: '' }],
  },
  {
    ...{ name: 'shutdown-unannounced', summary: 'a host that shuts down relies on its normal lease', ...SINGLE },
    rewrites: [{ find: "const isShutdown = cause === 'shutdown' &&", replace: 'const isShutdown = false &&' }],
  },
  {
    ...{
      name: 'quorum-loss-unprepared',
      summary: 'a host takes no longer lease when the quorum is about to go',
      ...SINGLE,
    },
    hosts: 2,
    rewrites: [{ find: "if (losesQuorum(state, voters)) return 'quorum';", replace: '' }],
  },
  {
    ...{ name: 'replica-used-at-shutdown', summary: 'an orderly shutdown costs a VM its last writes', ...AWAY },
    ...{ workload: 'replicated', profile: 'one-by-one', hosts: 5, durationMs: 90_000 },
    rewrites: [{ find: 'from?.reachable === true || isPlanned;', replace: 'from?.reachable === true;' }],
  },
  {
    ...{ name: 'data-host-lost-at-shutdown', summary: 'a VM loses its place while its host reboots', ...SINGLE },
    workload: 'replicated',
    rewrites: [{ find: 'if (awaitsBoot(vm, host)) continue;', replace: '' }],
  },
  {
    ...{ name: 'never-alone', summary: 'a host without a quorum restarts no VM', ...SINGLE, budget: 300 },
    rewrites: [{ find: 'const alone = !current && this.#alone.mayAct;', replace: 'const alone = false;' }],
  },
  {
    ...{ name: 'guests-off-too-early', summary: 'a host gives its lease back while its guests shut down', ...AWAY },
    profile: 'shutdowns',
    rewrites: [
      {
        find: 'if (this.#areGuestsOff && look.current) this.#release(look);',
        replace: 'if (look.current) this.#release(look);',
      },
      { find: 'runsAlone || this.#givesUp(state) ?', replace: "this.#restart.state === 'held' ?" },
    ],
  },
  {
    ...{ name: 'grace-shortened-at-once', summary: 'a shorter grace counts before the host knows of it', ...GRACE },
    rewrites: [{ find: 'return isShorter && inForce(state, 6) ?', replace: 'return false ?' }],
  },
  {
    ...{ name: 'grace-skipped-by-evacuation', summary: 'an evacuation takes a VM that runs on in its grace', ...GRACE },
    rewrites: [{ find: 'inForce(state, 6) ? drain?.isOff === true : drain', replace: 'drain' }],
  },
  {
    ...{ name: 'grace-within-restart-lease', summary: 'a grace counts from the last normal lease', ...GRACE },
    profile: 'restarting',
    rewrites: [{ find: 'if (restarting !== undefined) this.#promisedMs.set(id, this.#nowMs);', replace: '' }],
  },
];
