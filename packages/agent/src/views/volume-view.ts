/** Volumes in the form for clients. */

import type { VolumeView } from '@n3x/core/api/volume-routes';
import { originProblem } from '@n3x/core/machine/snapshot/find';
import { scheduleProblem, userAndScheduledSnapshots } from '@n3x/core/machine/snapshot/standing';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { sourceOf } from '@n3x/core/machine/volume/source';
import type { Mirror, VolumeMirror } from '@n3x/core/model/mirror/mirror';
import { formatRetention } from '@n3x/core/model/snapshot/retention';
import type { Vm } from '@n3x/core/model/vm/vm';
import { DEFAULT_RETENTION } from '@n3x/core/model/volume/protection';
import type { StoredVolume, VmVolume } from '@n3x/core/model/volume/volume';
import { replacedView, replicasView } from './snapshot-view.ts';

/**
 * The fields about comparing the two images of a mirror: the last comparison, the progress of a running one, and a
 * difference that was found.
 */
function comparisonView(mirror: Mirror | undefined) {
  const { comparedAtMs, comparison, difference } = mirror ?? {};
  return {
    ...(comparedAtMs !== undefined && { comparedAtMs }),
    ...(comparison && { comparedMib: comparison.doneMib }),
    ...(difference && {
      difference: {
        atMs: difference.atMs,
        kib: difference.kib,
        host: difference.host,
        isRepaired: !difference.isPending,
      },
    }),
  };
}

/** The field `mirror` of a volume's view; nothing for a volume without a mirror. */
function mirrorView(state: ClusterState, link: VolumeMirror | undefined): Pick<VolumeView, 'mirror'> {
  if (link === undefined) return {};
  const { name, engine, peer } = link;
  const mirror = state.table('mirror').get(name);
  const problems = (mirror?.members ?? []).flatMap(({ hostId, problem }) => {
    const host = state.host(hostId)?.name;
    return host === undefined || problem === undefined ? [] : [{ host, problem }];
  });
  const reachable = state.host(peer?.hostId)?.reachable === true;
  const shown = peer === undefined ? null : { host: peer.host, inSync: peer.inSync, reachable };
  const nextPeer = state.host(mirror?.nextPeer)?.name;
  const port = mirror?.drbd?.port ?? null;
  return {
    mirror: { name, engine, peer: shown, ...(nextPeer && { nextPeer }), ...comparisonView(mirror), port, problems },
  };
}

/** A volume, and its VM if it has one. */
export interface VolumeWithVm {
  readonly volume: VmVolume | StoredVolume;
  readonly vm: Vm | undefined;
}

function stateOf(state: ClusterState, { volume, vm }: VolumeWithVm): VolumeView['state'] {
  if ('deleting' in volume && volume.deleting === true) return 'deleting';
  if (!volume.created) return 'planned';
  if (volume.place !== undefined && state.host(volume.place.hostId) === undefined) return 'lost';
  if (vm === undefined && volume.missing) return 'lost';
  if ('moving' in volume && volume.moving !== undefined) return 'moving';
  return vm === undefined ? 'kept' : 'attached';
}

/** The fields about a move to another host or pool, and about the last failure of one. */
function moveView(
  state: ClusterState,
  volume: VolumeWithVm['volume'],
): Pick<VolumeView, 'move' | 'poolMove' | 'moveFailure'> {
  // Only a volume without a VM is an object with a `kind`, and moves on its own.
  const { moving, moveFailure } = 'kind' in volume ? volume : {};
  const to = state.host(moving?.targetId)?.name;
  const { copiedBytes = 0, problem = null } = moving ?? {};
  const { poolMove, poolMoveFailure: failed } = volume;
  const poolFailure = failed && `it could not move to the pool ${failed.pool}: ${failed.message}`;
  return {
    move: to === undefined ? null : { to, copiedBytes, problem },
    ...(poolMove && { poolMove: { to: poolMove.pool, step: poolMove.step, copiedBytes: poolMove.copiedBytes ?? 0 } }),
    moveFailure: poolFailure ?? moveFailure?.message ?? null,
  };
}

/**
 * Describes a restore into the volume. `origin` is the source of the data, and is absent if no restore is under way.
 */
function restoringView(
  state: ClusterState,
  { origin, place, problem }: VolumeWithVm['volume'],
): VolumeView['restoring'] {
  if (origin?.type !== 'snapshot') return origin && { snapshot: null, problem: problem ?? null };
  const target = state
    .table('snapshot')
    .get(origin.snapshot)
    ?.targets.find(({ hostId }) => hostId === place?.hostId);
  return {
    snapshot: origin.snapshot,
    problem: originProblem(state, { origin, place }) ?? problem ?? target?.problem ?? null,
  };
}

/** The fields about snapshots and replicas that have a value. */
function protectionView(state: ClusterState, { volume, vm }: VolumeWithVm): Partial<VolumeView> {
  const { line, protection } = volume;
  const { snapshotSeconds: everySeconds, retention = DEFAULT_RETENTION } = protection ?? {};
  const kept = userAndScheduledSnapshots(state, volume);
  const problem = scheduleProblem(state, { volume, vm }) ?? null;
  const fields: Partial<VolumeView> = {
    line,
    protection,
    madeFrom: sourceOf(state, { volume, vm }),
    restoring: restoringView(state, volume),
    growing: volume.growing && { problem: volume.problem ?? null },
    replaced: 'kind' in volume ? replacedView(state, volume) : undefined,
    recreatedAs: 'kind' in volume ? volume.recreatedAs : undefined,
    schedule: everySeconds === undefined ? undefined : { everySeconds, keep: formatRetention(retention), problem },
    replicas: vm && replicasView(state, vm, Date.now()),
    snapshots: kept.length === 0 ? undefined : kept.length,
  };
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
}

/** A volume with its state, its host and its protection. */
export function volumeView(state: ClusterState, owned: VolumeWithVm): VolumeView {
  const { volume, vm } = owned;
  const { uid, name, pool, sizeMib, fsType, writer, place } = volume;
  return {
    uid,
    name,
    pool,
    sizeMib,
    fsType,
    ...(volume.declared && { declared: volume.declared }),
    writer,
    state: stateOf(state, owned),
    vm: vm?.name ?? null,
    formerVm: 'formerVm' in volume ? volume.formerVm : null,
    ...('standalone' in volume && { standalone: true }),
    ...('vmDeleted' in volume && { vmDeleted: true }),
    host: place?.host ?? null,
    reachable: place !== undefined && state.host(place.hostId)?.reachable === true,
    usedBytes: volume.usedBytes ?? null,
    since: place?.since ?? null,
    copiedFrom: volume.former?.host ?? null,
    ...moveView(state, volume),
    keep: vm === undefined || ('keep' in volume && volume.keep === true),
    ...protectionView(state, owned),
    ...mirrorView(state, volume.mirror),
  };
}
