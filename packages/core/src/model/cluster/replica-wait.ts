/** The setting `replica-wait`. `machine/snapshot/patience.ts` computes each VM's wait from it. */

/** The wait of a cluster that has not set one. */
export const DEFAULT_REPLICA_WAIT_SECONDS = 120;

/** Seconds for which a failover that loses writes waits for the lost host, 0 for none. */
export function replicaWaitSeconds(settings: { readonly replicaWaitSeconds?: number | undefined } | undefined): number {
  return settings?.replicaWaitSeconds ?? DEFAULT_REPLICA_WAIT_SECONDS;
}
