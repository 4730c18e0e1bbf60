/** Decides which hosts are confined. A cluster stops trusting its agents once it has users, keys or secrets. */
import type { ClusterState } from '../state/state.ts';

/** A cluster with an object of one of these kinds has something to protect. */
const PROTECTED_KINDS = ['user', 'key', 'secret'] as const;

/** Whether the cluster has something to protect. */
export function isGuarded(state: ClusterState): boolean {
  return PROTECTED_KINDS.some((kind) => state.table(kind).size > 0);
}

/**
 * Whether a host may only do what concerns itself. This is true for agents and for former members, but only while the
 * cluster has something to protect. Until then every host may do everything, unless it is known to be compromised.
 */
export function isConfined(state: ClusterState, hostId: number | null | undefined): boolean {
  const host = state.host(hostId);
  if (isGuarded(state)) return host === undefined || host.settings.role === 'agent' || host.removed !== undefined;
  return state.cluster?.formerHosts?.some(({ id, compromised }) => compromised && id === hostId) === true;
}
