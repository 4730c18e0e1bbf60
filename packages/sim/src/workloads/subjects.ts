/** Creates a `WorkloadFeature` for each optional feature that a workload adds to a run. */

import type { Random } from '@n3x/core/base/random';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { RunOptions } from '../run-types.ts';
import type { World } from '../world/world.ts';
import { BackupFeature } from './backups.ts';
import { burstFeature } from './bursts.ts';
import { congestionFeature } from './congestion.ts';
import { DeployFeature } from './deploys.ts';
import { deviceFeature } from './devices.ts';
import { DivergenceFeature } from './divergence.ts';
import { FollowFeature } from './follows.ts';
import { ignoredStopFeature } from './ignored-stops.ts';
import { ImageFeature } from './images.ts';
import { InstallFeature } from './installs.ts';
import { LiveMigrationFeature } from './live-migrations.ts';
import { LostChangeFeature } from './lost-changes.ts';
import { MirrorCopyFeature } from './mirror-copies.ts';
import { MirrorFeature } from './mirrors.ts';
import { NeedsFeature } from './needs.ts';
import { NotificationFeature } from './notifications.ts';
import { OwnDataFeature } from './own-data.ts';
import type { WorkloadFeature } from './parts.ts';
import { PendingChangeFeature } from './pending.ts';
import { poolMoveFeature } from './pool-moves.ts';
import { relayFeature } from './relays.ts';
import { RemovalFeature } from './removals.ts';
import { reservationFeature } from './reservations.ts';
import { SecretFeature } from './secrets.ts';
import { ShapingFeature } from './shaping.ts';
import { StandbyFeature } from './standby.ts';
import { startOrderFeature } from './start-order.ts';
import { SwitchFeature } from './switches.ts';
import { TwinsFeature } from './twins.ts';
import { UnattendedFeature } from './unattended.ts';
import { uplinkFeature } from './uplink.ts';
import { vouchingFeature } from './vouching.ts';

/** Yields the features that strain the links between hosts. */
function* linkFeatures(
  workload: RunOptions['workload'],
  world: () => World,
  random: Random,
  hasNoFaults: boolean,
): Generator<WorkloadFeature> {
  if (workload.bursts) yield burstFeature(world, random.fork('bursts'), hasNoFaults);
  if (workload.uplink) yield uplinkFeature(world, random.fork('uplink'), hasNoFaults);
  if (workload.congestion) yield congestionFeature(world, random.fork('congestion'), hasNoFaults);
}

/** Yields the features of guests that come from microvm.nix. */
function* microvmFeatures(
  workload: RunOptions['workload'],
  world: () => World,
  state: () => ClusterState | undefined,
  random: Random,
): Generator<WorkloadFeature> {
  if (workload.ownData) yield new OwnDataFeature(world, state, random.fork('own data'), workload.lateAdoptions);
  if (workload.needs) yield new NeedsFeature(world, random.fork('needs'));
  if (workload.deploys) yield new DeployFeature(world, state, random.fork('deploys'));
}

/**
 * Returns all features that the workload enables. Without `trustsLeases`, the clocks may drift so much
 * that a VM still runs after its failover.
 */
export function featuresOf(
  { workload, profile, faults, durationMs }: RunOptions,
  world: () => World,
  state: () => ClusterState | undefined,
  random: Random,
  trustsLeases: boolean,
): WorkloadFeature[] {
  const features: WorkloadFeature[] = [];
  if (workload.secrets)
    features.push(new SecretFeature(world, state, random.fork('secrets'), workload.secrets === 'carried'));
  if (workload.standby) features.push(new StandbyFeature(world, random.fork('standby')));
  if (workload.vouching) features.push(vouchingFeature(world, random.fork('vouching')));
  if (workload.backups) features.push(new BackupFeature(world, state, random.fork('backups')));
  if (workload.notifications) features.push(new NotificationFeature(world, random.fork('notify')));
  if (workload.devices) features.push(deviceFeature(world, random.fork('devices')));
  features.push(...microvmFeatures(workload, world, state, random));
  if (workload.twins) features.push(new TwinsFeature(world, random.fork('twins'), trustsLeases));
  if (workload.poolMoves) features.push(poolMoveFeature(world, state, random.fork('pool moves')));
  if (workload.live) features.push(new LiveMigrationFeature(world, random.fork('live'), workload.mirrors));
  if (workload.switches) features.push(new SwitchFeature(world, random.fork('switches')));
  if (workload.pending) features.push(new PendingChangeFeature(world, random.fork('pending')));
  if (workload.images) features.push(new ImageFeature(world, random.fork('images'), !workload.casualties));
  const mirrored = workload.mirrors && new MirrorFeature(world, state, random, workload, trustsLeases);
  if (mirrored) features.push(mirrored);
  if (mirrored && workload.backups)
    features.push(new MirrorCopyFeature(world, state, random.fork('mirror copies'), mirrored.observer.contents));
  if (workload.installs) features.push(new InstallFeature(world, state, random.fork('installs')));
  if (workload.shaping) features.push(new ShapingFeature(world, state, random.fork('shaping')));
  if (workload.directHosts) features.push(relayFeature(world, state, random.fork('relays'), workload.directHosts));
  if (workload.removals) features.push(new RemovalFeature(world, state, random.fork('removals')));
  if (workload.lostChanges) features.push(new LostChangeFeature(world, random.fork('lost changes')));
  const hasNoFaults = profile.name === 'calm' && !faults?.length;
  if (workload.startOrder)
    // A profile with `oneByOne` injects one fault at a time, each after the cluster has recovered.
    features.push(startOrderFeature(world, state, random.fork('start order'), profile.oneByOne === true));
  if (workload.ignoredStops) features.push(ignoredStopFeature(world, random.fork('ignored stops')));
  if (workload.reservations) features.push(reservationFeature(world, state, random.fork('reservations')));
  if (workload.follows) features.push(new FollowFeature(world, state, random.fork('follows'), hasNoFaults));
  if (workload.unattended)
    features.push(new UnattendedFeature(world, state, random.fork('weeks'), hasNoFaults, durationMs));
  features.push(...linkFeatures(workload, world, random, hasNoFaults));
  if (workload.divergence) {
    const mayCrash = profile.name !== 'calm' && profile.oneByOne !== true;
    features.push(new DivergenceFeature(world, random.fork('divergence'), hasNoFaults, mayCrash));
  }
  return features;
}
