/**
 * Computes how long a VM waits for its lost host before it fails over to a replica automatically. A pulled cable, a
 * reboot or a slow disk must not cost writes.
 *
 * The times are wall-clock times, so that every host can show them. The leader continues counting from them with its
 * monotonic clock. Safety does not depend on them.
 */
import { replicaWaitSeconds } from '../../model/cluster/replica-wait.ts';
import type { Host } from '../../model/host/host.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';
import { dataHostId } from './replicas.ts';

/** A host gets this many times the usual wait if it is likely to come back. */
export const LONG_WAIT_FACTOR = 5;
/**
 * A host that is marked unreachable up to this many ms after an outage of the whole cluster counts as not having come
 * back from it.
 */
const OUTAGE_RETURN_MS = 30_000;

/**
 * Why a VM waits. `lost`: its host may come back. `heard`: its host is slow, but alive. `outage`: the whole cluster was
 * down.
 */
export type WaitCause = 'lost' | 'heard' | 'outage';

/** The remaining time of a wait, and its cause. */
export interface Wait {
  readonly leftMs: number;
  readonly cause: WaitCause;
}

/** Gives the time in ms since a reading of the wall clock. */
export type AgeOf = (atWallMs: number) => number;

/**
 * Returns an {@link AgeOf} that uses only the wall clock. It takes the absolute difference, so that a clock that was
 * set back cannot make a VM wait for days.
 */
export function wallAge(wallMs: number): AgeOf {
  return (stampMs) => Math.abs(wallMs - stampMs);
}

/**
 * Whether a user has given the host up: it is evacuated, leaves the cluster, or was left out of a recovery (`lost`).
 */
function isGivenUp({ drain, membership }: Host): boolean {
  return drain?.mode === 'evacuate' || membership === 'leaving' || membership === 'lost';
}

/**
 * Returns how much longer a VM waits for its host before a failover that would lose writes. Undefined when the wait is
 * over.
 */
export function waitForHost(state: ClusterState, vm: Vm, ageOf: AgeOf): Wait | undefined {
  const { settings, resumedAtMs } = state.cluster ?? {};
  const host = state.host(dataHostId(vm));
  if (host === undefined || isGivenUp(host)) return undefined;
  const usualMs = replicaWaitSeconds(settings) * 1000;
  const waitFrom = (atMs: number, factor: number, cause: WaitCause): Wait => ({
    leftMs: factor * usualMs - ageOf(atMs),
    cause,
  });
  // The host may have stayed reachable after the lease ended, without being able to run the VM. The wait starts at the
  // later of the two events.
  const sinceMs = Math.max(vm.leaseEndedAtMs ?? 0, host.reachableSinceMs);
  // `trouble` is set when the host counts as unreachable although its messages reach the leader.
  const hostWait =
    host.trouble === undefined ? waitFrom(sinceMs, 1, 'lost') : waitFrom(sinceMs, LONG_WAIT_FACTOR, 'heard');
  // `resumedAtMs` is when the whole cluster last came back from an outage.
  const isMissingSinceOutage = resumedAtMs !== undefined && host.reachableSinceMs <= resumedAtMs + OUTAGE_RETURN_MS;
  const afterOutage = isMissingSinceOutage ? waitFrom(resumedAtMs, LONG_WAIT_FACTOR, 'outage') : hostWait;
  const longest = afterOutage.leftMs > hostWait.leftMs ? afterOutage : hostWait;
  return longest.leftMs > 0 ? longest : undefined;
}
