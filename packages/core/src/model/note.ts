/**
 * Notes: messages that tell a user the consequences of a request. `docs/reference/notes.md` lists their codes. Only
 * follows store them in the log.
 */

/** `effect`: what the user has asked for. `hint`: worth knowing. `warning`: it matters even with `--quiet`. */
type Level = 'effect' | 'hint' | 'warning';

/** Every code with its level. The meaning of a code never changes, but the wording of its message may. */
export const NOTE_LEVELS = {
  NoRestart: 'effect',
  AtNextStart: 'effect',
  GuestRestarts: 'warning',
  GuestSwitches: 'effect',
  ChangesPending: 'effect',
  PendingTaken: 'warning',
  PendingDropped: 'warning',
  PendingBlocked: 'warning',
  AwaitsFence: 'effect',
  StopsForRestore: 'warning',

  KeysDelayed: 'warning',
  KeysStay: 'warning',
  UserDataFirstBoot: 'warning',
  PasswordFirstBoot: 'warning',
  SecureBootKeysMissing: 'warning',
  SecureBootKeysStay: 'warning',
  HardwareUnchecked: 'warning',
  DevicesReplaced: 'warning',
  ListReplaced: 'warning',
  FailoverKept: 'warning',
  FailoverDefaultEnds: 'warning',
  FailedBefore: 'warning',
  FilesHidden: 'warning',
  GuestMustGrow: 'effect',
  TooFewReplicas: 'warning',
  CannotFailOver: 'warning',
  SettingsRolledBack: 'warning',
  LaterVolumesStay: 'warning',
  DetachedVolumesStay: 'warning',
  VolumesStay: 'warning',
  AccessStays: 'warning',
  VolumeExchanged: 'warning',
  FixedFlake: 'warning',
  StartedByHost: 'warning',
  DeclaredByHost: 'warning',
  StillDeclared: 'warning',
  BothUse: 'warning',
  CopyStops: 'warning',
  CopyStaysStopped: 'warning',
  ShareNotNamed: 'warning',
  StorageLooksLocal: 'warning',
  SnapshotsKeepPool: 'effect',
  ReplicasWait: 'warning',
  BackupsWait: 'effect',
  MovesAlong: 'effect',
  PoolLeftBehind: 'hint',
  PoolNeedsRestart: 'hint',
  PoolDiffers: 'hint',

  BackupsEnd: 'warning',
  BackupCopiesEnd: 'warning',
  BackupChecksEnd: 'warning',
  RulesEnd: 'warning',
  ReplicasEnd: 'warning',
  ReplicasUncertain: 'warning',
  SnapshotsEnd: 'warning',
  SnapshotsStay: 'hint',
  PlacementEnds: 'warning',
  FailoverEnds: 'warning',
  CarriedSecretsEnd: 'warning',
  DataDisposable: 'warning',
  DataStays: 'warning',
  StaysWithOriginal: 'warning',
  VolumesDeleted: 'warning',
  SnapshotsDeleted: 'warning',
  HostSettingsEnd: 'warning',
  DrainWaits: 'warning',
  EvacuationLosesWrites: 'warning',
  PeerNotCompared: 'warning',
  HostStillNamed: 'warning',

  NoDisk: 'warning',
  NoLogin: 'hint',
  NoSerialLogin: 'hint',
  NoVirtioDrivers: 'hint',
  DiskFromIso: 'warning',
  OtherMachine: 'warning',
  SmallRootDisk: 'hint',
  MachineStateMissing: 'warning',
  NewInstance: 'warning',
  VolumeStartsEmpty: 'warning',
  VolumeOutdated: 'warning',
  ReplacedVolume: 'warning',
  SecondSystemDisk: 'warning',
  NoLiveMove: 'hint',
  SeparateData: 'hint',

  ImageHasFiles: 'hint',
  ImageUnsaved: 'hint',
  ImageLacksVolumes: 'warning',
  ImageKeepsIdentity: 'warning',

  UserDataDoubtful: 'warning',
  NoShutdown: 'hint',
  ScriptedInitrd: 'hint',
  NotMounted: 'hint',
  HostFeatureMissing: 'hint',
  Emulated: 'hint',
  NotConnected: 'hint',
  NoClusterAddress: 'hint',
  PoolMissing: 'hint',
  PoolInMemory: 'warning',
  SecretExposed: 'hint',
  SizeFromFlake: 'warning',
  SecretsNeedModule: 'hint',
  RunsUnderLease: 'hint',
  NoInstantSnapshots: 'hint',
  GraceUnused: 'hint',
  GraceTooLong: 'warning',
  ReadyAtOnce: 'hint',
  AfterStoppedVm: 'hint',
  DrainsSkip: 'hint',

  AddressesStay: 'hint',
  MtuAtNextBuild: 'hint',
  VlanChanged: 'warning',
  BehindRouter: 'hint',
  TrunkUnfiltered: 'hint',
  OutsideLimited: 'hint',
  RuleUnmatched: 'hint',
  SourceGivesRoot: 'warning',
  SnapshotsUnlimited: 'hint',
  KeepBackupKey: 'hint',
  SecretsInBackups: 'hint',
  SharedPathNeeded: 'hint',
  TargetOnOwnDisk: 'warning',
  TargetMisplaced: 'warning',
  NoVmSelected: 'hint',
  OldImageGoes: 'warning',
  BackupLacks: 'warning',
  BackupsWillFail: 'warning',
  BackupKeyShared: 'warning',
  SecretLost: 'warning',
  SecretKnown: 'warning',
  BootUnchecked: 'hint',
  BackupsExpireSooner: 'warning',
  SecretNotEverywhere: 'hint',
  NoRecoveryKey: 'hint',

  Merged: 'effect',
  LeftBehind: 'warning',
  JoinCancelled: 'warning',

  InvalidSettings: 'warning',
  Refused: 'warning',
  NotInCollection: 'hint',
  TakenOver: 'effect',
  Followed: 'warning',
  RollbackUndone: 'warning',
  NotPruned: 'hint',
  DataKept: 'effect',
  RolesLost: 'warning',
} as const satisfies Record<string, Level>;

/** The stable identifier of a note, for programs. */
export type NoteCode = keyof typeof NOTE_LEVELS;

/** One consequence, in one line. */
export interface Note {
  readonly code: NoteCode;
  readonly message: string;
}

/** The notes in an API response. A newer n3xd may send unknown codes. */
export interface WithNotes {
  readonly notes?: readonly string[] | undefined;
  readonly noteCodes?: readonly string[] | undefined;
}

/** Converts notes into the fields `notes` and `noteCodes` of a response. */
export function noteLists(notes: readonly Note[]): { notes: string[]; noteCodes: string[] } {
  return { notes: notes.map(({ message }) => message), noteCodes: notes.map(({ code }) => code) };
}

/** Like {@link noteLists}, but leaves both fields out if there are no notes. */
export function noteFields(notes: readonly Note[]): { notes?: string[]; noteCodes?: string[] } {
  return notes.length === 0 ? {} : noteLists(notes);
}

/** The level of a code. An unknown one is a hint. */
export function levelOf(code: string | undefined): Level {
  const known: Readonly<Record<string, Level>> = NOTE_LEVELS;
  return known[code ?? ''] ?? 'hint';
}

/** The messages of an answer that have one of these levels. */
export function messagesOf({ notes = [], noteCodes = [] }: WithNotes, ...levels: Level[]): string[] {
  return notes.filter((_, at) => levels.includes(levelOf(noteCodes[at])));
}
