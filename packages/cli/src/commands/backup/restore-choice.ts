/** Chooses the backups that bring a whole cluster back, and their order. */
import type { BackupView } from '@n3x/core/api/vm-backup-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { hasFixedAddress } from '@n3x/core/model/network/fixed-address';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { formatTime } from '../../sdk/texts/age.ts';
import { printable } from '../../sdk/texts/printable.ts';

/** A backup dated more than this many ms in the future is assumed to come from a wrong clock. */
const MAX_FUTURE_MS = 86_400_000;

/** The id of the backup's cluster, or its name if the backup has no id. */
function clusterIdOf({ clusterId, cluster }: BackupView): string {
  return clusterId ?? cluster;
}

/** Lists clusters for an error message. Each is given as its backups, newest first. */
function clustersText(clusters: readonly (readonly BackupView[])[]): string {
  return clusters
    .flatMap(([last]) => last ?? [])
    .map((last) =>
      printable(`${clusterIdOf(last).slice(0, 8)} (${last.cluster}, last backup ${formatTime(last.atMs)})`),
    )
    .join(', ');
}

/**
 * The backups of the named clusters, or of the only one, in the order of `all`. A recovery gives a cluster a new id, so
 * a user may name several. Throws when a name is unknown or not unique.
 */
export function backupsOfClusters(all: readonly BackupView[], names: readonly string[] = []): BackupView[] {
  const clusters = [...Map.groupBy(all, clusterIdOf).values()];
  if (names.length === 0 && clusters.length > 1) {
    throw new UsageError(
      `the backups come from several clusters: choose with --cluster from ${clustersText(clusters)}`,
    );
  }
  const ids = names.map((name) => {
    const matchesName = (one: BackupView) =>
      one.cluster === name || (name.length >= 8 && clusterIdOf(one).startsWith(name));
    const found = clusters.filter((backups) => backups.some(matchesName));
    const [[first] = []] = found;
    if (found.length > 1)
      throw new UsageError(`--cluster: ${name} matches several clusters: give an id from ${clustersText(found)}`);
    if (first !== undefined) return clusterIdOf(first);
    throw new N3xError(
      ERROR_CODES.notFound,
      `there is no backup from a cluster ${name}: choose from ${clustersText(clusters)}`,
    );
  });
  return all.filter((one) => ids.length === 0 || ids.includes(clusterIdOf(one)));
}

/** The newest backup of one VM. */
export interface LastBackup {
  readonly backup: BackupView;
  /**
   * The VM's last backup is much older than the cluster's newest backup. So the VM was deleted, or its backups had
   * stopped.
   */
  readonly isOld: boolean;
}

/** The newest backup of each VM, by name. `backups` has the newest first. */
export function lastBackupPerVm(backups: readonly BackupView[], maxAgeMs: number, nowMs: number): LastBackup[] {
  const newestMs = backups.reduce(
    (latest, { atMs }) => (atMs > nowMs + MAX_FUTURE_MS ? latest : Math.max(latest, atMs)),
    0,
  );
  return [...Map.groupBy(backups, ({ vm }) => vm).values()]
    .flatMap(([backup]) => (backup === undefined ? [] : { backup, isOld: newestMs - backup.atMs > maxAgeMs }))
    .sort((a, b) => (a.backup.vm < b.backup.vm ? -1 : 1));
}

/**
 * Returns the last recent backup of each other VM that had the same name as the VM of `chosen`. Such a VM was deleted
 * or renamed after that backup.
 */
export function namesakes(backups: readonly BackupView[], chosen: BackupView, maxAgeMs: number): BackupView[] {
  const others = backups.filter(
    ({ vm, vmUid, atMs }) => vm === chosen.vm && vmUid !== chosen.vmUid && chosen.atMs - atMs <= maxAgeMs,
  );
  return [...Map.groupBy(others, ({ vmUid }) => vmUid).values()].flatMap(([last]) => last ?? []);
}

/** A VM to restore, with the spec from its backup. */
export interface VmToRestore {
  readonly backup: BackupView;
  readonly spec: VmSpec;
}

/**
 * Whether `vm` must be near a label that `other`, in the same project, has. A label that `vm` has itself does not
 * count.
 */
function hasAffinityTo(vm: VmToRestore, other: VmToRestore): boolean {
  const hasLabel = ({ spec }: VmToRestore, pair: string) =>
    Object.entries(spec.labels).some((one) => one.join('=') === pair);
  const near = vm.spec.placement.near ?? [];
  return near.some(
    (pair) => hasLabel(other, pair) && !hasLabel(vm, pair) && projectOf(vm.backup.vm) === projectOf(other.backup.vm),
  );
}

/**
 * Orders the VMs so that they lose as few settings as possible. VMs with fixed addresses or ports come first, before
 * the cluster can allocate those to others. Higher priority and smaller size come next, in case capacity runs out. Each
 * VM comes after the VMs to which it has an affinity.
 */
export function inRestoreOrder(vms: readonly VmToRestore[]): VmToRestore[] {
  const remaining = vms.toSorted(
    ({ spec: a }, { spec: b }) =>
      Number(hasFixedAddress(b)) - Number(hasFixedAddress(a)) ||
      (b.priority ?? 0) - (a.priority ?? 0) ||
      a.vcpu - b.vcpu ||
      a.memoryMib - b.memoryMib,
  );
  const ordered: VmToRestore[] = [];
  while (remaining.length > 0) {
    // Take the first VM that waits for no remaining one. If the affinities form a cycle, take the very first.
    const nextIndex = remaining.findIndex((vm) => !remaining.some((other) => hasAffinityTo(vm, other)));
    ordered.push(...remaining.splice(Math.max(0, nextIndex), 1));
  }
  return ordered;
}
