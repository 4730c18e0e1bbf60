/** Judges whether an existing VM has its data, for `backup restore --all`. Only the word of a host counts. */
import type { HostView, VmView } from '@n3x/core/api/schemas';
import type { BackupView, JobView } from '@n3x/core/api/vm-backup-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { idsOf } from '@n3x/core/model/backup/stored-backup';
import { poolFailure } from '@n3x/core/model/volume/pool';
import { isExcluded } from '@n3x/core/model/volume/protection';
import { madeAt } from '@n3x/core/model/volume/volume';
import type { Context } from '../../invocation/context.ts';

/** `lost`: a restore in place can cost nothing. An error says why only the user can decide. */
type Data = 'there' | 'lost' | N3xError;

/** The reasons of a VM whose host does not find its newest data. */
const UNUSABLE = ['VolumeMissing', 'VolumeStale'];

function conflict(message: string): N3xError {
  return new N3xError(ERROR_CODES.conflict, message);
}

/** The newest of these backups that was made of this VM, or that it was restored from. Other VMs may have had its name. */
export function ownBackup(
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

function withoutHosts({ name, phase, status, assignment, volumes = [] }: VmView): Data {
  const isHeard = assignment !== null && phase !== 'lost' && !UNUSABLE.includes(status.reason);
  if (volumes.every(({ missing, usedBytes }) => isHeard && !missing && usedBytes !== undefined)) return 'there';
  return conflict(`its data may be lost: look at \`n3xctl vm show ${name}\`, and restore it with --in-place`);
}

function ofVolumes({ name, volumes = [], replication, status }: VmView, hosts: readonly HostView[]): Data {
  const inPlace = `\`n3xctl backup restore ${name} --in-place\``;
  // A restore leaves an excluded volume alone, unless its host is gone.
  const placed = volumes
    .map((volume) => ({ ...volume, host: hosts.find(({ id }) => id === volume.place?.hostId) }))
    .filter((one) => !isExcluded(one) || one.host?.reachable !== true);
  const away = placed.find(({ host }) => host?.reachable === false)?.host?.name;
  if (away !== undefined)
    return conflict(
      `its data is on ${away}: bring that host back, or run \`n3xctl host delete ${away}\` and repeat this`,
    );
  const lost = placed.filter(({ host, missing }) => host === undefined || missing);
  if (lost.length === 0) {
    const broken = placed.find(({ host, pool }) => host && poolFailure(host, pool));
    if (broken !== undefined)
      return conflict(`its pool ${broken.pool} on ${broken.host?.name} has failed: repair it, and repeat this`);
    if (UNUSABLE.includes(status.reason)) return conflict(status.message);
    const unseen = placed.find(({ usedBytes, mirror }) => usedBytes === undefined && mirror === undefined);
    return unseen
      ? conflict(`no host has reported its volume ${unseen.name} yet: repeat this, or run ${inPlace}`)
      : 'there';
  }
  if (lost.length < placed.length)
    return conflict(
      `only ${lost.map((one) => one.name).join(', ')} of its volumes is lost: ${inPlace} replaces them all`,
    );
  const holder = hosts.find(({ id }) => replication?.hostIds.includes(id) && id !== volumes[0]?.place?.hostId);
  if (holder === undefined) return 'lost';
  return conflict(`${holder.name} may have a newer replica: run \`n3xctl vm failover ${name}\`, or else ${inPlace}`);
}

/** Whether a VM has no data before a restore gives it some, as after `cluster restore`. */
export function awaitsBackup({ volumes = [] }: VmView): boolean {
  return volumes.some(({ origin }) => origin?.type === 'outside');
}

/** Whether each volume of a VM began empty, or from an image, after this backup of it. */
function beganAfter({ uid, volumes = [] }: VmView, { vmUid, order }: BackupView): boolean {
  if (vmUid !== uid || order === undefined || volumes.length === 0) return false;
  return volumes.every((one) => madeAt(one.uid) > order && !one.origin && (one.madeFrom?.type ?? 'image') === 'image');
}

/** `job` is the restore that is giving the VM its data, if there is one. */
export function dataOf(
  vm: VmView,
  all: readonly BackupView[],
  hosts: readonly HostView[] | undefined,
  job?: JobView,
): Data {
  const { name } = vm;
  if (vm.deleting) return conflict(`VM ${name} is being deleted: repeat this when it is gone`);
  if (job?.replaces !== undefined) return 'there';
  const backup = ownBackup(vm, all);
  if (backup === undefined)
    return conflict(`VM ${name} exists, but is not from these backups: restore the backup with --in-place or --as`);
  if (job !== undefined) return 'there';
  if (beganAfter(vm, backup))
    return conflict(
      `its volumes were created after its last backup: for that data, restore ${backup.id.slice(0, 8)} with --in-place`,
    );
  const { host: pinned } = vm.spec.placement;
  if (pinned !== undefined && awaitsBackup(vm) && hosts?.every((host) => host.name !== pinned))
    return conflict(
      `it is pinned to ${pinned}: join that host, or run \`n3xctl vm update ${name} --host any\`, and repeat this`,
    );
  return hosts === undefined ? withoutHosts(vm) : ofVolumes(vm, hosts);
}
