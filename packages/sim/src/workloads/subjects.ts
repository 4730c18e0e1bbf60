/**
 * Creates the `Parts` (simulated drivers, rules to check, and users) for the optional features that a workload adds to
 * a run.
 */

import type { Random } from '@n3x/core/base/random';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { RunOptions } from '../run-types.ts';
import type { World } from '../world/world.ts';
import { BackupParts } from './backups.ts';
import { burstParts } from './bursts.ts';
import { congestionParts } from './congestion.ts';
import { deviceParts } from './devices.ts';
import { DivergenceParts } from './divergence.ts';
import { FollowParts } from './follows.ts';
import { ImageParts } from './images.ts';
import { InstallParts } from './installs.ts';
import { LiveParts } from './live-migrations.ts';
import { LostChangeParts } from './lost-changes.ts';
import { MirrorCopyParts } from './mirror-copies.ts';
import { MirrorParts } from './mirrors.ts';
import { NotificationParts } from './notifications.ts';
import { OwnDataParts } from './own-data.ts';
import type { Parts } from './parts.ts';
import { PendingParts } from './pending.ts';
import { poolMoveParts } from './pool-moves.ts';
import { relayParts } from './relays.ts';
import { RemovalParts } from './removals.ts';
import { reservationParts } from './reservations.ts';
import { SecretParts } from './secrets.ts';
import { ShapingParts } from './shaping.ts';
import { StandbyParts } from './standby.ts';
import { startOrderParts } from './start-order.ts';
import { SwitchParts } from './switches.ts';
import { UnattendedParts } from './unattended.ts';
import { uplinkParts } from './uplink.ts';
import { vouchingParts } from './vouching.ts';

/** Yields the parts that strain the links between hosts. */
function* linkParts(
  workload: RunOptions['workload'],
  world: () => World,
  random: Random,
  hasNoFaults: boolean,
): Generator<Parts> {
  if (workload.bursts) yield burstParts(world, random.fork('bursts'), hasNoFaults);
  if (workload.uplink) yield uplinkParts(world, random.fork('uplink'), hasNoFaults);
  if (workload.congestion) yield congestionParts(world, random.fork('congestion'), hasNoFaults);
}

/**
 * Returns the parts of all features that the workload enables. Without `trustsLeases`, the clocks may drift so much
 * that a VM still runs after its failover.
 */
export function partsOf(
  { workload, profile, faults, durationMs }: RunOptions,
  world: () => World,
  state: () => ClusterState | undefined,
  random: Random,
  trustsLeases: boolean,
): Parts[] {
  const parts: Parts[] = [];
  if (workload.secrets) parts.push(new SecretParts(world, state, random.fork('secrets')));
  if (workload.standby) parts.push(new StandbyParts(world, random.fork('standby')));
  if (workload.vouching) parts.push(vouchingParts(world, random.fork('vouching')));
  if (workload.backups) parts.push(new BackupParts(world, state, random.fork('backups')));
  if (workload.notifications) parts.push(new NotificationParts(world, random.fork('notify')));
  if (workload.devices) parts.push(deviceParts(world, random.fork('devices')));
  if (workload.ownData) parts.push(new OwnDataParts(world, state, random.fork('own data')));
  if (workload.poolMoves) parts.push(poolMoveParts(world, state, random.fork('pool moves')));
  if (workload.live) parts.push(new LiveParts(world, random.fork('live'), workload.mirrors));
  if (workload.switches) parts.push(new SwitchParts(world, random.fork('switches')));
  if (workload.pending) parts.push(new PendingParts(world, random.fork('pending')));
  if (workload.images) parts.push(new ImageParts(world, random.fork('images'), !workload.casualties));
  const mirrored = workload.mirrors && new MirrorParts(world, state, random, workload, trustsLeases);
  if (mirrored) parts.push(mirrored);
  if (mirrored && workload.backups)
    parts.push(new MirrorCopyParts(world, state, random.fork('mirror copies'), mirrored.observer.contents));
  if (workload.installs) parts.push(new InstallParts(world, state, random.fork('installs')));
  if (workload.shaping) parts.push(new ShapingParts(world, state, random.fork('shaping')));
  if (workload.directHosts) parts.push(relayParts(world, state, random.fork('relays'), workload.directHosts));
  if (workload.removals) parts.push(new RemovalParts(world, state, random.fork('removals')));
  if (workload.lostChanges) parts.push(new LostChangeParts(world, random.fork('lost changes')));
  const hasNoFaults = profile.name === 'calm' && !faults?.length;
  if (workload.startOrder)
    // A profile with `oneByOne` injects one fault at a time, each after the cluster has recovered.
    parts.push(startOrderParts(world, state, random.fork('start order'), profile.oneByOne === true));
  if (workload.reservations) parts.push(reservationParts(world, state, random.fork('reservations')));
  if (workload.follows) parts.push(new FollowParts(world, state, random.fork('follows'), hasNoFaults));
  if (workload.unattended) parts.push(new UnattendedParts(world, state, random.fork('weeks'), hasNoFaults, durationMs));
  parts.push(...linkParts(workload, world, random, hasNoFaults));
  if (workload.divergence) {
    const mayCrash = profile.name !== 'calm' && profile.oneByOne !== true;
    parts.push(new DivergenceParts(world, random.fork('divergence'), hasNoFaults, mayCrash));
  }
  return parts;
}
