/**
 * Grants and ends restart leases. A restart lease is a longer lease that keeps a host's fenced VMs running while its
 * n3xd restarts, or during another planned interruption.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { restartLimits } from '../../model/host/restart-lease.ts';
import { isDaemonRestart, type RestartCause } from '../../model/host/restarting.ts';
import { isWatched } from '../../model/vm/vm.ts';
import { aboutHost } from '../about.ts';
import { inForce } from '../in-force.ts';
import type { Entry } from '../kind.ts';
import { stopWaitSeconds } from '../start-order/graph.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notMember, unchanged, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';

/**
 * The reason and the message of the event for a granted restart lease, by its cause. The length of the lease is
 * appended to the message.
 */
const LEASE_EVENTS: Readonly<Record<RestartCause | 'restart', readonly [string, string]>> = {
  restart: [
    'Restarting',
    'n3xd stops, for example for an upgrade: its VMs keep running, and fail over if it is not back within',
  ],
  shutdown: [
    'ShuttingDown',
    'the host shuts down: VMs that need not wait for it fail over once their guests are off, or after',
  ],
  switch: ['LeaseExtended', 'it activates another system: its VMs keep running, even if it is cut off for up to'],
  quorum: [
    'LeaseExtended',
    'hosts that the quorum needs are going down: its VMs keep running without a quorum for up to',
  ],
};

/**
 * The longest time that a fenced guest of the host may take to shut down, including the wait for the VMs that must stop
 * before it.
 */
function stopSecondsOn(tx: Transaction, hostId: number): number {
  let seconds = 0;
  for (const vm of tx.state.vmsOnHost(hostId))
    if (isWatched(vm)) seconds = Math.max(seconds, stopWaitSeconds(tx.state, vm) + vm.spec.stopTimeoutSeconds);
  return seconds;
}

/**
 * Applies `hostRestarting`: grants a restart lease. The host may keep its fenced VMs running for `holdMs`, and they do
 * not start elsewhere for `waitMs`.
 */
export function applyHostRestarting(
  tx: Transaction,
  { hostId, bootId, cause }: HostCommand<'hostRestarting'>,
  { cluster }: Entry,
): Verdict {
  const host = tx.state.host(hostId);
  if (host === undefined) return notMember(hostId);
  // A host that loses the quorum may be the next to shut down, and could then not ask again. So it also gets time to
  // stop its guests.
  const mayStopGuests = cause === 'shutdown' || cause === 'quorum';
  const limits = restartLimits(cluster.settings, mayStopGuests ? stopSecondsOn(tx, hostId) : undefined);
  if (limits === undefined) {
    return no(ERROR_CODES.refused, `host ${host.name} gets no restart lease: restart-lease is 0`, {
      name: host.name,
    });
  }
  // Never shorten the wait. This request may arrive after that of a later run of n3xd, which may have been granted more
  // time.
  const waitMs = Math.max(limits.waitMs, host.restarting?.waitMs ?? 0);
  tx.put({
    ...host,
    restarting: {
      index: tx.index,
      bootId,
      sinceMs: tx.atMs,
      holdMs: limits.holdMs,
      waitMs,
      ...(cause === undefined ? {} : { cause }),
    },
    ...(cause === 'shutdown' ? { shutdownIndex: tx.index } : {}),
  });
  const [reason, text] = LEASE_EVENTS[cause ?? 'restart'];
  const isRenewed = cause !== undefined && host.restarting?.cause === cause;
  if (!isRenewed) tx.event(aboutHost(host), reason, `${text} ${secondsText(waitMs)}`);
  return done();
}

/**
 * Applies `hostRestartOver`: the host is `back`, its guests are `off`, or the lease is `overdue`. Ignored unless it
 * names the current restart lease, or else the host's shutdown.
 */
export function applyHostRestartOver(
  tx: Transaction,
  { hostId, index, cause }: HostCommand<'hostRestartOver'>,
): Verdict {
  const host = tx.state.host(hostId);
  if (host === undefined || (host.restarting?.index ?? host.shutdownIndex) !== index) return unchanged();
  const { restarting, ...rest } = host;
  if (cause === 'back') {
    const { shutdownIndex, guestsOff: _, ...up } = rest;
    tx.put(up);
    const wasAway = shutdownIndex !== undefined || restarting?.cause === undefined;
    if (wasAway) tx.event(aboutHost(host), 'Restarted', 'n3xd is back, and renews its lease normally');
    return done();
  }
  if (restarting === undefined) return unchanged();
  tx.put(cause === 'off' ? { ...rest, guestsOff: true } : rest);
  if (cause === 'off') tx.event(aboutHost(host), 'GuestsOff', 'all its guests have stopped');
  else {
    const message = `n3xd was not back within ${secondsText(restarting.waitMs)}, and its extended lease has expired`;
    tx.event(aboutHost(host), 'RestartOverdue', message, 'warning');
    if (!host.reachable && isDaemonRestart(restarting) && inForce(tx.state, 9))
      tx.event(aboutHost(host), 'HostLost', 'the leader cannot reach it', 'warning');
  }
  return done();
}

function secondsText(ms: number): string {
  return `${Math.ceil(ms / 1000)} s`;
}
