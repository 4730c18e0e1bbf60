/**
 * Reports how far this host has got with one object, by comparing what the host has with what the cluster's state asks
 * for.
 */
import type { HostProgress, ProgressSubject } from '@n3x/core/api/progress-routes';
import { isOwnMark, ownMarks } from '@n3x/core/host/marks';
import { hostNetworks } from '@n3x/core/host/networks/host-networks';
import { wantsHosts } from '@n3x/core/machine/network/hosts';
import { canOpen, isLocked } from '@n3x/core/machine/secret/readers';
import { isForHost } from '@n3x/core/model/secret/secret';
import type { SnapshotDriver } from '../drivers/storage/snapshots/snapshot-driver.ts';
import type { Member } from './member.ts';

const DONE: HostProgress = { state: 'done', message: '' };

/** Returns the progress for unfinished `work`: `working`, or `failed` if there is a `problem`. */
function unfinished(work: string, problem = ''): HostProgress {
  return problem === '' ? { state: 'working', message: work } : { state: 'failed', message: problem };
}

async function ofNetworks({ shell, membership, networks }: Member, names: readonly string[]): Promise<HostProgress> {
  const { state } = shell;
  const all = names.flatMap((name) => state.table('network').get(name) ?? []);
  if (all.some((network) => wantsHosts(state, network)))
    return unfinished('it is waiting for the addresses of the hosts');
  const problem = await networks.outcome(hostNetworks(state, membership.hostId), names);
  return problem === '' ? DONE : unfinished('it is updating its interfaces and firewall rules', problem);
}

async function ofSecret({ shell, membership, secrets }: Member, name: string): Promise<HostProgress> {
  const { driver } = await secrets.keyring();
  const { state } = shell;
  const secret = state.table('secret').get(name);
  const host = state.host(membership.hostId);
  if (secret === undefined || host === undefined || !isForHost(secret, host.name)) {
    return (await driver.hasFile(name)) ? unfinished('it is removing the file', driver.problem(name)) : DONE;
  }
  if (driver.isWritten(secret)) return DONE;
  if (canOpen(host, secret)) return unfinished('it is writing the file', driver.problem(name, secret.valueIndex));
  return unfinished(
    'it is waiting for the key',
    isLocked(state, secret) ? 'the secret is locked: see `n3xctl secret unlock`' : '',
  );
}

async function ofSnapshot({ shell, membership }: Member, driver: SnapshotDriver, id: string): Promise<HostProgress> {
  if (shell.state.table('snapshot').get(id) !== undefined) return unfinished('the snapshot is not deleted');
  const marks = ownMarks(shell.state, membership.hostId);
  const problem = await driver.remains(id, (mark) => marks !== undefined && isOwnMark(marks, mark));
  return problem === undefined ? DONE : unfinished('it is deleting the images', problem);
}

function ofJob({ shell, backups }: Member, name: string): HostProgress {
  if (backups.isRunning(name)) return unfinished('it is still working on the job');
  const made = shell.state.table('backup').get(name)?.creates;
  const vm = made && shell.state.vm(made.name);
  return vm?.deleting === true && vm.uid === made?.uid ? unfinished(`it is deleting VM ${vm.name}`) : DONE;
}

/** Returns this host's progress with one object. Call it after a read barrier. */
export async function progressOf(
  member: Member,
  snapshots: SnapshotDriver,
  { kind, object }: ProgressSubject,
): Promise<HostProgress> {
  switch (kind) {
    case 'network':
      return await ofNetworks(member, [object]);
    case 'vm':
      return await ofNetworks(
        member,
        member.shell.state.vm(object)?.allocation.addresses?.map((one) => one.network) ?? [],
      );
    case 'secret':
      return await ofSecret(member, object);
    case 'snapshot':
      return await ofSnapshot(member, snapshots, object);
    case 'backup':
      return ofJob(member, object);
  }
}
