/**
 * How long a VM waits for its lost host before it continues from a replica by itself. A cable, a reboot or a slow disk must not
 * cost writes. The times are of the wall clock, so that every host can show them. The leader counts on from them
 * with its monotonic clock. Safety does not depend on them.
 */
import type { Host } from '../../model/host/host.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';
import { dataHostId } from './replicas.ts';

/** A host gets this many times the usual wait if it is likely to come back. */
export const LONG_WAIT_FACTOR = 5;
/** Time in ms after an outage within which the cluster finds a host missing that has not come back with the others. */
const MISSING_MS = 30_000;

/** Why a VM waits. `lost`: its host may come back. `heard`: its host is slow, but alive. `outage`: the whole cluster was down. */
export type WaitCause = 'lost' | 'heard' | 'outage';

/** The rest of a wait. */
export interface Wait {
  readonly leftMs: number;
  readonly cause: WaitCause;
}

/** Gives the time in ms since a reading of the wall clock. */
export type AgeOf = (stampMs: number) => number;

/** Ages by the wall clock alone. A clock that was set back must not make a VM wait for days. */
export function wallAge(wallMs: number): AgeOf {
  return (stampMs) => Math.abs(wallMs - stampMs);
}

/** Whether a user has given the host up. */
function isGivenUp({ drain, membership }: Host): boolean {
  return drain?.mode === 'evacuate' || membership === 'leaving' || membership === 'lost';
}

/** The wait of a VM whose failover would lose writes. Undefined when it is over. */
export function waitForHost(state: ClusterState, vm: Vm, ageOf: AgeOf): Wait | undefined {
  const { settings, resumedAtMs } = state.cluster ?? {};
  const host = state.host(dataHostId(vm));
  if (host === undefined || isGivenUp(host) || vm.leaseEndedAtMs === undefined) return undefined;
  const usualMs = (settings?.replicaWaitSeconds ?? 0) * 1000;
  const from = (atMs: number, factor: number, cause: WaitCause): Wait => ({
    leftMs: factor * usualMs - ageOf(atMs),
    cause,
  });
  // A host may have been there without being able to run the VM. Its absence counts only from when it went.
  const sinceMs = Math.max(vm.leaseEndedAtMs, host.reachableSinceMs);
  const own = host.trouble === undefined ? from(sinceMs, 1, 'lost') : from(sinceMs, LONG_WAIT_FACTOR, 'heard');
  const isLate = resumedAtMs !== undefined && host.reachableSinceMs <= resumedAtMs + MISSING_MS;
  const afterOutage = isLate ? from(resumedAtMs, LONG_WAIT_FACTOR, 'outage') : own;
  const longest = afterOutage.leftMs > own.leftMs ? afterOutage : own;
  return longest.leftMs > 0 ? longest : undefined;
}
