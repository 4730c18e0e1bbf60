/**
 * Decides which microVMs and volumes belong to this host. A mark is the ownership tag that n3x stores with everything
 * it creates on a disk.
 *
 * Those things stay when the host loses its data directory or leaves its cluster. Other clusters use the same numbers:
 * volume uids, epochs and host ids start at 1 everywhere. So each mark names its cluster and its host, and this host
 * never touches what carries another mark.
 */
import type { ClusterState } from '../machine/state/state.ts';
import { volumeOf } from '../machine/volume/volume-of.ts';
import { snapshotIndex } from '../model/snapshot/snapshot.ts';
import { createdIndexOf } from '../model/volume/volume.ts';
import type { ObservedVm } from '../ports/driver.ts';
import type { Mark } from '../ports/mark.ts';
import type { ObservedCopy, ObservedVolume } from '../ports/volumes.ts';
import { isLostOrUnapplied } from './lost-future.ts';

/** The marks that belong to one member of a cluster. */
export interface OwnMarks {
  /** The mark that it writes now. */
  readonly mark: Mark;
  /** Ids of its cluster: the current one, and those from before it was recovered or restored. */
  readonly clusters: readonly string[];
}

/** The marks of a host; undefined while its cluster does not know the host. */
export function ownMarks(state: ClusterState, hostId: number): OwnMarks | undefined {
  const { cluster } = state;
  const host = state.host(hostId);
  if (cluster === undefined || host === undefined) return undefined;
  const clusters = [cluster.id];
  for (const { fromClusterId } of cluster.recoveries ?? []) clusters.push(fromClusterId);
  return { mark: { cluster: cluster.id, host: host.name }, clusters };
}

/** Whether this host left a mark, in this cluster or in one that this cluster was recovered from. */
export function isOwnMark({ mark, clusters }: OwnMarks, { cluster, host }: Mark): boolean {
  return host === mark.host && clusters.includes(cluster);
}

/** The owner of a mark, as text. */
export function markText(mark: Mark | undefined): string {
  return mark === undefined ? 'an earlier cluster' : `host ${mark.host} in cluster ${mark.cluster.slice(0, 8)}`;
}

/**
 * Whether a microVM that n3x has marked belongs to this host. Older builds wrote marks without a cluster and a host.
 * Their uids are random, so if the cluster knows the uid, it created the microVM.
 */
export function isOwnVm(
  state: ClusterState,
  hostId: number,
  { name, uid, mark }: { readonly name: string; readonly uid: string; readonly mark?: Mark | undefined },
): boolean {
  if (mark === undefined) return state.vm(name)?.uid === uid;
  const own = ownMarks(state, hostId);
  return own !== undefined && isOwnMark(own, mark);
}

/**
 * Prepares the driver's observations for the reconciler: microVMs that another member left appear as not managed by
 * n3x.
 */
export function disownForeignVms(
  state: ClusterState,
  hostId: number,
  found: readonly ObservedVm[],
): readonly ObservedVm[] {
  return found.map((vm) => {
    if (
      vm.managed === undefined ||
      isOwnVm(state, hostId, { name: vm.name, uid: vm.managed.uid, mark: vm.managed.mark })
    )
      return vm;
    const { managed, ...rest } = vm;
    return { ...rest, leftBy: markText(managed.mark) };
  });
}

const NO_VOLUMES: ReadonlyMap<string, never> = new Map<string, never>();

/**
 * Returns this host's volumes or copies, by uid. Unmarked ones are omitted, because a driver marks everything that it
 * knows to belong to its host. If two have the same uid, `choose` picks one. By default the later one wins.
 */
export function ownVolumes<T extends ObservedVolume | ObservedCopy>(
  state: ClusterState,
  hostId: number,
  found: readonly T[],
  choose?: (one: T, other: T) => T,
): ReadonlyMap<string, T> {
  if (found.length === 0) return NO_VOLUMES;
  const own = ownMarks(state, hostId);
  const isOurs = ({ uid, epoch, mark }: T): boolean => {
    if (own === undefined || mark === undefined || !isOwnMark(own, mark)) return false;
    // No host writes to a volume before the log has recorded its creation. So a written volume (epoch above 0) that the
    // log still has as not created is another volume with the same uid.
    return epoch === 0 || volumeOf(state, uid)?.volume.created !== false;
  };
  const chosen = new Map<string, T>();
  for (const one of found.filter(isOurs)) {
    const earlier = chosen.get(one.uid);
    chosen.set(one.uid, earlier === undefined || choose === undefined ? one : choose(earlier, one));
  }
  return chosen;
}

/**
 * Whether a volume is unknown to the state, although the state is past the index that created it. Such a volume was
 * abandoned while this host or its pool was unavailable, or lost in a recovery. Its image stays until a user deletes
 * it.
 */
export function isForgottenVolume(state: ClusterState, uid: string): boolean {
  if (createdIndexOf(uid) > state.index || volumeOf(state, uid) !== undefined) return false;
  for (const { foundVolumes } of state.vms()) if (foundVolumes?.volumes.some((one) => one.uid === uid)) return false;
  return true;
}

/**
 * Whether a snapshot was created by a log entry that a recovery has lost. A host keeps such snapshots, and deletes all
 * others that the log lacks.
 */
export function isForgottenSnapshot(state: ClusterState, id: string): boolean {
  const index = snapshotIndex(id);
  return index <= state.index && isLostOrUnapplied(state, index);
}
