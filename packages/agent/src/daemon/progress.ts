/**
 * Reports how far this host has got with one object, by comparing what the host has with what the cluster's state asks
 * for.
 */
import type { HostProgress, ProgressSubject } from '@n3x/core/api/progress-routes';
import { isOwnMark, ownMarks } from '@n3x/core/host/marks';
import { hostNetworks } from '@n3x/core/host/networks/host-networks';
import { needsHostUpdate } from '@n3x/core/machine/network/hosts';
import { canOpen, isLocked } from '@n3x/core/machine/secret/readers';
import { isForHost } from '@n3x/core/model/secret/secret';
import type { SnapshotDriver } from '../drivers/storage/snapshots/snapshot-driver.ts';
import type { Member } from './member.ts';

const DONE: HostProgress = { state: 'done', message: '' };

/** Returns the progress for unfinished `work`: `working`, or `failed` if there is a `problem`. */
function unfinished(work: string, problem = ''): HostProgress {
  return problem === '' ? { state: 'working', message: work } : { state: 'failed', message: problem };
}

/** Progress with setting up the named networks on this host. */
async function networkProgress(
  { shell, membership, networks }: Member,
  names: readonly string[],
): Promise<HostProgress> {
  const { state } = shell;
  const namedNetworks = names.flatMap((name) => state.table('network').get(name) ?? []);
  if (namedNetworks.some((network) => needsHostUpdate(state, network)))
    return unfinished('it is waiting for the addresses of the hosts');
  const problem = await networks.outcome(hostNetworks(state, membership.hostId), names);
  return problem === '' ? DONE : unfinished('it is updating its interfaces and firewall rules', problem);
}

/** Progress with the file of a secret: writing it if the secret is for this host, and otherwise removing it. */
async function secretProgress({ shell, membership, secrets }: Member, name: string): Promise<HostProgress> {
  const { driver } = await secrets.keyring();
  const { state } = shell;
  const secret = state.table('secret').get(name);
  const host = state.host(membership.hostId);
  if (secret === undefined || host === undefined || !isForHost(secret, host)) {
    return (await driver.hasFile(name)) ? unfinished('it is removing the file', driver.problem(name)) : DONE;
  }
  if (driver.isWritten(secret)) return DONE;
  if (canOpen(host, secret)) return unfinished('it is writing the file', driver.problem(name, secret.valueIndex));
  return unfinished(
    'it is waiting for the key',
    isLocked(state, secret) ? 'the secret is locked: see `n3xctl secret unlock`' : '',
  );
}

/** Progress with deleting a snapshot's images from this host. */
async function snapshotDeletionProgress(
  { shell, membership }: Member,
  driver: SnapshotDriver,
  id: string,
): Promise<HostProgress> {
  if (shell.state.table('snapshot').get(id) !== undefined) return unfinished('the snapshot is not deleted');
  // Images carry a mark that says who created them. Only those with one of this host's marks count.
  const marks = ownMarks(shell.state, membership.hostId);
  const problem = await driver.remains(id, (mark) => marks !== undefined && isOwnMark(marks, mark));
  return problem === undefined ? DONE : unfinished('it is deleting the images', problem);
}

/** Progress with ending a backup or restore job, including the deletion of a VM that the job has created. */
function backupJobProgress({ shell, backups }: Member, name: string): HostProgress {
  if (backups.isRunning(name)) return unfinished('it is still working on the job');
  const createdVm = shell.state.table('backup').get(name)?.creates;
  const vm = createdVm && shell.state.vm(createdVm.name);
  return vm?.deleting === true && vm.uid === createdVm?.uid ? unfinished(`it is deleting VM ${vm.name}`) : DONE;
}

/** Returns this host's progress with one object. Call it after a read barrier. */
export async function progressOf(
  member: Member,
  snapshots: SnapshotDriver,
  { kind, object }: ProgressSubject,
): Promise<HostProgress> {
  switch (kind) {
    case 'network':
      return await networkProgress(member, [object]);
    case 'vm':
      return await networkProgress(
        member,
        member.shell.state.vm(object)?.allocation.addresses?.map((one) => one.network) ?? [],
      );
    case 'secret':
      return await secretProgress(member, object);
    case 'snapshot':
      return await snapshotDeletionProgress(member, snapshots, object);
    case 'backup':
      return backupJobProgress(member, object);
  }
}
