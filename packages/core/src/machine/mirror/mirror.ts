/**
 * Applies the reports of hosts about their mirrors: whether the peer is in sync, that a mirror was opened for writing,
 * and that it was deleted. With DRBD, the peer is the host that has the second image.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { type Mirror, type MirrorMember, poolEngine } from '../../model/mirror/mirror.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import type { MirrorCommand } from './commands.ts';
import { changeVolume, findMirrored, incomingEpoch, type Mirrored } from './mirrored.ts';

/** Refuses a report that is based on an outdated view of the mirror. */
export function outdatedRefusal({ name, hostId }: { readonly name: string; readonly hostId: number }): Verdict {
  return no(ERROR_CODES.conflict, `mirror ${name} has changed since host ${hostId} looked at it`, { name, hostId });
}

function withMember(mirror: Mirror, hostId: number, change: (member: MirrorMember) => MirrorMember): Mirror {
  return { ...mirror, members: mirror.members.map((one) => (one.hostId === hostId ? change(one) : one)) };
}

/** Records whether the peer has all data. */
export function setInSync(tx: Transaction, { volume, link, place }: Mirrored, inSync: boolean): void {
  const { peer } = link;
  if (peer === undefined || peer.inSync === inSync) return;
  changeVolume(tx, volume.uid, { mirror: { ...link, peer: { ...peer, inSync } } });
  const about = { kind: 'volume', name: volume.uid } as const;
  if (inSync) tx.event(about, 'MirrorInSync', `${volume.name} is in sync on ${place.host} and ${peer.host}`);
  else tx.event(about, 'MirrorDegraded', `${peer.host} is behind: only ${place.host} has ${volume.name}`, 'warning');
}

/** Applies `mirrorReport`: records the address and the problem of one of the mirror's hosts. */
export function applyMirrorReport(tx: Transaction, command: MirrorCommand<'mirrorReport'>): Verdict {
  const { hostId, address, problem } = command;
  const mirror = tx.state.table('mirror').get(command.name);
  const before = mirror?.members.find((one) => one.hostId === hostId);
  if (mirror === undefined || before === undefined) return unchanged();
  if ((address ?? before.address) === before.address && problem === before.problem) return unchanged();
  const reported = { ...(address === undefined ? {} : { address }), ...(problem === undefined ? {} : { problem }) };
  tx.put(withMember(mirror, hostId, ({ problem: _, ...rest }) => ({ ...rest, ...reported })));
  return done();
}

/**
 * Applies `mirrorBehind`: marks the peer as out of sync, and grants DRBD's request (`ask`) to continue without it. It
 * always raises the revision, so that no earlier `mirrorInSync` can take effect afterwards.
 */
export function applyMirrorBehind(tx: Transaction, command: MirrorCommand<'mirrorBehind'>): Verdict {
  const { hostId, ask } = command;
  const found = findMirrored(tx.state, command.name);
  if (found?.link.peer === undefined) return unchanged();
  const isOwner = found.place.hostId === hostId;
  // A host that has lost the volume to another host must not be allowed to write on alone. The peer may only report
  // that its own image is behind.
  if (!isOwner && (ask !== undefined || found.link.peer.hostId !== hostId)) return outdatedRefusal(command);
  tx.put({ ...found.mirror, revision: tx.index, ...(ask === undefined ? {} : { granted: ask }) });
  setInSync(tx, found, false);
  return done();
}

/** Applies `mirrorInSync`: marks the peer as in sync, which also repairs a difference that a comparison has found. */
export function applyMirrorInSync(tx: Transaction, command: MirrorCommand<'mirrorInSync'>): Verdict {
  const found = findMirrored(tx.state, command.name);
  if (found?.link.peer?.inSync !== false) return unchanged();
  if (found.place.hostId !== command.hostId || found.mirror.revision !== command.revision)
    return outdatedRefusal(command);
  const { difference } = found.mirror;
  if (difference?.isPending === true) {
    const { isPending: _, ...repaired } = difference;
    tx.put({ ...found.mirror, difference: repaired });
  }
  setInSync(tx, found, true);
  return done();
}

/**
 * Applies `mirrorOpened`: records that the VM's host may write under this epoch. The opening by the target of a live
 * migration is kept as `incoming` until the hand-over.
 */
export function applyMirrorOpened(tx: Transaction, command: MirrorCommand<'mirrorOpened'>): Verdict {
  const { hostId, epoch, client } = command;
  const found = findMirrored(tx.state, command.name);
  if (found === undefined) return unchanged();
  const { mirror, volume, vm } = found;
  const isAssigned = vm?.assignment?.hostId === hostId && vm.assignment.epoch === epoch;
  const isIncoming = incomingEpoch(found, hostId) === epoch;
  if (!(isAssigned || isIncoming) || !volume.created || mirror.revision !== command.revision)
    return outdatedRefusal(command);
  if ((mirror.engine === 'rbd') !== (client !== undefined)) {
    return no(ERROR_CODES.refused, `only a mirror in Ceph has a client, and it must have one`, { name: mirror.name });
  }
  const opened = { epoch, ...(client === undefined ? {} : { client }) };
  if (isIncoming) {
    tx.put({ ...mirror, incoming: opened });
    return done();
  }
  tx.put({ ...withMember(mirror, hostId, (one) => ({ ...one, epoch })), opened, revision: tx.index });
  changeVolume(tx, volume.uid, { writer: Math.max(volume.writer, epoch) });
  return done();
}

/** The hosts that must still delete something of a mirror without a volume. Any host can delete an image in Ceph. */
export function hostsToCleanUp(
  state: ClusterState,
  { members, engine, pool, formerPeers = [] }: Mirror,
): readonly number[] {
  const keeping = members.flatMap(({ hostId, removed }) => (removed === true ? [] : hostId));
  const remaining = [...keeping, ...formerPeers].filter((hostId) => state.host(hostId) !== undefined);
  if (remaining.length > 0 || engine === 'drbd') return remaining;
  return [...state.hosts()].filter((host) => poolEngine(host, pool) === 'rbd').map(({ id }) => id);
}

/**
 * Applies `mirrorRemoved`. The mirror's record is deleted with its last image, or when all hosts that had an image have
 * left.
 */
export function applyMirrorRemoved(tx: Transaction, command: MirrorCommand<'mirrorRemoved'>): Verdict {
  const { hostId, name } = command;
  const mirror = tx.state.table('mirror').get(name);
  if (mirror === undefined) return unchanged();
  const isInUse = findMirrored(tx.state, name) !== undefined;
  const hosts = hostsToCleanUp(tx.state, mirror);
  // A former peer has deleted its old image, but the mirror is still in use or other hosts have images left.
  if (mirror.formerPeers?.includes(hostId) === true && (isInUse || hosts.length > 1)) {
    tx.put({ ...mirror, formerPeers: mirror.formerPeers.filter((one) => one !== hostId) });
    return done();
  }
  if (isInUse) return outdatedRefusal(command);
  if (hosts.length > 0 && !hosts.includes(hostId)) return unchanged();
  if (mirror.engine === 'rbd' || hosts.length <= 1) tx.delete(mirror);
  else tx.put(withMember(mirror, hostId, (one) => ({ ...one, removed: true })));
  return done();
}
