/**
 * Enforces the protection of VMs and their data. The guard does not know individual commands. It inspects the changes
 * that a log entry has made, and rolls them all back if any would lose protected data. So new commands are covered
 * automatically. Each `of...` function checks one kind of change, and returns a refusal or undefined.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { BackupJob } from '../../model/backup/backup-job.ts';
import type { ObjectChange } from '../../model/object.ts';
import type { Snapshot } from '../../model/snapshot/snapshot.ts';
import { type Vm, type VmSpec, vmVolumes } from '../../model/vm/vm.ts';
import { isHostBound } from '../../model/volume/vm-data.ts';
import { lineOf, type StoredVolume, type VmVolume } from '../../model/volume/volume.ts';
import { type OwnedVolume, volumesOf } from '../snapshot/find.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { no, type Verdict } from '../verdict.ts';
import { volumeOf } from '../volume/volume-of.ts';
import { endangeredBackups, endangeredSnapshots, givesUpData } from './risks.ts';

/** Who has proposed a command. Only n3x itself lets scheduled snapshots expire. */
export type Proposer = 'user' | 'n3x';

function refusal(name: string, loss: string): Verdict {
  const message = `VM ${name} is protected, and this would ${loss}: first run \`n3xctl vm unprotect ${name}\``;
  return no(ERROR_CODES.refused, message, { name, protected: true });
}

/** Why a protected VM cannot get a spec; undefined when it can, or is not protected. */
export function protectedSpecRefusal(vm: Vm, spec: VmSpec): Verdict | undefined {
  const isLoss = vm.protected === true && (spec.disposable === true || givesUpData(vm, spec));
  return isLoss ? refusal(vm.name, 'make it disposable') : undefined;
}

/**
 * Returns the name of the protected VM that a volume belongs to, if any. That includes the volumes that a restore or a
 * failover took from the VM.
 */
function keeperOf(state: ClusterState, { volume, vm }: OwnedVolume): string | undefined {
  const wasReplaced = 'kind' in volume && volume.replaced !== undefined && volume.deleting !== true;
  const keeper = wasReplaced && volume.vmDeleted !== true ? state.vm(volume.formerVm) : vm;
  return keeper?.protected === true ? keeper.name : undefined;
}

/**
 * Refuses a change that takes a volume from the protected VM `keeper`, or that deletes its snapshots sooner. `volume`
 * is as it was before the entry.
 */
function ofVolume(state: ClusterState, keeper: string, volume: VmVolume | StoredVolume): Verdict | undefined {
  if (!volume.created) return undefined;
  // A volume that is being restored (`origin`) has no data of its own, and may be replaced. But its snapshots must stay
  // with the VM, so check the volume that now continues its history (its line).
  const uid = volume.origin === undefined ? volume.uid : state.indexes.snapshots.volumeOfLine(lineOf(volume));
  const now = volumeOf(state, uid);
  if (now === undefined || keeperOf(state, now) !== keeper) {
    return refusal(keeper, `take away its volume ${volume.name} (${volume.uid})`);
  }
  const endangered = endangeredSnapshots(state, volume, now.volume.protection);
  return endangered.length === 0 ? undefined : refusal(keeper, `delete snapshots of its volume ${volume.name} sooner`);
}

/** Whether the set of a VM is going to delete it. */
export function isUnwanted(state: ClusterState, { memberOf }: Vm): boolean {
  const set = state.table('vmset').get(memberOf?.set);
  return memberOf !== undefined && set !== undefined && (set.deleting || memberOf.ordinal >= set.replicas);
}

function ofVm(state: ClusterState, before: Vm, proposer: Proposer): Verdict | undefined {
  const { name } = before;
  const vm = state.vm(name);
  if (vm?.uid !== before.uid || vm.deleting) return refusal(name, vm?.releasing === true ? 'release it' : 'delete it');
  if (vm.protected !== true) return refusal(name, 'lift its protection');
  // `home` is the host that may hold data of the VM outside its volumes.
  const abandonsDisks =
    proposer === 'user' && before.home !== undefined && vm.home === undefined && isHostBound(before);
  if (abandonsDisks) return refusal(name, 'give up its disks');
  return (
    vmVolumes(before)
      .map((volume) => ofVolume(state, name, volume))
      .find(Boolean) ?? (vm.spec === before.spec ? undefined : protectedSpecRefusal(before, vm.spec))
  );
}

function ofSnapshot(state: ClusterState, snapshot: Snapshot, proposer: Proposer): Verdict | undefined {
  const { purpose, moment, name } = snapshot;
  // A snapshot without a `moment` has not been taken. Only snapshots by users and schedules are protected, and n3x
  // itself may let the scheduled ones expire.
  if (moment === undefined || !(purpose === 'user' || (purpose === 'schedule' && proposer === 'user')))
    return undefined;
  const [keeper] = volumesOf(state, snapshot).flatMap((owned) => keeperOf(state, owned) ?? []);
  return keeper === undefined ? undefined : refusal(keeper, `delete its snapshot ${name}`);
}

/** Refuses a change of a set that would make it delete a protected member. */
function ofSet(state: ClusterState, uid: string): Verdict | undefined {
  const vms = [...state.indexes.protectedVms].sort().flatMap((name) => state.vm(name) ?? []);
  const unwanted = vms.find((vm) => vm.memberOf?.uid === uid && isUnwanted(state, vm));
  return unwanted && refusal(unwanted.name, 'delete it');
}

/** Refuses a new job that deletes a backup of a protected VM. */
function ofNewJob(state: ClusterState, job: BackupJob): Verdict | undefined {
  if (job.type !== 'delete') return undefined;
  // A VM that was restored under another name depends on the backup that it came from, until it has a backup of its
  // own.
  const needsIt = ({ restoredFrom, backups }: Vm): boolean =>
    restoredFrom === job.backup && (backups?.good ?? []).length === 0;
  const vms = [job.vm, ...[...state.indexes.protectedVms].sort()].flatMap((name) => state.vm(name) ?? []);
  const vm = vms.find((one) => one.protected === true && (one.name === job.vm || needsIt(one)));
  return vm && refusal(vm.name, 'delete one of its backups');
}

function ofChange(state: ClusterState, { before, object }: ObjectChange, proposer: Proposer): Verdict | undefined {
  switch (before?.kind) {
    case undefined:
      return object?.kind === 'backup' ? ofNewJob(state, object) : undefined;
    case 'vm':
      return before.protected === true ? ofVm(state, before, proposer) : undefined;
    case 'volume': {
      const keeper = keeperOf(state, { volume: before, vm: undefined });
      return keeper === undefined ? undefined : ofVolume(state, keeper, before);
    }
    case 'snapshot':
      return object === null ? ofSnapshot(state, before, proposer) : undefined;
    case 'vmset':
      return ofSet(state, before.uid);
    case 'backupschedule': {
      const vms = object?.kind === 'backupschedule' ? endangeredBackups(state, before, object.settings) : [];
      const vm = vms.find((one) => one.protected === true);
      return vm && refusal(vm.name, 'delete its backups sooner');
    }
    default:
      return undefined;
  }
}

/**
 * Runs `work`, and rolls it back with a refusal if it would lose a protected VM or its data. Nothing else may have
 * changed in `tx` before this call.
 */
export function guarded(tx: Transaction, proposer: Proposer, work: () => Verdict): Verdict {
  if (tx.state.indexes.protectedVms.size === 0) return work();
  return tx.allOrNothing(() => {
    const verdict = work();
    for (const change of tx.changesSoFar()) {
      const loss = ofChange(tx.state, change, proposer);
      if (loss !== undefined) return { ok: false, verdict: loss };
    }
    return { ok: true, verdict };
  }).verdict;
}
