/**
 * Applies the steps of the leader's rollout controller that are about VMs. The record of a host that reboots lists in
 * `vms` the VMs that the rollout waits for. `sent` marks a VM that the rollout will not try to move to the host again.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { isProceeding, type Rollout } from '../../model/rollout/rollout.ts';
import { isHostDone, ROLLOUT_VMS_MAX, type RolloutHost } from '../../model/rollout/rollout-host.ts';
import { beginMove } from '../move/move.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, type Verdict } from '../verdict.ts';
import type { ControlOf } from './commands.ts';
import { hostOf, hostsOf, isRebooting } from './guard.ts';
import { aboutRollout, movedOn, pauseRollout } from './rollout.ts';
import { awaitedVms, isSettling, whoIsNotReady } from './vms.ts';

/** Returns the host's record without its list of VMs to wait for. */
export function withoutVmList({ vms: _, ...rest }: RolloutHost): RolloutHost {
  return rest;
}

/**
 * Moves a VM to a host whose turn is over, and adds it to the host's list. The rollout then waits for it to be ready,
 * even if it was not on this host before.
 */
export function send(tx: Transaction, rollout: Rollout, { hostId, name, uid, epoch }: ControlOf<'send'>): Verdict {
  const record = hostOf(tx.state, rollout, hostId);
  if (record === undefined || !isSettling(record) || !isProceeding(rollout) || isRebooting(tx.state, hostId))
    return movedOn(rollout);
  const verdict = beginMove(tx, { name, uid, epoch, cause: 'rebalance', targetId: hostId });
  if (!verdict.ok) return verdict;
  const others = (record.vms ?? []).filter((entry) => entry.name !== name);
  tx.put<RolloutHost>({ ...record, vms: [{ name, uid, sent: true as const }, ...others].slice(0, ROLLOUT_VMS_MAX) });
  return done();
}

/** Clears a host's list of VMs, once they are ready and no more of them will return. */
export function settleHost(tx: Transaction, rollout: Rollout, { hostId }: ControlOf<'settle'>): Verdict {
  const record = hostOf(tx.state, rollout, hostId);
  if (record === undefined || !isSettling(record)) return movedOn(rollout);
  const why = whoIsNotReady(tx.state, rollout, [record]);
  if (why !== undefined) return no(ERROR_CODES.refused, why, { name: rollout.name, host: record.host });
  tx.put(withoutVmList(record));
  return done();
}

/**
 * Pauses a rollout that has waited too long for `vms`, or for a set to let `hostId` reboot. When a user resumes the
 * rollout, it no longer waits for that. A rollout that is rolling back cannot pause, so it only warns.
 */
export function giveUpWaiting(
  tx: Transaction,
  rollout: Rollout,
  { vms, hostId, message }: ControlOf<'overdue'>,
): Verdict {
  if (!isProceeding(rollout)) return movedOn(rollout);
  const all = hostsOf(tx.state, rollout);
  const isStillAwaited = awaitedVms(tx.state, rollout, all).some(({ name }) => vms.includes(name));
  const waitingHost = all.find((one) => one.hostId === hostId && !isHostDone(one));
  const hasFailedMove = vms.some((name) => tx.state.vm(name)?.moveFailure !== undefined);
  if (!isStillAwaited && !hasFailedMove && waitingHost === undefined) return movedOn(rollout);
  for (const one of all) {
    if (one.vms?.some(({ name }) => vms.includes(name)) !== true) continue;
    const remaining = one.vms.filter(({ name }) => !vms.includes(name));
    // Take the overdue VMs off the list. If the host's turn is over, the others are marked `sent`, so that no more are
    // moved to it.
    if (!isHostDone(one)) tx.put({ ...one, vms: remaining });
    else if (remaining.length === 0) tx.put(withoutVmList(one));
    else tx.put<RolloutHost>({ ...one, vms: remaining.map((entry) => ({ ...entry, sent: true })) });
  }
  const blockedHost = waitingHost === undefined ? undefined : hostOf(tx.state, rollout, waitingHost.hostId);
  // `mayStop` lets the host's reboot stop more VMs of a set than the set allows.
  if (blockedHost !== undefined) tx.put<RolloutHost>({ ...blockedHost, mayStop: true });
  if (rollout.state === 'running') pauseRollout(tx, rollout, message);
  else tx.event(aboutRollout(rollout), 'StoppedWaiting', message, 'warning');
  return done();
}
