/**
 * Applies a user's request to give the DRBD volumes of a VM another peer, the host with their second images. This only
 * records the request. The volumes' host carries it out.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Host } from '../../model/host/host.ts';
import { FORMER_PEERS_MAX } from '../../model/mirror/mirror.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { busyProblem } from '../activity/busy.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { unknownVolume, volumeOf } from '../volume/volume-of.ts';
import { awaitsContent } from './awaited.ts';
import type { MirrorCommand } from './commands.ts';
import { findMirrored, type Mirrored } from './mirrored.ts';
import { rankPeers, uncordonedHosts } from './pair.ts';

/** Why the peer of a volume cannot be replaced now, or undefined if it can. */
function problemOf(state: ClusterState, { volume, vm, mirror, place }: Mirrored): string | undefined {
  const busy = vm && busyProblem(state, vm, 'peerChange', `VM ${vm.name}`);
  if (busy !== undefined) return busy;
  if ('deleting' in volume && volume.deleting === true) return 'it is being deleted';
  if (awaitsContent(volume)) return `volume ${volume.name} does not have its data yet: try again when it has`;
  if (state.host(place.hostId)?.reachable !== true)
    return `its host ${place.host} is unreachable: bring that back first`;
  const former = (mirror.formerPeers ?? []).flatMap((id) => state.host(id)?.name ?? []);
  return former.length < FORMER_PEERS_MAX
    ? undefined
    : `${former.join(', ')} still have old images of it: bring these hosts back, or remove them`;
}

/** Returns the best of `hosts` that has space for the volumes in `all`, or a string that says what a peer needs. */
function choosePeer(
  state: ClusterState,
  hosts: readonly Host[],
  all: readonly Mirrored[],
  vm: Vm | undefined,
  owner: Host,
): Host | string {
  let candidates = hosts;
  for (const pool of new Set(all.map(({ volume }) => volume.pool))) {
    const sizeMib = all.reduce((sum, { volume }) => sum + (volume.pool === pool ? volume.sizeMib : 0), 0);
    candidates = rankPeers(state, candidates, { pool, sizeMib }, vm, owner);
    if (candidates.length === 0) return `must be up and have ${formatSizeMib(sizeMib)} free in a DRBD pool ${pool}`;
  }
  return candidates[0] ?? 'must be up';
}

/** Applies `volumeReplacePeer`. Naming the current peer withdraws a request that has not been carried out yet. */
export function applyVolumeReplacePeer(tx: Transaction, { uid, host }: MirrorCommand<'volumeReplacePeer'>): Verdict {
  const { state } = tx;
  const found = volumeOf(state, uid);
  if (found === undefined) return unknownVolume(uid);
  const { volume, vm } = found;
  const refuse = (why: string) =>
    no(ERROR_CODES.refused, `volume ${volume.name} cannot get another peer: ${why}`, { uid });
  const { peer } = volume.mirror ?? {};
  if (peer === undefined) return refuse('only volumes that exist in a DRBD pool have one');
  const named = host === undefined ? undefined : state.hostByName(host);
  if (host !== undefined && named === undefined) return notFound('host', host);
  const all = (vm === undefined ? [volume] : vmVolumes(vm)).flatMap(({ mirror }) =>
    mirror?.peer === undefined ? [] : (findMirrored(state, mirror.name) ?? []),
  );
  const problem = all.map((one) => problemOf(state, one)).find(Boolean);
  const owner = state.host(volume.place?.hostId);
  if (problem !== undefined || owner === undefined) return refuse(problem ?? 'it has no host');
  if (named?.id === owner.id) return refuse(`${owner.name} has its primary image: name another host`);
  const lacking = all.filter(({ link }) => link.peer?.hostId !== named?.id);
  const hosts = named === undefined ? uncordonedHosts(state).filter(({ id }) => id !== peer.hostId) : [named];
  const next = choosePeer(state, hosts, lacking, vm, owner);
  if (typeof next === 'string') return refuse(`${named?.name ?? 'a third host'} ${next}`);
  let isChanged = false;
  for (const { mirror, link } of all) {
    const { nextPeer: before, ...rest } = mirror;
    const nextPeer = link.peer?.hostId === next.id ? undefined : next.id;
    if (nextPeer === before) continue;
    tx.put({ ...rest, ...(nextPeer !== undefined && { nextPeer }) });
    isChanged = true;
  }
  return (isChanged ? done : unchanged)({ hostId: next.id });
}
