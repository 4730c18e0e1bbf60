/** All planted bugs. */

import { ACCESS_MUTATIONS } from './access.ts';
import { ACTIVITY_MUTATIONS } from './activities.ts';
import { ADOPTION_MUTATIONS } from './adoption.ts';
import { ATTACHING_MUTATIONS } from './attaching.ts';
import { BACKUP_MUTATIONS } from './backups.ts';
import { CLIENT_MUTATIONS } from './clients.ts';
import { CLONE_MUTATIONS } from './clones.ts';
import { COLLECTION_MUTATIONS } from './collections.ts';
import { CONFIGURATION_MUTATIONS } from './configurations.ts';
import { DEPLOY_MUTATIONS } from './deploys.ts';
import { DEVICE_MUTATIONS } from './devices.ts';
import { DIVERGENCE_MUTATIONS } from './divergence.ts';
import { DURABILITY_MUTATIONS } from './durability.ts';
import { ELECTION_MUTATIONS } from './elections.ts';
import { FOLLOW_MUTATIONS } from './follows.ts';
import { HOST_MUTATIONS } from './hosts.ts';
import { IGNORED_STOP_MUTATIONS } from './ignored-stops.ts';
import { IMAGE_MUTATIONS } from './images.ts';
import { INSTALL_MUTATIONS } from './installs.ts';
import { LEASE_MUTATIONS } from './leases.ts';
import { LIVE_MUTATIONS } from './live-migrations.ts';
import { LOAD_MUTATIONS } from './load.ts';
import { LOCK_MUTATIONS } from './locks.ts';
import { LOOP_MUTATIONS } from './loop.ts';
import { LOST_CHANGE_MUTATIONS } from './lost-changes.ts';
import { MACHINE_MUTATIONS } from './machine.ts';
import { MEMBERSHIP_MUTATIONS } from './membership.ts';
import { MIRROR_COPY_MUTATIONS } from './mirror-copies.ts';
import { MIRROR_MOVE_MUTATIONS } from './mirror-moves.ts';
import { MIRROR_MUTATIONS } from './mirrors.ts';
import { MOVE_MUTATIONS } from './moves.ts';
import type { Mutation } from './mutation.ts';
import { NEEDS_MUTATIONS } from './needs.ts';
import { NETWORK_MUTATIONS } from './networks.ts';
import { NOTIFICATION_MUTATIONS } from './notifications.ts';
import { OTHERS_MUTATIONS } from './others.ts';
import { OUTAGE_MUTATIONS } from './outages.ts';
import { OVERLOAD_MUTATIONS } from './overload.ts';
import { OWN_DATA_MUTATIONS } from './own-data.ts';
import { PENDING_MUTATIONS } from './pending.ts';
import { POOL_MOVE_MUTATIONS } from './pool-moves.ts';
import { POOL_MUTATIONS } from './pools.ts';
import { PROJECT_MUTATIONS } from './projects.ts';
import { PROTECTED_MUTATIONS } from './protected.ts';
import { PROTOCOL_MUTATIONS } from './protocol.ts';
import { READ_MUTATIONS } from './reads.ts';
import { RELAY_MUTATIONS } from './relays.ts';
import { REPLICA_MUTATIONS } from './replicas.ts';
import { REPLICATION_MUTATIONS } from './replication.ts';
import { RESERVATION_MUTATIONS } from './reservations.ts';
import { REST_MUTATIONS } from './rest.ts';
import { RESTART_LEASE_MUTATIONS } from './restart-leases.ts';
import { RESTART_MUTATIONS } from './restarts.ts';
import { ROLLOUT_MUTATIONS } from './rollouts.ts';
import { SECRET_MUTATIONS } from './secrets.ts';
import { SET_MUTATIONS } from './sets.ts';
import { SHAPING_MUTATIONS } from './shaping.ts';
import { SNAPSHOT_MUTATIONS } from './snapshots.ts';
import { SOURCE_MUTATIONS } from './sources.ts';
import { STANDBY_MUTATIONS } from './standby.ts';
import { START_ORDER_MUTATIONS } from './start-order.ts';
import { STORAGE_MUTATIONS } from './storage.ts';
import { SWITCH_MUTATIONS } from './switches.ts';
import { TWIN_MUTATIONS } from './twins.ts';
import { UPKEEP_MUTATIONS } from './upkeep.ts';
import { VOLUME_COPY_MUTATIONS } from './volume-copies.ts';
import { VOLUME_SNAPSHOT_MUTATIONS } from './volume-snapshots.ts';
import { VOLUME_MUTATIONS } from './volumes.ts';

/** All planted bugs. */
export const MUTATIONS: readonly Mutation[] = [
  ...ELECTION_MUTATIONS,
  ...PROTOCOL_MUTATIONS,
  ...REPLICATION_MUTATIONS,
  ...DURABILITY_MUTATIONS,
  ...STORAGE_MUTATIONS,
  ...SNAPSHOT_MUTATIONS,
  ...READ_MUTATIONS,
  ...MACHINE_MUTATIONS,
  ...LOOP_MUTATIONS,
  ...HOST_MUTATIONS,
  ...RESTART_MUTATIONS,
  ...MOVE_MUTATIONS,
  ...CONFIGURATION_MUTATIONS,
  ...CLIENT_MUTATIONS,
  ...LOCK_MUTATIONS,
  ...LEASE_MUTATIONS,
  ...RESTART_LEASE_MUTATIONS,
  ...OUTAGE_MUTATIONS,
  ...NETWORK_MUTATIONS,
  ...MEMBERSHIP_MUTATIONS,
  ...PROJECT_MUTATIONS,
  ...SET_MUTATIONS,
  ...SOURCE_MUTATIONS,
  ...VOLUME_MUTATIONS,
  ...VOLUME_COPY_MUTATIONS,
  ...ATTACHING_MUTATIONS,
  ...LOST_CHANGE_MUTATIONS,
  ...ADOPTION_MUTATIONS,
  ...ACTIVITY_MUTATIONS,
  ...OTHERS_MUTATIONS,
  ...ROLLOUT_MUTATIONS,
  ...UPKEEP_MUTATIONS,
  ...ACCESS_MUTATIONS,
  ...SECRET_MUTATIONS,
  ...COLLECTION_MUTATIONS,
  ...VOLUME_SNAPSHOT_MUTATIONS,
  ...REPLICA_MUTATIONS,
  ...POOL_MUTATIONS,
  ...POOL_MOVE_MUTATIONS,
  ...MIRROR_MUTATIONS,
  ...MIRROR_COPY_MUTATIONS,
  ...MIRROR_MOVE_MUTATIONS,
  ...STANDBY_MUTATIONS,
  ...BACKUP_MUTATIONS,
  ...NOTIFICATION_MUTATIONS,
  ...SHAPING_MUTATIONS,
  ...DIVERGENCE_MUTATIONS,
  ...LOAD_MUTATIONS,
  ...REST_MUTATIONS,
  ...RELAY_MUTATIONS,
  ...OVERLOAD_MUTATIONS,
  ...DEVICE_MUTATIONS,
  ...INSTALL_MUTATIONS,
  ...LIVE_MUTATIONS,
  ...IMAGE_MUTATIONS,
  ...PROTECTED_MUTATIONS,
  ...CLONE_MUTATIONS,
  ...START_ORDER_MUTATIONS,
  ...IGNORED_STOP_MUTATIONS,
  ...RESERVATION_MUTATIONS,
  ...SWITCH_MUTATIONS,
  ...PENDING_MUTATIONS,
  ...FOLLOW_MUTATIONS,
  ...DEPLOY_MUTATIONS,
  ...OWN_DATA_MUTATIONS,
  ...TWIN_MUTATIONS,
  ...NEEDS_MUTATIONS,
];
