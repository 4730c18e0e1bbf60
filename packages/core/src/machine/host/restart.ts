/** Planned restarts of a host's n3xd, from the promise of a restart lease until it is over. */
import { ERROR_CODES } from '../../base/errors.ts';
import { restartLimits } from '../../model/restart-lease.ts';
import { aboutHost } from '../about.ts';
import type { Entry } from '../kind.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';

/** `hostRestarting`. */
export function applyHostRestarting(
  tx: Transaction,
  { hostId, bootId }: HostCommand<'hostRestarting'>,
  { cluster }: Entry,
): Verdict {
  const host = tx.state.host(hostId);
  if (host === undefined) return notFound('host', String(hostId), 'it is no member');
  const limits = restartLimits(cluster.settings);
  if (limits === undefined) {
    return no(ERROR_CODES.refused, `host ${host.name} is given no lease to restart: restart-lease is 0`, {
      name: host.name,
    });
  }
  // This promise may arrive after the promise to a later run, which may have got more time.
  const waitMs = Math.max(limits.waitMs, host.restarting?.waitMs ?? 0);
  tx.put({
    ...host,
    restarting: { index: tx.index, bootId, sinceMs: tx.atMs, holdMs: limits.holdMs, waitMs },
  });
  const message = `n3xd stops, as for an upgrade: its VMs run on, and go elsewhere if it is not back within ${secondsText(waitMs)}`;
  tx.event(aboutHost(host), 'Restarting', message);
  return done();
}

/** `hostRestartOver`. Ignored unless it is about the current promise. */
export function applyHostRestartOver(
  tx: Transaction,
  { hostId, index, cause }: HostCommand<'hostRestartOver'>,
): Verdict {
  const host = tx.state.host(hostId);
  if (host?.restarting?.index !== index) return unchanged();
  const { restarting, ...rest } = host;
  tx.put(rest);
  if (cause === 'back') tx.event(aboutHost(host), 'Restarted', 'n3xd is back, and renews its lease as ever');
  else {
    const message = `n3xd was to be back within ${secondsText(restarting.waitMs)}, and its longer lease has run out`;
    tx.event(aboutHost(host), 'RestartOverdue', message, 'warning');
  }
  return done();
}

function secondsText(ms: number): string {
  return `${Math.ceil(ms / 1000)} s`;
}
