/**
 * Runs a trial: it inflicts one fault on an idle fleet (a large simulated cluster), and checks that the fleet recovers.
 */
import type { RunResult } from '../run-types.ts';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { FleetFault } from './faults.ts';
import { Fleet, type FleetOptions } from './fleet.ts';
import type { FleetHost } from './host.ts';
import type { LeaseWatch } from './lease-watch.ts';

/**
 * Time in ms after the end of a fault by which every agent must hold its lease, and for how long the agent must then
 * keep it.
 */
const RECOVERY_MS = 60_000;
const KEPT_MS = 30_000;

export const RECOVERS = rule('L1 fleet-recovers', {
  summary: 'every living agent of a fleet has its lease within 60 s after a fault, and keeps it',
  broken: 'The work of recovering keeps the overload going. Compare the handshakes and the entries with a good run.',
  shows: [],
});
export const SPARED = rule('L2 fleet-spared', {
  summary: 'an agent of a fleet that a fault has not touched keeps its lease',
  broken:
    'Other work has delayed its renewals, or the entries that its grants need. Look at its link and at its relay.',
  shows: [],
});

/** What a fault has cost. */
export interface TrialResult {
  readonly violation?: RunResult['violation'];
  /** Seconds from the end of the fault until the last agent has got a lease that it kept. */
  readonly recoverySeconds: number;
  /** Counts from the start of the fault on. `lapses` are leases that ended. */
  readonly lapses: number;
  readonly handshakes: number;
  readonly entries: number;
  readonly elections: number;
  /** The highest share of a core that a server has used in one second. */
  readonly busiest: number;
}

function totalsOf(fleet: Fleet) {
  return {
    handshakes: fleet.servers.reduce((sum, { handshakes }) => sum + handshakes, 0),
    entries: fleet.state.index,
    elections: Math.max(...fleet.servers.map(({ loop }) => loop?.status.term ?? 0)),
  };
}

/** Throws a violation of the rule `name` if `fails` is true for the lease of any host. */
function assertLeases(
  name: string,
  hosts: readonly FleetHost[],
  fails: (lease: LeaseWatch) => boolean,
  what: string,
): void {
  const failed = hosts.filter(({ lease }) => fails(lease));
  const [first] = failed;
  if (first !== undefined) throw new Violation(name, `${failed.length} agents ${what}, such as n${first.id}`);
}

/** Runs a new fleet until its agents have their final relays. */
function settle(fleet: Fleet): void {
  fleet.run(20_000 + fleet.state.hostCount * 105);
  const { nowMs } = fleet.time;
  const fails = (lease: LeaseWatch): boolean => lease.untilMs < nowMs || lease.lapses(0, nowMs) > 0;
  assertLeases(RECOVERS, fleet.agents, fails, 'did not get and keep a lease after the first start');
}

/** Runs one trial. The same options give the same result. */
export function tryFleet(fault: FleetFault, options: FleetOptions): TrialResult {
  let result: TrialResult = { recoverySeconds: 0, lapses: 0, handshakes: 0, entries: 0, elections: 0, busiest: 0 };
  const fleet = new Fleet(options);
  try {
    settle(fleet);
    const before = totalsOf(fleet);
    const touched = new Set(fault.inflict(fleet));
    const endedMs = fleet.time.nowMs;
    const recovery = watchRecovery(fleet);
    const { nowMs } = fleet.time;
    const living = fleet.agents.filter(({ loop }) => loop !== undefined);
    const after = totalsOf(fleet);
    result = {
      ...recovery,
      lapses: living.reduce((sum, { lease }) => sum + lease.lapses(0, nowMs), 0),
      handshakes: after.handshakes - before.handshakes,
      entries: after.entries - before.entries,
      elections: after.elections - before.elections,
    };
    const isLate = (lease: LeaseWatch): boolean => lease.untilMs < nowMs || lease.sinceMs > endedMs + RECOVERY_MS;
    assertLeases(RECOVERS, living, isLate, 'had no lease 60 s after the fault or later');
    const spared = living.filter((host) => !touched.has(host));
    assertLeases(SPARED, spared, (lease) => lease.lapses(0, nowMs) > 0, 'lost their leases without a fault');
    assertLeases(
      RECOVERS,
      living,
      (lease) => lease.lapses(endedMs, nowMs) > 0,
      'lost a lease that they got after the fault',
    );
    return result;
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    return { ...result, violation: { rule: error.rule, message: error.message, atMs: fleet.time.nowMs } };
  }
}

/** Runs the fleet second by second after a fault, and measures the time to recover and the peak load of the servers. */
function watchRecovery(fleet: Fleet): Pick<TrialResult, 'recoverySeconds' | 'busiest'> {
  const found = { recoverySeconds: 0, busiest: 0 };
  const idleTimes = (): number[] => fleet.servers.map(({ processor }) => processor.idleMs);
  for (let second = 1; second <= (RECOVERY_MS + KEPT_MS) / 1_000; second++) {
    const before = idleTimes();
    fleet.run(1_000);
    const shares = idleTimes().map((idleMs, at) => 1 - (idleMs - (before[at] ?? 0)) / 1_000);
    found.busiest = Math.max(found.busiest, ...shares);
    if (fleet.unleased.length > 0) found.recoverySeconds = second + 1;
  }
  return found;
}
