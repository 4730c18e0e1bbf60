/**
 * Creates mirrors. For DRBD, it chooses the peer (the host for the second image), and allocates the TCP port and the
 * device's minor number.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { NONE } from '../../base/none.ts';
import { type Host, hostZone } from '../../model/host/host.ts';
import {
  FIRST_MINOR,
  MIRROR_PORTS,
  type Mirror,
  mirrorAddressSchema,
  mirrorName,
  poolEngine,
} from '../../model/mirror/mirror.ts';
import { FIRST_MIRROR_PORTS } from '../../model/network/own-ports.ts';
import { withRoom } from '../../model/placement/reservation.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { poolCapacity, poolFailure } from '../../model/volume/pool.ts';
import type { StoredVolume, VmVolume } from '../../model/volume/volume.ts';
import { inForce } from '../in-force.ts';
import type { Entry } from '../kind.ts';
import { isLasting, misfits } from '../placement/fit.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import { volumeOf } from '../volume/volume-of.ts';
import { futureVm, isForMirror } from './awaited.ts';
import type { MirrorCommand } from './commands.ts';
import { changeVolume } from './mirrored.ts';

type Volume = VmVolume | StoredVolume;

/** The address of a new member, until it reports the right one: its first announced address, IPv4 before IPv6. */
function announcedAddress({ addresses }: Host): string | undefined {
  // The addresses have the form `/ip4/192.0.2.1/...`. Loopback addresses are of no use.
  const all = addresses.flatMap((one) => /^\/ip[46]\/([^/]+)\//.exec(one)?.[1] ?? []);
  const usable = all.filter((one) => mirrorAddressSchema.safeParse(one).success && !/^(?:127\.|::1$)/.test(one));
  return usable.find((one) => !one.includes(':')) ?? usable[0];
}

/** Free MiB in a host's pool. Images of mirrors count from the moment they are planned. */
function freeMib(state: ClusterState, host: Host, pool: string): number {
  if (poolFailure(host, pool) !== undefined) return 0;
  let planned = state.indexes.of(host.id).disk(pool);
  for (const mirror of state.table('mirror').all()) {
    const volume = volumeOf(state, mirror.volume)?.volume;
    if (mirror.pool !== pool || volume?.created !== false) continue;
    if (volume.mirror?.name === mirror.name && volume.mirror.peer?.hostId === host.id) planned += mirror.sizeMib;
  }
  return (poolCapacity(host, pool) ?? 0) - state.indexes.stored(host.id, pool) - planned;
}

/** The host that a user wants as the next peer of a volume. */
export function nextPeerOf(state: ClusterState, { mirror }: Pick<Volume, 'mirror'>): Host | undefined {
  return state.host(state.table('mirror').get(mirror?.name)?.nextPeer);
}

/** The peer of the VM's other volumes. A VM can fail over only to a host that has all of them. */
function commonPeer(state: ClusterState, vm: Vm | undefined): Host | undefined {
  const volumes = vmVolumes(vm ?? {});
  const next = volumes.flatMap((volume) => nextPeerOf(state, volume) ?? []);
  return next[0] ?? volumes.flatMap(({ mirror }) => state.host(mirror?.peer?.hostId) ?? [])[0];
}

/**
 * Returns the hosts that can be the peer of a volume, best first. Hosts that could run its VM rank highest, then those
 * in another zone, then those with the most free space.
 */
export function rankPeers(
  state: ClusterState,
  hosts: readonly Host[],
  { pool, sizeMib }: Pick<Volume, 'pool' | 'sizeMib'>,
  vm: Vm | undefined,
  owner: Host,
): Host[] {
  return hosts
    .filter((host) => host.id !== owner.id && poolEngine(host, pool) === 'drbd' && host.reachable)
    .filter(({ membership }) => membership !== 'joining' && membership !== 'leaving')
    .map((host) => {
      const against = vm === undefined ? [] : misfits(withRoom(vm), host, state.indexes);
      const fits = against.every((misfit) => misfit.rule === 'data' || !isLasting(misfit));
      const rank = (fits ? 2 : 0) + (hostZone(host) === hostZone(owner) ? 0 : 1);
      return { host, rank, free: freeMib(state, host, pool) };
    })
    .filter(({ free }) => free >= sizeMib)
    .sort((a, b) => b.rank - a.rank || b.free - a.free || a.host.id - b.host.id)
    .map(({ host }) => host);
}

/** Returns the hosts that are not cordoned. Only these become a peer without a user naming them. */
export function uncordonedHosts(state: ClusterState): Host[] {
  return [...state.hosts()].filter(({ cordonedSinceMs }) => cordonedSinceMs === undefined);
}

/** A peer and a port, or the reason why there are none. */
export type Pairing = { readonly peer: Host; readonly port: number } | { readonly problem: string };

/** Chooses the peer of a volume on `owner`. */
export function choosePairing(
  state: ClusterState,
  volume: Pick<Volume, 'uid' | 'pool' | 'sizeMib' | 'mirror'>,
  currentVm: Vm | undefined,
  owner: Host,
): Pairing {
  const { uid, pool, sizeMib } = volume;
  const vm = currentVm ?? futureVm(state, uid);
  const next = nextPeerOf(state, volume);
  const requiredPeer = next ?? commonPeer(state, vm);
  const [peer] = rankPeers(
    state,
    requiredPeer === undefined ? uncordonedHosts(state) : [requiredPeer],
    volume,
    vm,
    owner,
  );
  if (peer === undefined) {
    const who =
      next?.name ??
      (requiredPeer === undefined ? 'a second host' : `${requiredPeer.name}, the peer of the VM's other volumes,`);
    return { problem: `${who} must be up and have ${formatSizeMib(sizeMib)} free in a DRBD pool ${pool}` };
  }
  // A former peer must first delete its old image, because DRBD cannot tell what that image lacks.
  if (state.table('mirror').get(volume.mirror?.name)?.formerPeers?.includes(peer.id) === true)
    return { problem: `${peer.name} has yet to delete its old image` };
  const port = freePort(state);
  if (port !== undefined) return { peer, port };
  return { problem: `the cluster has ${MIRROR_PORTS.count} DRBD volumes, which is the limit: delete one` };
}

/** A port that no other DRBD volume has. From command format 9 on, also one that no VM publishes. */
function freePort(state: ClusterState): number | undefined {
  const used = new Set([...state.table('mirror').all()].map(({ drbd }) => drbd?.port));
  const avoidsVms = inForce(state, 9);
  const reservedCount = FIRST_MIRROR_PORTS[1] - FIRST_MIRROR_PORTS[0] + 1;
  for (const count of avoidsVms ? [reservedCount, MIRROR_PORTS.count] : [MIRROR_PORTS.count]) {
    // The search starts at a different port each time, so that a removed host does not keep connecting to a port that
    // was reused.
    for (let tried = 0; tried < count; tried++) {
      const port = MIRROR_PORTS.first + ((state.index + tried) % count);
      if (!used.has(port) && !(avoidsVms && state.indexes.portTaken(port))) return port;
    }
  }
  return undefined;
}

function freeMinor(state: ClusterState): number {
  const used = new Set([...state.table('mirror').all()].map(({ drbd }) => drbd?.minor));
  let minor = FIRST_MINOR;
  while (used.has(minor)) minor++;
  return minor;
}

/** Whether the host of a volume must ask for a mirror, or for another peer. */
export function needsPairing(state: ClusterState, volume: Volume, host: Host): boolean {
  const { mirror, place } = volume;
  if (place?.hostId !== host.id || ('deleting' in volume && volume.deleting === true)) return false;
  if (mirror === undefined) return isForMirror(state, volume);
  if (mirror.peer === undefined) return false;
  return state.host(mirror.peer.hostId) === undefined || nextPeerOf(state, volume) !== undefined;
}

function newMember(host: Host): Mirror['members'][number] {
  const address = announcedAddress(host);
  return { hostId: host.id, epoch: 0, ...(address === undefined ? {} : { address }) };
}

/**
 * Applies `mirrorPair`: creates the mirror of a volume, or gives its DRBD mirror a new peer. `rbd` is Ceph, which needs
 * no peer.
 */
export function applyMirrorPair(tx: Transaction, command: MirrorCommand<'mirrorPair'>, { cluster }: Entry): Verdict {
  const { state } = tx;
  const found = volumeOf(state, command.volume);
  const owner = state.host(command.hostId);
  if (found === undefined || owner === undefined || !needsPairing(state, found.volume, owner)) return unchanged();
  const { uid, pool, sizeMib } = found.volume;
  const before = state.table('mirror').get(found.volume.mirror?.name);
  const name = before?.name ?? mirrorName(cluster.id, tx.index);
  const engine = before?.engine ?? poolEngine(owner, pool) ?? 'drbd';
  const fields = { kind: 'mirror', name, engine, volume: uid, pool, sizeMib, revision: tx.index } as const;
  if (engine === 'rbd') {
    tx.put({ ...fields, members: [{ hostId: owner.id, epoch: 0 }], modifiedIndex: tx.index });
    changeVolume(tx, uid, { mirror: { name, engine } });
    return done();
  }
  const pairing = choosePairing(state, found.volume, found.vm, owner);
  if ('problem' in pairing) return no(ERROR_CODES.refused, `volume ${uid} has no peer: ${pairing.problem}`, { uid });
  const { peer, port } = pairing;
  const members = before?.members.map((one) => (one.hostId === owner.id ? one : newMember(peer)));
  const drbd = { minor: before?.drbd?.minor ?? freeMinor(state), port, pairedAt: tx.index };
  const { nextPeer: _next, formerPeers: earlier = [], ...kept } = before ?? {};
  const formerPeers = [...earlier, found.volume.mirror?.peer?.hostId ?? NONE].filter(
    (id) => state.host(id) !== undefined,
  );
  tx.put({
    ...kept,
    ...fields,
    members: members ?? [newMember(owner), newMember(peer)],
    drbd,
    ...(inForce(state, 9) && { isPeerFresh: true }),
    ...(formerPeers.length > 0 && { formerPeers }),
    modifiedIndex: tx.index,
  });
  changeVolume(tx, uid, { mirror: { name, engine, peer: { hostId: peer.id, host: peer.name, inSync: false } } });
  tx.event({ kind: 'volume', name: uid }, 'Mirrored', `${found.volume.name} is mirrored to ${peer.name}`);
  return done();
}
