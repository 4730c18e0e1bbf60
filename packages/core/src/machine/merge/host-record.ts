/** Makes the record of a host that merges from the one that its join gives it, and the one in its own cluster. */
import type { Host } from '../../model/host/host.ts';
import { leaderLimitMs, leaseTimingOf } from '../../model/host/lease-timing.ts';
import { isWatched } from '../../model/vm/vm.ts';
import type { Transaction } from '../state/transaction.ts';
import type { Belongings } from './commands.ts';
import type { Renumbering } from './renumbering.ts';

/** The fields that are about the membership, and so come from the join. The type check asks about each new field. */
type JoinedField =
  | ('kind' | 'id' | 'name' | 'uid' | 'generation' | 'modifiedIndex' | 'createdAtMs' | 'peerId' | 'rekeyIndex')
  | ('addresses' | 'settings' | 'vcpuOvercommit' | 'facts' | 'membership' | 'mergeTicket' | 'awaited' | 'netboot')
  | ('removed' | 'reachable' | 'trouble' | 'missed' | 'inOutage' | 'reachableSinceMs' | 'drain' | 'restarting')
  | ('shutdownIndex' | 'guestsOff' | 'divergence' | 'refusal' | 'witnessed' | 'machineBootId' | 'shape' | 'unmetNeeds');

type BroughtFields = { readonly [Field in Exclude<keyof Host, JoinedField>]: Host[Field] };

/**
 * The host keeps what users, its keys and its deploys have added. Its fencing watchdog still has a deadline from its own
 * cluster, which this one must wait for as for a restart lease.
 */
export function mergedHost(tx: Transaction, joined: Host, belongings: Belongings, renumbering: Renumbering): Host {
  const { cluster, objects } = belongings;
  const own = renumbering.object(belongings.host, { from: belongings.host.id, to: joined.id });
  const { sealKeys, ownLabels, annotations, cordonedSinceMs, powerMethod, released, deploy } = own;
  const brought: BroughtFields = { sealKeys, ownLabels, annotations, cordonedSinceMs, powerMethod, released, deploy };
  if (!objects.some((one) => one.kind === 'vm' && isWatched(one))) return { ...joined, ...brought };
  const leaseMs = Math.max(leaderLimitMs(leaseTimingOf(cluster.settings)), cluster.longestLeaseMs ?? 0);
  const { holdMs = 0, waitMs = 0 } = own.restarting ?? {};
  const restarting = { index: tx.index, sinceMs: tx.atMs, holdMs, waitMs: Math.max(leaseMs, waitMs) };
  return { ...joined, ...brought, restarting };
}
