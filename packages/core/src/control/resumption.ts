/** Records in the log that the whole cluster was down. VMs then wait longer for hosts that come back late. */
import type { ClusterState } from '../machine/state/state.ts';
import { replicaWaitSeconds } from '../model/cluster/replica-wait.ts';
import type { Decision } from './decision.ts';

/** Time in ms without a quorum that counts as an outage. An election is shorter. */
const OUTAGE_MS = 10_000;

/** Whether any VM would wait longer for its host after an outage before it fails over to a replica. */
function anyVmWaitsAfterOutage(state: ClusterState): boolean {
  if (replicaWaitSeconds(state.cluster?.settings) === 0) return false;
  return [...state.indexes.withVolumes].some((name) => state.vm(name)?.spec.maxLossSeconds !== undefined);
}

/** Proposes `clusterResumed` after an outage of the whole cluster. Times are monotonic. */
export class Resumption {
  #isDue: boolean;
  #hadQuorum = false;
  /**
   * The cluster's `resumedAtMs` when this leader first proposed the command. A different value means that it was
   * applied.
   */
  #beforeProposal: { readonly resumedAtMs: number | undefined } | undefined;

  /** With `isDue`, a daemon that becomes leader without having seen another has started with the rest of the cluster. */
  constructor(isDue = true) {
    this.#isDue = isDue;
  }

  /** Whether an outage has yet to be recorded in the log. Until then, no failover may lose writes. */
  get isDue(): boolean {
    return this.#isDue;
  }

  /** Tracks periods without a quorum. Call this on each tick, also on a follower. */
  watch(nowMs: number, noQuorumSinceMs: number | null, isLeader: boolean): void {
    if (noQuorumSinceMs === null) {
      this.#hadQuorum = true;
      // Another host leads, and it is up to that host to record an outage.
      if (!isLeader) this.#isDue = false;
    } else if (this.#hadQuorum && nowMs - noQuorumSinceMs >= OUTAGE_MS) this.#isDue = true;
  }

  plan(state: ClusterState): Decision[] {
    if (!this.#isDue) return [];
    const { resumedAtMs } = state.cluster ?? {};
    this.#beforeProposal ??= { resumedAtMs };
    if (resumedAtMs === this.#beforeProposal.resumedAtMs && anyVmWaitsAfterOutage(state))
      return [{ type: 'command', key: 'clusterResumed', command: { type: 'clusterResumed' } }];
    this.#isDue = false;
    this.clear();
    return [];
  }

  clear(): void {
    this.#beforeProposal = undefined;
  }
}
