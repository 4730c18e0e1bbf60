/**
 * Decides whether an existing VM still has its data, for `backup restore --all`. A volume counts as present only if a
 * host has reported it.
 */
import type { HostView, VmView } from '@n3x/core/api/schemas';
import type { BackupView, JobView } from '@n3x/core/api/vm-backup-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { idsOf } from '@n3x/core/model/backup/stored-backup';
import { poolFailure } from '@n3x/core/model/volume/pool';
import { isExcludedFromBackups } from '@n3x/core/model/volume/protection';
import { createdIndexOf } from '@n3x/core/model/volume/volume';
import type { Context } from '../../invocation/context.ts';

/**
 * `there`: no new restore is needed. `lost`: the data is gone, so a restore in place cannot destroy anything. An error
 * explains why the user must decide.
 */
type DataVerdict = 'there' | 'lost' | N3xError;

/** The status reasons of a VM whose host cannot find the VM's newest data. */
const DATA_MISSING_REASONS = ['VolumeMissing', 'VolumeStale'];

function conflict(message: string): N3xError {
  return new N3xError(ERROR_CODES.conflict, message);
}

/**
 * Returns the newest backup in `all` that was made of this VM, or that the VM was restored from. The name alone is not
 * enough, because other VMs may have had it.
 */
export function backupOfVm(
  { name, uid, restoredFrom, backups }: VmView,
  all: readonly BackupView[],
): BackupView | undefined {
  const ids = [restoredFrom, ...(backups?.good.map(({ id }) => id) ?? [])];
  return all.find((one) => one.vm === name && (one.vmUid === uid || idsOf(one).some((id) => ids.includes(id))));
}

/** The hosts of the cluster. Undefined for a caller who may not list them. */
export async function hostsOf(context: Context): Promise<HostView[] | undefined> {
  try {
    return (await context.call('listHosts')).items;
  } catch (error) {
    if (error instanceof N3xError && error.code === 'N3X_FORBIDDEN') return undefined;
    throw error;
  }
}

/** Judges the VM's data from its own view alone, for a caller who may not list the hosts. */
function verdictWithoutHosts({ name, phase, status, assignment, volumes = [] }: VmView): DataVerdict {
  const hasWorkingHost = assignment !== null && phase !== 'lost' && !DATA_MISSING_REASONS.includes(status.reason);
  if (volumes.every(({ missing, usedBytes }) => hasWorkingHost && !missing && usedBytes !== undefined)) return 'there';
  return conflict(`its data may be lost: look at \`n3xctl vm show ${name}\`, and restore it with --in-place`);
}

/**
 * Judges the VM's data from the hosts and pools of its volumes. Returns `lost` only if all of them are lost and no
 * other host may have a replica.
 */
function verdictFromVolumes(
  { name, volumes = [], replication, status }: VmView,
  hosts: readonly HostView[],
): DataVerdict {
  const inPlace = `\`n3xctl backup restore ${name} --in-place\``;
  // Skip a volume that is excluded from backups: a restore leaves it alone, unless its host is gone.
  const placed = volumes
    .map((volume) => ({ ...volume, host: hosts.find(({ id }) => id === volume.place?.hostId) }))
    .filter((one) => !isExcludedFromBackups(one) || one.host?.reachable !== true);
  const unreachableHost = placed.find(({ host }) => host?.reachable === false)?.host?.name;
  if (unreachableHost !== undefined)
    return conflict(
      `its data is on ${unreachableHost}: bring that host back, or run \`n3xctl host delete ${unreachableHost}\` and repeat this`,
    );
  const lost = placed.filter(({ host, missing }) => host === undefined || missing);
  if (lost.length === 0) {
    const broken = placed.find(({ host, pool }) => host && poolFailure(host, pool));
    if (broken !== undefined)
      return conflict(`its pool ${broken.pool} on ${broken.host?.name} has failed: repair it, and repeat this`);
    if (DATA_MISSING_REASONS.includes(status.reason)) return conflict(status.message);
    // A reported usage proves that a host has seen the volume. No host reports the usage of a mirror.
    const unreported = placed.find(({ usedBytes, mirror }) => usedBytes === undefined && mirror === undefined);
    return unreported
      ? conflict(`no host has reported its volume ${unreported.name} yet: repeat this, or run ${inPlace}`)
      : 'there';
  }
  if (lost.length < placed.length)
    return conflict(
      `only ${lost.map((one) => one.name).join(', ')} of its volumes is lost: ${inPlace} replaces them all`,
    );
  const replicaHost = hosts.find(({ id }) => replication?.hostIds.includes(id) && id !== volumes[0]?.place?.hostId);
  if (replicaHost === undefined) return 'lost';
  return conflict(
    `${replicaHost.name} may have a newer replica: run \`n3xctl vm failover ${name}\`, or else ${inPlace}`,
  );
}

/** Whether the VM has a volume that stays empty until a backup is restored into it, as after `cluster restore`. */
export function awaitsBackup({ volumes = [] }: VmView): boolean {
  // The origin `outside` means that the data must come from a backup or a file.
  return volumes.some(({ origin }) => origin?.type === 'outside');
}

/**
 * Whether all volumes of the VM were created after this backup of it, either empty or from an image. `order` is the log
 * index of the backup's job, and `createdIndexOf` gives the index that created a volume.
 */
function volumesAreNewerThan({ uid, volumes = [] }: VmView, { vmUid, order }: BackupView): boolean {
  if (vmUid !== uid || order === undefined || volumes.length === 0) return false;
  return volumes.every(
    (one) => createdIndexOf(one.uid) > order && !one.origin && (one.madeFrom?.type ?? 'image') === 'image',
  );
}

/**
 * Decides whether an existing VM has its data. `all` are the available backups. `job` is the restore that is running
 * for the VM, if any.
 */
export function dataVerdict(
  vm: VmView,
  all: readonly BackupView[],
  hosts: readonly HostView[] | undefined,
  job?: JobView,
): DataVerdict {
  const { name } = vm;
  if (vm.deleting) return conflict(`VM ${name} is being deleted: repeat this when it is gone`);
  // A job that `replaces` the data is a restore in place, which is already running.
  if (job?.replaces !== undefined) return 'there';
  const backup = backupOfVm(vm, all);
  if (backup === undefined)
    return conflict(`VM ${name} exists, but is not from these backups: restore the backup with --in-place or --as`);
  if (job !== undefined) return 'there';
  if (volumesAreNewerThan(vm, backup))
    return conflict(
      `its volumes were created after its last backup: for that data, restore ${backup.id.slice(0, 8)} with --in-place`,
    );
  const { host: pinned } = vm.spec.placement;
  if (pinned !== undefined && awaitsBackup(vm) && hosts?.every((host) => host.name !== pinned))
    return conflict(
      `it is pinned to ${pinned}: join that host, or run \`n3xctl vm update ${name} --host any\`, and repeat this`,
    );
  return hosts === undefined ? verdictWithoutHosts(vm) : verdictFromVolumes(vm, hosts);
}
