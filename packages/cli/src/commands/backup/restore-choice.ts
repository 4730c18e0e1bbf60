/** Chooses the backups that bring a whole cluster back, and their order. */
import type { BackupView } from '@n3x/core/api/vm-backup-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { hasFixedAddress } from '@n3x/core/model/network/fixed-address';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { formatTime } from '../../sdk/texts/age.ts';
import { printable } from '../../sdk/texts/printable.ts';

/** A backup from further in the future than this many ms was made by a wrong clock. */
const AHEAD_MS = 86_400_000;

function idOf({ clusterId, cluster }: BackupView): string {
  return clusterId ?? cluster;
}

function described(clusters: readonly (readonly BackupView[])[]): string {
  return clusters
    .flatMap(([last]) => last ?? [])
    .map((last) => printable(`${idOf(last).slice(0, 8)} (${last.cluster}, last backup ${formatTime(last.atMs)})`))
    .join(', ');
}

/**
 * The backups of the named clusters, or of the only one, in the order of `all`. A recovery gives a cluster a new id, so
 * a user may name several. Throws when a name is unknown or not unique.
 */
export function ofClusters(all: readonly BackupView[], names: readonly string[] = []): BackupView[] {
  const clusters = [...Map.groupBy(all, idOf).values()];
  if (names.length === 0 && clusters.length > 1) {
    throw new UsageError(`the backups come from several clusters: choose with --cluster from ${described(clusters)}`);
  }
  const ids = names.map((name) => {
    const isMeant = (one: BackupView) => one.cluster === name || (name.length >= 8 && idOf(one).startsWith(name));
    const found = clusters.filter((backups) => backups.some(isMeant));
    const [[first] = []] = found;
    if (found.length > 1)
      throw new UsageError(`--cluster: ${name} matches several clusters: give an id from ${described(found)}`);
    if (first !== undefined) return idOf(first);
    throw new N3xError(
      ERROR_CODES.notFound,
      `there is no backup from a cluster ${name}: choose from ${described(clusters)}`,
    );
  });
  return all.filter((one) => ids.length === 0 || ids.includes(idOf(one)));
}

/** The newest backup of one VM. */
export interface Last {
  readonly backup: BackupView;
  /** Its backups ended long before those of its cluster. So it was deleted, or its backups had stopped. */
  readonly isOld: boolean;
}

/** The newest backup of each VM, by name. `backups` has the newest first. */
export function lastOfEach(backups: readonly BackupView[], maxAgeMs: number, nowMs: number): Last[] {
  const endMs = backups.reduce((latest, { atMs }) => (atMs > nowMs + AHEAD_MS ? latest : Math.max(latest, atMs)), 0);
  return [...Map.groupBy(backups, ({ vm }) => vm).values()]
    .flatMap(([backup]) => (backup === undefined ? [] : { backup, isOld: endMs - backup.atMs > maxAgeMs }))
    .sort((a, b) => (a.backup.vm < b.backup.vm ? -1 : 1));
}

/** The last recent backup of each other VM that had the name of `chosen`. It was deleted, or renamed after that backup. */
export function namesakes(backups: readonly BackupView[], chosen: BackupView, maxAgeMs: number): BackupView[] {
  const others = backups.filter(
    ({ vm, vmUid, atMs }) => vm === chosen.vm && vmUid !== chosen.vmUid && chosen.atMs - atMs <= maxAgeMs,
  );
  return [...Map.groupBy(others, ({ vmUid }) => vmUid).values()].flatMap(([last]) => last ?? []);
}

/** A VM that should come back. */
export interface Coming {
  readonly backup: BackupView;
  readonly spec: VmSpec;
}

/** Whether `vm` has an affinity to `other`. */
function follows(vm: Coming, other: Coming): boolean {
  const has = ({ spec }: Coming, pair: string) => Object.entries(spec.labels).some((one) => one.join('=') === pair);
  const near = vm.spec.placement.near ?? [];
  return near.some(
    (pair) => has(other, pair) && !has(vm, pair) && projectOf(vm.backup.vm) === projectOf(other.backup.vm),
  );
}

/**
 * The order in which the VMs lose least. Fixed addresses and ports come before the cluster gives any away, and each VM
 * comes after its neighbours. If room runs out, the important and the small VMs have it.
 */
export function inRestoreOrder(vms: readonly Coming[]): Coming[] {
  const left = vms.toSorted(
    ({ spec: a }, { spec: b }) =>
      Number(hasFixedAddress(b)) - Number(hasFixedAddress(a)) ||
      (b.priority ?? 0) - (a.priority ?? 0) ||
      a.vcpu - b.vcpu ||
      a.memoryMib - b.memoryMib,
  );
  const ordered: Coming[] = [];
  while (left.length > 0) {
    const free = left.findIndex((vm) => !left.some((other) => follows(vm, other)));
    ordered.push(...left.splice(Math.max(0, free), 1));
  }
  return ordered;
}
