/** Steps of the leader's rollout controller that are about VMs. Since command format 6. */
import { ERROR_CODES } from '../../base/errors.ts';
import { goesOn, type Rollout } from '../../model/rollout/rollout.ts';
import { isThrough, ROLLOUT_VMS_MAX, type RolloutHost } from '../../model/rollout/rollout-host.ts';
import { beginMove } from '../move/move.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, type Verdict } from '../verdict.ts';
import type { ControlOf } from './commands.ts';
import { hostOf, hostsOf, isRebooting } from './guard.ts';
import { aboutRollout, movedOn, pause } from './rollout.ts';
import { awaitedVms, isSettling, whoIsNotReady } from './vms.ts';

/** The record without its list of VMs. */
export function settled({ vms: _, ...rest }: RolloutHost): RolloutHost {
  return rest;
}

/** Moves a VM to a host whose turn is over. The rollout then answers for it, also if it came from elsewhere. */
export function send(tx: Transaction, rollout: Rollout, { hostId, name, uid, epoch }: ControlOf<'send'>): Verdict {
  const one = hostOf(tx.state, rollout, hostId);
  if (one === undefined || !isSettling(one) || !goesOn(rollout) || isRebooting(tx.state, hostId))
    return movedOn(rollout);
  const verdict = beginMove(tx, { name, uid, epoch, cause: 'rebalance', targetId: hostId });
  if (!verdict.ok) return verdict;
  const others = (one.vms ?? []).filter((entry) => entry.name !== name);
  tx.put<RolloutHost>({ ...one, vms: [{ name, uid, sent: true as const }, ...others].slice(0, ROLLOUT_VMS_MAX) });
  return done();
}

/** The VMs of a host are ready, and no more of them return. */
export function settle(tx: Transaction, rollout: Rollout, { hostId }: ControlOf<'settle'>): Verdict {
  const one = hostOf(tx.state, rollout, hostId);
  if (one === undefined || !isSettling(one)) return movedOn(rollout);
  const why = whoIsNotReady(tx.state, rollout, [one]);
  if (why !== undefined) return no(ERROR_CODES.refused, why, { name: rollout.name, host: one.host });
  tx.put(settled(one));
  return done();
}

/**
 * The rollout has waited too long, and pauses. It goes on without this when a user resumes it. A rollout that is going
 * back cannot pause, so it only warns.
 */
export function giveUpWaiting(
  tx: Transaction,
  rollout: Rollout,
  { vms, hostId, message }: ControlOf<'overdue'>,
): Verdict {
  if (!goesOn(rollout)) return movedOn(rollout);
  const all = hostsOf(tx.state, rollout);
  const isStillSo = awaitedVms(tx.state, rollout, all).some(({ name }) => vms.includes(name));
  const held = all.find((one) => one.hostId === hostId && !isThrough(one));
  const isUnbuilt = vms.some((name) => tx.state.vm(name)?.moveFailure !== undefined);
  if (!isStillSo && !isUnbuilt && held === undefined) return movedOn(rollout);
  for (const one of all) {
    if (one.vms?.some(({ name }) => vms.includes(name)) !== true) continue;
    const left = one.vms.filter(({ name }) => !vms.includes(name));
    // No further VM is sent to this host.
    if (!isThrough(one)) tx.put({ ...one, vms: left });
    else if (left.length === 0) tx.put(settled(one));
    else tx.put<RolloutHost>({ ...one, vms: left.map((entry) => ({ ...entry, sent: true })) });
  }
  const stops = held === undefined ? undefined : hostOf(tx.state, rollout, held.hostId);
  if (stops !== undefined) tx.put<RolloutHost>({ ...stops, mayStop: true });
  if (rollout.state === 'running') pause(tx, rollout, message);
  else tx.event(aboutRollout(rollout), 'StoppedWaiting', message, 'warning');
  return done();
}
