/**
 * Finds the VMs and data that a user's command deletes: immediately, through a set, or through a setting. The user
 * needs the right to delete each of them (`access/needs.ts`), and `apply` checks that the list has not changed since
 * (`permit.ts`). Each `of...` function returns the deletions for one kind of object or action.
 */
import { isActive } from '../../model/backup/backup-job.ts';
import { memberName, type VmSet } from '../../model/set/vm-set.ts';
import type { Snapshot } from '../../model/snapshot/snapshot.ts';
import { isFenced, type Vm, type VmSpec, vmVolumes } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import type { Protection, ProtectionChanges } from '../../model/volume/protection.ts';
import { commandsOf } from '../collection/volumes.ts';
import type { Command } from '../command.ts';
import { membersOf } from '../set/set.ts';
import { isReplaceable } from '../set/step.ts';
import { type OwnedVolume, snapshotsOf } from '../snapshot/find.ts';
import { replicaPlan } from '../snapshot/replicas.ts';
import type { ClusterState } from '../state/state.ts';
import { rolledBackSpec } from '../vm/rollback.ts';
import { ownerOf, volumeOf } from '../volume/volume-of.ts';
import { volumeSpecs } from '../volume/volumes.ts';
import { endangeredBackups, endangeredSnapshots, givesUpData } from './risks.ts';

/** One thing that a command deletes. */
export interface Deletion {
  /** `disks`: the VM stays, and loses its present data. `backups`: one or more backups of a VM. */
  readonly kind: 'vm' | 'disks' | 'backups' | 'volume' | 'snapshot';
  /** The uid of a volume, the id of a snapshot, or else the name of the VM. */
  readonly id: string;
  /** One sentence for a refusal. */
  readonly why: string;
}

function ofSnapshots(snapshots: readonly Snapshot[], why: string): Deletion[] {
  return snapshots.map(({ id }) => ({ kind: 'snapshot', id, why }));
}

/**
 * Returns the deletion of a volume and of its snapshots. Snapshots from another project are left out, because the user
 * who moved the volume here was already authorised for those.
 */
function ofVolume(state: ClusterState, owned: OwnedVolume, why: string): Deletion[] {
  const snapshots = snapshotsOf(state, owned.volume).filter(
    ({ purpose, vm }) => (purpose === 'user' || purpose === 'schedule') && projectOf(vm) === projectOf(ownerOf(owned)),
  );
  return [{ kind: 'volume', id: owned.volume.uid, why }, ...ofSnapshots(snapshots, why)];
}

/**
 * Returns the deletion of a VM, and of those volumes that are deleted with it: `none`, `all`, or those not marked to be
 * kept (`unkept`).
 */
function ofVm(
  state: ClusterState,
  vm: Vm | undefined,
  volumesDeleted: 'none' | 'unkept' | 'all',
  why: string,
): Deletion[] {
  if (vm === undefined || vm.deleting) return [];
  const volumes = vmVolumes(vm).filter(
    ({ keep }) => volumesDeleted === 'all' || (volumesDeleted === 'unkept' && keep !== true),
  );
  return [{ kind: 'vm', id: vm.name, why }, ...volumes.flatMap((volume) => ofVolume(state, { volume, vm }, why))];
}

/**
 * Returns the deletions implied by giving a volume to a VM. It counts as deleted if the VM is disposable, or if the
 * volume gets a new owner or name, because policies about its old name then no longer protect it.
 */
function ofAttaching(
  state: ClusterState,
  uid: string,
  vm: string,
  newName: string | undefined,
  spec?: VmSpec,
): Deletion[] {
  const owned = volumeOf(state, uid);
  if (owned === undefined || owned.vm?.name === vm) return [];
  if (spec?.disposable === true) return ofVolume(state, owned, 'A disposable VM may lose its volumes');
  const keepsName = ownerOf(owned) === vm && (newName ?? owned.volume.name) === owned.volume.name;
  return keepsName ? [] : ofVolume(state, owned, 'Under another VM or name, the volume could be deleted');
}

/**
 * Returns the deletions implied by giving a VM this spec: volumes that a new VM takes over, or data that an existing VM
 * puts at risk by becoming disposable.
 */
function ofSpec(state: ClusterState, name: string, spec: VmSpec): Deletion[] {
  const vm = state.vm(name);
  if (vm === undefined) {
    return volumeSpecs(spec).flatMap((one) => (one.from ? ofAttaching(state, one.from, name, one.name, spec) : []));
  }
  if (!givesUpData(vm, spec)) return [];
  const why = 'A disposable VM may lose its data';
  const volumes = vmVolumes(vm).flatMap((volume) => ofVolume(state, { volume, vm }, why));
  return [{ kind: 'disks', id: name, why }, ...volumes];
}

/**
 * Returns the specs that a rollback to the generation `to` may give a VM. Without `to`, the state machine chooses, so
 * all past specs count.
 */
export function rollbackSpecs(state: ClusterState, name: string, to: number | undefined): VmSpec[] {
  const vm = state.vm(name);
  if (vm?.revisions === undefined) return [];
  const chosen = vm.revisions.filter(({ generation }) => (to ?? generation) === generation);
  return chosen.map((past) => rolledBackSpec(state, vm, past));
}

/** Like {@link rollbackSpecs}, for a set. */
export function rollbackTemplates(set: VmSet | undefined, to: number | undefined): VmSpec[] {
  return (set?.revisions ?? []).filter(({ number }) => (to ?? number) === number).map(({ template }) => template);
}

/** The commands by which users change sets. */
type SetChange = Extract<Command, { type: `vmSet${'Create' | 'Scale' | 'Update' | 'Rollback' | 'Delete'}` }>;

function ofSet(state: ClusterState, command: SetChange): Deletion[] {
  if (command.type === 'vmSetCreate') return ofSpec(state, memberName(command.name, 0), command.template);
  const set = state.table('vmset').get(command.name);
  const members = set === undefined ? [] : membersOf(state, set);
  if (command.type === 'vmSetDelete') {
    const fate = command.keepVolumes === true ? 'none' : 'unkept';
    return members.flatMap((vm) => ofVm(state, vm, fate, 'It is deleted with the set'));
  }
  if (command.type === 'vmSetScale') {
    const leaving = members.filter(({ memberOf }) => (memberOf?.ordinal ?? 0) >= command.replicas);
    return leaving.flatMap((vm) => ofVm(state, vm, 'unkept', 'Scaling down deletes it'));
  }
  const templates = command.type === 'vmSetUpdate' ? [command.template] : rollbackTemplates(set, command.to);
  return members.flatMap(({ name }) => templates.flatMap((template) => ofSpec(state, name, template)));
}

/**
 * Returns the snapshots and replicas that new settings for a volume's snapshots and replication (its `protection`)
 * would delete.
 */
function ofSettings(state: ClusterState, uid: string, changes: ProtectionChanges): Deletion[] {
  const { volume, vm } = volumeOf(state, uid) ?? {};
  if (volume === undefined) return [];
  // An absent change keeps the setting, and null removes it.
  const newValue = <K extends keyof Protection>(key: K) =>
    changes[key] === undefined ? volume.protection?.[key] : (changes[key] ?? undefined);
  const protection = {
    replicateSeconds: newValue('replicateSeconds'),
    snapshotSeconds: newValue('snapshotSeconds'),
    retention: newValue('retention'),
  };
  const scheduled = ofSnapshots(endangeredSnapshots(state, volume, protection), 'The new schedule deletes it sooner');
  if (vm === undefined || replicaPlan(state, vm) === undefined) return scheduled;
  const volumes = vmVolumes(vm).map((one) => (one.uid === uid ? { ...one, protection } : one));
  const replicas = replicaPlan(state, { ...vm, volumes }) === undefined ? snapshotsOf(state, volume, 'replica') : [];
  return [...scheduled, ...ofSnapshots(replicas, 'The end of replication deletes it')];
}

/** Returns the deletion of a VM's current data, if the VM exists. */
function ofReplacing(state: ClusterState, name: string | undefined, why: string): Deletion[] {
  return name === undefined || state.vm(name) === undefined ? [] : [{ kind: 'disks', id: name, why }];
}

/**
 * Returns the deletions caused by removing a host. Sets delete those of their members that cannot continue on another
 * host.
 */
function ofHostRemoval(state: ClusterState, name: string): Deletion[] {
  return [...state.vmsOnHost(state.hostByName(name)?.id)]
    .filter((vm) => vm.memberOf !== undefined && !isFenced(vm.spec) && isReplaceable(state, vm))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .flatMap((vm) => ofVm(state, vm, 'unkept', 'Its set deletes it when the host is removed'));
}

function ofCancel(state: ClusterState, name: string): Deletion[] {
  const job = state.table('backup').get(name);
  const vm = state.vm(job?.creates?.name);
  if (job === undefined || !isActive(job) || vm?.uid !== job.creates?.uid) return [];
  return ofVm(state, vm, 'all', 'Cancelling the job deletes its VM');
}

/** Everything that a command deletes if it succeeds in this state. The order is the same on all hosts. */
export function deletionsOf(state: ClusterState, command: Command): Deletion[] {
  switch (command.type) {
    case 'collectionApply':
      return commandsOf(state, command).flatMap((step) => deletionsOf(state, step));
    case 'vmDelete': {
      const fate = command.keepVolumes === true ? 'none' : 'unkept';
      return ofVm(state, state.vm(command.name), fate, 'It is deleted with the VM');
    }
    case 'vmRelease':
      return ofVm(state, state.vm(command.name), 'all', 'The cluster forgets a released VM and its data');
    case 'vmCreate':
    case 'vmUpdate':
      return ofSpec(state, command.name, command.spec);
    case 'vmRollback':
      return rollbackSpecs(state, command.name, command.to).flatMap((spec) => ofSpec(state, command.name, spec));
    case 'vmSetCreate':
    case 'vmSetScale':
    case 'vmSetUpdate':
    case 'vmSetRollback':
    case 'vmSetDelete':
      return ofSet(state, command);
    case 'volumeDelete': {
      const owned = volumeOf(state, command.uid);
      return owned === undefined ? [] : ofVolume(state, owned, 'It is deleted with the volume');
    }
    case 'volumeAttach': {
      // A volume that is attached to a member of a set replaces the member's own.
      const replacesVolume = state.vm(command.name)?.memberOf !== undefined;
      const replaced = replacesVolume ? ofReplacing(state, command.name, 'The volume replaces its data') : [];
      return [...ofAttaching(state, command.uid, command.name, command.as), ...replaced];
    }
    case 'volumeSet':
      return ofSettings(state, command.uid, command.changes);
    case 'volumeRestore': {
      const name = command.as === undefined ? volumeOf(state, command.uid)?.vm?.name : undefined;
      return ofReplacing(state, name, 'The restore replaces its data. Restore to a new volume with --as');
    }
    case 'vmRestore': {
      const { name, snapshot, withBuild } = command;
      const to = state.table('snapshot').get(snapshot)?.of?.build;
      const specs = withBuild === true ? rollbackSpecs(state, name, to) : [];
      const ofBuild = specs.flatMap((spec) => ofSpec(state, name, spec));
      return [...ofReplacing(state, name, 'The restore replaces its data'), ...ofBuild];
    }
    case 'backupRestoreInPlace':
      return ofReplacing(state, command.name, 'The restore replaces its data. Restore to a new VM with --as');
    case 'vmUseReplica':
      return command.acceptLoss === true ? ofReplacing(state, command.name, 'It loses its newest data') : [];
    case 'backupScheduleSet': {
      const schedule = state.table('backupschedule').get(command.name);
      const vms = schedule === undefined ? [] : endangeredBackups(state, schedule, command.changes);
      return vms.map(({ name: id }) => ({ kind: 'backups', id, why: 'The new schedule deletes them sooner' }));
    }
    case 'backupDelete':
      return [{ kind: 'backups', id: command.of.vm, why: 'The backup is of this VM' }];
    case 'backupCancel':
      return ofCancel(state, command.job);
    case 'hostRemove':
      return ofHostRemoval(state, command.name);
    default:
      // `snapshotDelete` and `volumeRecreate` delete only the object of their own action.
      return [];
  }
}
