/**
 * Starts, suspends and resumes the drains of hosts that reboot for a rollout. `drained` on a host's rollout record
 * means that the rollout has cordoned the host, and must uncordon it.
 */
import { DRAIN_PARALLEL, isDraining } from '../../model/host/drain.ts';
import type { Host } from '../../model/host/host.ts';
import type { Rollout } from '../../model/rollout/rollout.ts';
import { applyHostDrain, cancelDrainMoves } from '../host/drain.ts';
import type { Transaction } from '../state/transaction.ts';
import { hostsOf } from './guard.ts';

/**
 * Drains a host that has to reboot. Returns whether the rollout must uncordon it afterwards, which is so unless it was
 * cordoned before.
 */
export function startDrain(tx: Transaction, { name, cordonedSinceMs }: Host, seconds: number): boolean {
  const deadlineMs = tx.atMs + seconds * 1000;
  applyHostDrain(tx, { type: 'hostDrain', name, mode: 'drain', parallel: DRAIN_PARALLEL, deadlineMs });
  return cordonedSinceMs === undefined;
}

/**
 * Ends the drains of a rollout that pauses. Their hosts stay cordoned. A host that a user has cordoned is left alone.
 */
export function suspendDrains(tx: Transaction, rollout: Rollout): void {
  for (const { step, drained, hostId } of hostsOf(tx.state, rollout)) {
    const host = tx.state.host(hostId);
    if (step !== 'draining' || drained !== true || host?.drain === undefined) continue;
    cancelDrainMoves(tx, host, `rollout ${rollout.name} is paused`);
    const { drain: _, ...rest } = host;
    tx.put({ ...rest, generation: host.generation + 1 });
  }
}

/** Restarts the drains of a resumed rollout, each with its full timeout. */
export function resumeDrains(tx: Transaction, rollout: Rollout): void {
  for (const record of hostsOf(tx.state, rollout)) {
    const host = tx.state.host(record.hostId);
    if (record.step !== 'draining' || host === undefined || isDraining(host.drain)) continue;
    // Sets `drained` again. Otherwise the new drain would count as a user's, and the host would stay cordoned.
    if (startDrain(tx, host, rollout.spec.drainSeconds) || record.drained === true)
      tx.put({ ...record, drained: true });
  }
}
