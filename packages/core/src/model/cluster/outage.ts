/**
 * Defines an outage: a fleet (a cluster with many agents) has lost most of its agents at once. The likely cause is the
 * servers' own network link, or a power cut.
 */
import type { ClusterSettings } from './cluster.ts';

/**
 * A cluster counts as large with more hosts than this, and as a fleet with more agents than this. Up to this size, all
 * hosts get the log directly, without relays.
 */
export const DIRECT_HOSTS = 16;

/** Seconds for which an agent keeps its VMs in an outage. 0 for no wait. */
export function outageWaitSeconds(settings: ClusterSettings | undefined): number {
  return settings?.outageWaitSeconds ?? 180;
}

/**
 * Whether a fleet has at most a quarter of its `agents` left. `directHosts` is the control loop's setting for
 * {@link DIRECT_HOSTS}.
 */
export function isOutage(left: number, agents: number, directHosts: number): boolean {
  return agents > directHosts && left * 4 <= agents;
}
