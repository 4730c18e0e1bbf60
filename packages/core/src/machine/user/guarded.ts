/** When a cluster stops trusting its agents. */
import type { ClusterState } from '../state/state.ts';

/** A cluster with an object of one of these kinds has something to protect. */
const GUARDING = ['user', 'key'] as const;

/**
 * Whether a host may only do what concerns itself. This is true for agents and for former members, but only while the
 * cluster has something to protect. Until then every host may do everything.
 */
export function isConfined(state: ClusterState, hostId: number): boolean {
  if (GUARDING.every((kind) => state.table(kind).size === 0)) return false;
  const host = state.host(hostId);
  return host === undefined || host.settings.role === 'agent';
}
