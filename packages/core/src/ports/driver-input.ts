/** The inputs that the host's drivers send to the loop: outcomes of actions, progress and observations. */
import type { Cursor } from '../model/backup/backup-job.ts';
import type { HostFacts, HostSettings } from '../model/host/host.ts';
import type { BackupOutcome } from './backups.ts';
import type { DeployInput } from './deploy.ts';
import type { DriverOutcome, ObservedVm } from './driver.ts';
import type { FollowOutcome } from './follow.ts';
import type { ImageInput } from './images.ts';
import type { FoundMirrors } from './mirrors.ts';
import type { FoundNeeds } from './needs.ts';
import type { NetbootInput } from './netboot.ts';
import type { NetworkFacts, ObservedNetwork } from './networks.ts';
import type { SecretInput } from './secrets.ts';
import type { ShapingInput } from './shaping.ts';
import type { ObservedSnapshot } from './snapshots.ts';
import type { HeldRunner } from './standby.ts';
import type { ObservedSystem, SystemOutcome } from './system.ts';
import type { FoundVolumes, VolumeOutcome } from './volumes.ts';

/** The end of an action, its progress, or an observation. `token` identifies the action, as given to `perform`. */
export type DriverInput =
  | { readonly type: 'driverDone'; readonly token: number; readonly outcome: DriverOutcome }
  /** The driver's observation: all VMs on the host. */
  | { readonly type: 'observed'; readonly vms: readonly ObservedVm[] }
  | { readonly type: 'volumeDone'; readonly token: number; readonly outcome: VolumeOutcome }
  | ({ readonly type: 'volumesObserved' } & FoundVolumes)
  | { readonly type: 'snapshotDone'; readonly token: number; readonly outcome: VolumeOutcome }
  /** All snapshots in the host's pools, as far as these can be read. */
  | { readonly type: 'snapshotsObserved'; readonly snapshots: readonly ObservedSnapshot[] }
  | {
      /** The progress of a backup action. */
      readonly type: 'backupMoved';
      readonly token: number;
      /** The bytes of volume data that the action has read or written so far. `totalBytes` is the amount at its end. */
      readonly bytes: number;
      readonly totalBytes?: number;
      /** For work that counts no bytes: how much of it is done, from 0 to 1. */
      readonly share?: number;
      /** The position in the backup that the action has reached. */
      readonly cursor?: Cursor;
    }
  | { readonly type: 'backupDone'; readonly token: number; readonly bytes: number; readonly outcome: BackupOutcome }
  | { readonly type: 'standbyDone'; readonly token: number; readonly outcome: DriverOutcome }
  /** All runners that the host holds in advance. */
  | { readonly type: 'standbyObserved'; readonly held: readonly HeldRunner[] }
  | DeployInput
  | SecretInput
  | ImageInput
  | ShapingInput
  | NetbootInput
  | { readonly type: 'notifyDone'; readonly token: number; readonly failure: string | undefined }
  | { readonly type: 'followDone'; readonly token: number; readonly outcome: FollowOutcome }
  | { readonly type: 'mirrorDone'; readonly token: number; readonly outcome: DriverOutcome }
  /** Never comes on a host without mirrored pools. */
  | ({ readonly type: 'mirrorsObserved' } & FoundMirrors)
  /** The networks that n3x connects on this host, and what the host has found out about itself. */
  | { readonly type: 'networksObserved'; readonly networks: readonly ObservedNetwork[]; readonly facts: NetworkFacts }
  | { readonly type: 'needsObserved'; readonly found: FoundNeeds }
  | { readonly type: 'systemDone'; readonly token: number; readonly outcome: SystemOutcome }
  /** The NixOS system of the host. Never comes on a host without NixOS. */
  | { readonly type: 'systemObserved'; readonly system: ObservedSystem }
  /** Information about the host, at start and after each reload of its configuration. */
  | {
      readonly type: 'hostInfo';
      readonly addresses: readonly string[];
      readonly settings: HostSettings;
      readonly facts: HostFacts;
    };
