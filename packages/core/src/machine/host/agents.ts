/** The hosts with the role `agent`. */
import type { Host } from '../../model/host/host.ts';
import { memo } from '../state/memo.ts';

/** Returns the ids of all agents. */
export const agentsOf = memo((state) =>
  [...state.hosts()].filter(({ settings }) => settings.role === 'agent').map(({ id }) => id),
);

/**
 * Whether a host is an agent that is expected to return: no user has shut it down, evacuated or removed it, and no
 * recovery of the cluster has left it out (`lost`).
 */
export function isExpectedBack(host: Host | undefined): boolean {
  if (host?.settings.role !== 'agent' || host.guestsOff === true || host.drain?.mode === 'evacuate') return false;
  return host.membership !== 'leaving' && host.membership !== 'lost';
}
