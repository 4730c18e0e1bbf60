/** Warnings: conditions that need a person. They are derived from the state, and end when their cause does. */
import { z } from 'zod';
import { since } from '../since.ts';

/** The severity of each code. Codes are part of the interface. */
export const WARNING_CODES = {
  AgentsLost: 'error',
  HostUnreachable: 'error',
  HostBehind: 'error',
  HostLost: 'error',
  StateDiffers: 'error',
  HostOff: 'warning',
  WorkRefused: 'warning',
  SecretNotDelivered: 'warning',
  DrainStuck: 'warning',
  DrainExpired: 'warning',
  FenceFailing: 'warning',
  ProbeFailing: 'warning',
  FirewallBlocks: 'warning',
  VlanBlocked: 'warning',
  HostShaped: 'warning',
  ShapingFailed: 'warning',
  PoolFailed: 'error',
  PoolLow: 'warning',
  PoolFull: 'warning',
  PoolDegraded: 'warning',
  PoolSpaceKept: 'warning',
  DiskFailing: 'error',
  DiskDegraded: 'warning',
  SpaceLow: 'warning',
  SpaceExhausted: 'error',
  KeyExpiring: 'warning',
  KeyExpired: 'error',
  CertificateExpiring: 'warning',
  CertificateExpired: 'error',
  DataInMemory: 'error',
  DataSetAside: 'warning',
  NewerOnDisk: 'warning',
  VolumesDiffer: 'error',
  InstallFailed: 'warning',
  NetbootFailing: 'warning',
  RolloutPaused: 'warning',
  FollowFailed: 'error',
  FollowBlocked: 'warning',
  FollowWaits: 'warning',
  FollowBehind: 'warning',
  FollowNotes: 'warning',
  ChannelFailing: 'warning',
  VmPending: 'warning',
  SetIncomplete: 'warning',
  VmFailed: 'error',
  VmUnhealthy: 'error',
  VmLost: 'error',
  VmEmulated: 'warning',
  ForeignRunner: 'warning',
  ShareFull: 'warning',
  DataUnprotected: 'warning',
  KeysPending: 'warning',
  ClockNotSet: 'warning',
  UnitsFailed: 'warning',
  DeviceMissing: 'warning',
  BackupFailed: 'warning',
  BackupOverdue: 'error',
  BackupsEnded: 'warning',
  BackupUnreadable: 'error',
  BackupPruneFailed: 'warning',
  BackupCopyFailed: 'warning',
  BackupCopyOverdue: 'warning',
  BackupVerifyFailed: 'warning',
  BackupVerifyOverdue: 'warning',
  BackupTestFailed: 'warning',
  BackupTestOverdue: 'warning',
  StateNotSaved: 'warning',
  ScheduleEmpty: 'warning',
  WritesLost: 'error',
  LeaseOutlived: 'error',
  MigrationCrashed: 'warning',
  UpdateRolledBack: 'warning',
  RunnerReverted: 'warning',
  MirrorDegraded: 'warning',
  MirrorDiffered: 'error',
  MirrorNotCompared: 'warning',
  TooFewReplicas: 'warning',
  ReplicaFailed: 'warning',
  ReplicaLate: 'error',
  SnapshotFailed: 'warning',
  SnapshotLate: 'warning',
  ImageFailed: 'warning',
  ImageLost: 'error',
  ImageCopyFailing: 'warning',
  ClockJumped: 'error',
} as const;
/** What is wrong. */
export type WarningCode = keyof typeof WARNING_CODES;

/** Maximum number of warnings with one code that are listed individually. One further warning summarises the rest. */
export const NAMED_MAX = 10;

const kindSchema = z.enum([
  'cluster',
  'host',
  'vm',
  'rollout',
  'install',
  'channel',
  'backuptarget',
  'backupschedule',
  'image',
  'follow',
  'key',
]);

/** A warning. Its code and message may change while it lasts. */
export const warningSchema = z.strictObject({
  /** `KIND/NAME/TOPIC`, or `more/CODE`. It stays the same while the warning lasts. */
  key: z.string().max(192),
  /** A later version may have more codes. */
  code: z.string().max(32),
  severity: z.enum(['warning', 'error']),
  /** The kind of object that it is about. `follow` needs command format 7, and `key` format 8. */
  kind: since(8, 'refuse', since(7, 'refuse', kindSchema, ['follow']), ['key']),
  name: z.string().max(128),
  message: z.string(),
  /** When it began, in ms since 1970, if the cluster records that. */
  sinceMs: z.number().optional(),
  /** Set if this warning summarises that many others, which are not listed. */
  count: z.int().min(1).optional(),
});
export type Warning = z.infer<typeof warningSchema>;
