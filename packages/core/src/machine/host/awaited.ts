/**
 * Tracks the hosts that a recovery of the cluster waits for. The lost log entries may have moved a VM to any of them.
 * So until each has compared its guests with the state, or is deleted, the recorded data of a VM may be old.
 */
import type { Host } from '../../model/host/host.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';

/** Whether a host may have newer data than the state knows. Before command format 9, its join must do as proof. */
export function isAwaited(state: ClusterState, { awaited, membership }: Host): boolean {
  return awaited === true && membership !== 'leaving' && (membership === 'lost' || inForce(state, 9));
}

/** The hosts that may have newer data than the state knows. */
export function awaitedHosts(state: ClusterState): Host[] {
  return state.cluster?.recoveries === undefined ? [] : [...state.hosts()].filter((host) => isAwaited(state, host));
}

/** Applies `hostGuestsCompared`. */
export function applyHostGuestsCompared(tx: Transaction, { hostId }: HostCommand<'hostGuestsCompared'>): Verdict {
  const host = tx.state.host(hostId);
  if (host?.awaited !== true) return unchanged();
  const { awaited: _, ...compared } = host;
  tx.put(compared);
  return done();
}
