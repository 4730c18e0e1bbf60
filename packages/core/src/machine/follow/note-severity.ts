/**
 * The severity of the event for a note of a commit. Events are replicated, so it must not depend on the table of levels,
 * which differs between builds.
 */
import type { FollowNote } from '../../model/follow/follow.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';

/** The codes that were warnings in command format 8, whose notes do not say so themselves. */
const WARNINGS_OF_FORMAT_8 = `
  GuestRestarts PendingTaken PendingDropped PendingBlocked StopsForRestore KeysDelayed KeysStay UserDataFirstBoot
  PasswordFirstBoot SecureBootKeysMissing SecureBootKeysStay HardwareUnchecked DevicesReplaced ListReplaced
  FailoverKept FailedBefore FilesHidden TooFewReplicas SettingsRolledBack LaterVolumesStay VolumesStay
  VolumeExchanged FixedFlake StartedByHost DeclaredByHost ReplicasWait BackupsEnd BackupCopiesEnd BackupChecksEnd
  RulesEnd ReplicasEnd ReplicasUncertain SnapshotsEnd PlacementEnds FailoverEnds DataDisposable DataStays KeysReturn
  StaysWithOriginal HostSettingsEnd EvacuationLosesWrites HostStillNamed NoDisk DiskFromIso OtherMachine
  MachineStateMissing NewInstance ReplacedVolume SecondSystemDisk ImageLacksVolumes ImageKeepsIdentity
  UserDataDoubtful PoolInMemory SizeFromFlake GraceTooLong VlanChanged SourceGivesRoot TargetOnOwnDisk OldImageGoes
  BackupLacks BackupsWillFail BackupKeyChanged BackupFileWithdrawn BackupsExpireSooner InvalidSettings Refused
  Followed RollbackUndone RolesLost`
  .trim()
  .split(/\s+/);

export function noteSeverity(state: ClusterState, { code, isWarning }: FollowNote): 'warning' | 'info' {
  return (inForce(state, 9) ? isWarning : WARNINGS_OF_FORMAT_8.includes(code)) ? 'warning' : 'info';
}
