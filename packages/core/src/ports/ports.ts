/** Everything that a loop gets from outside. The daemon implements it for real, the simulator in virtual time. */

import type { Random } from '../base/random.ts';
import type { AuditPort } from './audit.ts';
import type { BackupPort } from './backups.ts';
import type { ClientPort } from './client.ts';
import type { DeployPort } from './deploy.ts';
import type { DriverPort } from './driver.ts';
import type { FencePort } from './fence.ts';
import type { FollowPort } from './follow.ts';
import type { ImagePort } from './images.ts';
import type { JournalPort } from './journal.ts';
import type { MirrorPort } from './mirrors.ts';
import type { NeedsPort } from './needs.ts';
import type { NetbootPort } from './netboot.ts';
import type { NetworkPort } from './networks.ts';
import type { NotifyPort } from './notify.ts';
import type { SecretPort } from './secrets.ts';
import type { ShapingPort } from './shaping.ts';
import type { SnapshotPort } from './snapshots.ts';
import type { StandbyPort } from './standby.ts';
import type { StoragePort } from './storage.ts';
import type { SystemPort } from './system.ts';
import type { TracePort } from './trace.ts';
import type { TransportPort } from './transport.ts';
import type { VolumePort } from './volumes.ts';

/** The ports of a loop. */
export interface Ports {
  readonly storage: StoragePort;
  readonly transport: TransportPort;
  readonly driver: DriverPort;
  readonly fence: FencePort;
  readonly volumes: VolumePort;
  /** Without it, the host's pools must not report that they can take snapshots. */
  readonly snapshots?: SnapshotPort;
  /** Without it, the cluster must have no images. */
  readonly images?: ImagePort;
  /** Without it, the host must have no mirrored pools. */
  readonly mirrors?: MirrorPort;
  /** Without it, the driver must report no builds: the host would be chosen to hold runners, and never do it. */
  readonly standby?: StandbyPort;
  /** Without it, the host's backup jobs wait. */
  readonly backups?: BackupPort;
  /** Without it, the cluster must have no channels. */
  readonly notify?: NotifyPort;
  /** Without it, follows wait while this host leads. */
  readonly follow?: FollowPort;
  /** Without it, the host's configuration hands nothing over. */
  readonly deploy?: DeployPort;
  /** Without it, the cluster must have no secrets. */
  readonly secrets?: SecretPort;
  /** Only boot servers have it. */
  readonly netboot?: NetbootPort | undefined;
  readonly networks: NetworkPort;
  /** Without it, the host takes every guest to have what it needs. */
  readonly needs?: NeedsPort;
  /** Without it, orders to shape the host wait. */
  readonly shaping?: ShapingPort;
  readonly system: SystemPort;
  readonly client: ClientPort;
  readonly journal: JournalPort;
  readonly random: Random;
  /** Without it, the loop computes no audit lines. */
  readonly audit?: AuditPort;
  /** Records traces of commands. It has no effect on the loop. */
  readonly trace?: TracePort;
}
