/** An outage: a fleet has lost most of its agents together. The likely cause is the servers' own link, or a power cut. */
import type { ClusterSettings } from './cluster.ts';

/** A large cluster has more hosts than this, and a fleet more agents. */
export const DIRECT_HOSTS = 16;

/** Seconds for which an agent keeps its VMs in an outage. 0 for no wait. */
export function outageWaitSeconds(settings: ClusterSettings | undefined): number {
  return settings?.outageWaitSeconds ?? 180;
}

/** Whether too few agents are `left`. `directHosts` is the option of a loop. */
export function isOutage(left: number, agents: number, directHosts: number): boolean {
  return agents > directHosts && left * 4 <= agents;
}
