/**
 * Moves volumes without a VM between hosts. The target copies the data, and one entry hands the volume over when the
 * copy is complete. Nobody writes to such a volume, so nothing has to be stopped first.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Host } from '../../model/host/host.ts';
import type { StoredVolume, VolumeMove } from '../../model/volume/volume.ts';
import { hostNameOf } from '../about.ts';
import { moveMirrored } from '../mirror/take-over.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, notMember, unchanged, type Verdict } from '../verdict.ts';
import type { VolumeCommand } from './commands.ts';
import { cancelPoolMove } from './pool-move.ts';
import { roomProblem, snapshotCopiesMib, volatileProblem } from './room.ts';
import { unknownVolume, volumeOf } from './volume-of.ts';

function aboutVolume(uid: string): { kind: 'volume'; name: string } {
  return { kind: 'volume', name: uid };
}

/** Why a host cannot take a volume, as text to follow the host's name; undefined when it can. */
function targetProblem(state: ClusterState, target: Host, volume: StoredVolume): string | undefined {
  if (target.membership === 'joining' || target.membership === 'leaving') return `is ${target.membership}`;
  if (!target.reachable) return 'is unreachable';
  if (target.cordonedSinceMs !== undefined) return 'is cordoned';
  const volatile = volatileProblem(target, [volume]);
  if (volatile !== undefined) return volatile;
  const copiesMib = snapshotCopiesMib(state.indexes, target, volume);
  const problem = roomProblem(state, target, [{ pool: volume.pool, sizeMib: volume.sizeMib + copiesMib }]);
  // Snapshots are mentioned only if the volume would fit without them.
  if (problem === undefined || roomProblem(state, target, [volume]) !== undefined) return problem;
  return `${problem}, because each snapshot becomes a full copy there: delete some, or choose another host`;
}

/** The volume to move, or the reason why it cannot move to any host. */
function findMovable(state: ClusterState, uid: string): { volume: StoredVolume; source: Host } | { refusal: Verdict } {
  const refuse = (why: string) => ({
    refusal: no(ERROR_CODES.refused, `volume ${uid} cannot be moved: ${why}`, { uid }),
  });
  const found = volumeOf(state, uid);
  if (found === undefined) return { refusal: unknownVolume(uid) };
  if (found.vm !== undefined) {
    const { name } = found.vm;
    return refuse(`it is ${found.volume.name} of VM ${name}, and moves with it: \`n3xctl vm migrate ${name}\``);
  }
  const volume = state.table('volume').get(uid);
  if (volume === undefined || volume.deleting === true) return refuse('it is being deleted');
  const source = state.host(volume.place?.hostId);
  if (!volume.created || volume.place === undefined) return refuse('it was never created, so it has no data');
  if (volume.origin !== undefined) return refuse('it is being restored: try again when that is done');
  if (volume.poolMove !== undefined) return refuse('it moves to another pool: try again when that is done');
  if (source === undefined) return refuse(`it was on ${volume.place.host}, which is no longer a member`);
  return { volume, source };
}

/** Applies `volumeMove`: starts to move a detached volume to another host. */
export function applyVolumeMove(tx: Transaction, command: VolumeCommand<'volumeMove'>): Verdict {
  const { uid } = command;
  const stored = tx.state.table('volume').get(uid);
  if (stored?.mirror !== undefined && stored.deleting !== true)
    return moveMirrored(tx, stored, stored.mirror, command.host);
  const found = findMovable(tx.state, uid);
  if ('refusal' in found) return found.refusal;
  const { volume, source } = found;
  const target = tx.state.hostByName(command.host);
  if (target === undefined) return notFound('host', command.host);
  const refuse = (why: string): Verdict =>
    no(ERROR_CODES.refused, `volume ${uid} cannot be moved to ${target.name}: ${why}`, { uid, host: target.name });
  if (volume.moving !== undefined) {
    if (volume.moving.targetId === target.id) return unchanged({ hostId: target.id });
    const currentTarget = hostNameOf(tx.state, volume.moving.targetId);
    return refuse(`it is already moving to ${currentTarget}: wait until it is there, or stop that with --cancel`);
  }
  if (target.id === source.id) return unchanged({ hostId: target.id });
  if (volume.declared?.isShared) return refuse(`others on ${source.name} use ${volume.declared.path} too`);
  if (!source.reachable) return refuse(`its host ${source.name} is unreachable`);
  if (volume.former?.hostId === target.id) {
    return refuse(`its old copy is still there, and is deleted once ${source.name} has confirmed the new one`);
  }
  const problem = targetProblem(tx.state, target, volume);
  if (problem !== undefined) return refuse(`${target.name} ${problem}`);
  const { moveFailure: _, poolMoveFailure: _p, ...rest } = volume;
  tx.put({ ...rest, moving: { index: tx.index, targetId: target.id, sinceMs: tx.atMs } });
  tx.event(aboutVolume(uid), 'Moving', `${volume.name} is copied from ${source.name} to ${target.name}`);
  return done({ hostId: target.id });
}

/** Cancels a move. The volume stays where it is. */
function failMove(tx: Transaction, volume: StoredVolume, { targetId }: VolumeMove, why: string): void {
  const { moving: _, ...rest } = volume;
  tx.put({ ...rest, moveFailure: { hostId: targetId, message: why.slice(0, 256), atMs: tx.atMs } });
  tx.event(aboutVolume(volume.uid), 'MoveCancelled', `stays on ${volume.place?.host ?? 'its host'}: ${why}`, 'warning');
}

/** Applies `volumeMoveCancel`: cancels a move to another host or to another pool. */
export function applyVolumeMoveCancel(tx: Transaction, command: VolumeCommand<'volumeMoveCancel'>): Verdict {
  const found = volumeOf(tx.state, command.uid);
  if (found === undefined) return unknownVolume(command.uid);
  if (found.volume.poolMove !== undefined) return cancelPoolMove(tx, found, found.volume.poolMove);
  const volume = tx.state.table('volume').get(command.uid);
  if (volume?.moving === undefined) return unchanged();
  const { moving: _, ...rest } = volume;
  tx.put(rest);
  tx.event(aboutVolume(volume.uid), 'MoveCancelled', `stays on ${volume.place?.host ?? 'its host'}, as requested`);
  return done();
}

/** Cancels every volume move from or to a host that leaves the cluster. Call this before the host is deleted. */
export function giveUpVolumeMoves(tx: Transaction, host: Host): void {
  for (const volume of [...tx.state.table('volume').all()]) {
    const { moving, place } = volume;
    if (moving === undefined || (moving.targetId !== host.id && place?.hostId !== host.id)) continue;
    failMove(tx, volume, moving, `host ${host.name} has left the cluster`);
  }
}

/** Finds the volume and move that a report is about; undefined if the volume is no longer on exactly that move. */
function findMove(
  state: ClusterState,
  { uid, index, hostId }: { uid: string; index: number; hostId: number },
): { volume: StoredVolume; move: VolumeMove } | undefined {
  const volume = state.table('volume').get(uid);
  const move = volume?.moving;
  if (volume === undefined || move?.index !== index || move.targetId !== hostId) return undefined;
  return { volume, move };
}

/** Applies `volumeMoveCopying`: records the target's progress and its current problem. */
export function applyVolumeMoveCopying(tx: Transaction, command: VolumeCommand<'volumeMoveCopying'>): Verdict {
  const found = findMove(tx.state, command);
  if (found === undefined) return unchanged();
  const { problem: _, ...move } = found.move;
  const { copiedBytes, problem } = command;
  tx.put({
    ...found.volume,
    moving: { ...move, copiedBytes, ...(problem === undefined ? {} : { problem }) },
  });
  return done();
}

/** Applies `volumeMoveCopied`: hands the volume over to the target, or cancels the move if the copy is unusable. */
export function applyVolumeMoveCopied(tx: Transaction, command: VolumeCommand<'volumeMoveCopied'>): Verdict {
  const found = findMove(tx.state, command);
  // The move was cancelled in the meantime, so the copy is useless.
  if (found === undefined) return unchanged();
  const { volume, move } = found;
  const target = tx.state.host(command.hostId);
  if (target === undefined) return notMember(command.hostId);
  const cancelMove = (why: string): Verdict => {
    failMove(tx, volume, move, why);
    return done();
  };
  if (command.failure !== undefined) return cancelMove(`${target.name} cannot copy it: ${command.failure}`);
  // `writer` is the epoch of the last known write. A copy from an earlier epoch means that the source has old data, for
  // example after its disk was restored. A retry would give the same result.
  if (command.epoch < volume.writer) {
    return cancelMove(`it was copied at epoch ${command.epoch}, but its newest data is from epoch ${volume.writer}`);
  }
  if (target.membership === 'leaving') return cancelMove(`host ${target.name} is leaving`);
  // The target reports the disk usage once the volume has its final name there. Until then the old copy (`former`)
  // stays.
  const { moving: _m, usedBytes: _u, place: former, ...rest } = volume;
  // `move` is the log index at which this move began, and `alone` says that the volume moved without a VM.
  const place = { hostId: target.id, host: target.name, since: tx.index, move: move.index, alone: true as const };
  tx.put({
    ...rest,
    place,
    writer: Math.max(volume.writer, command.epoch),
    ...(former === undefined ? {} : { former }),
  });
  tx.event(
    aboutVolume(volume.uid),
    'Moved',
    `${volume.name} has moved to ${target.name} from ${former?.host ?? 'its host'}`,
  );
  return done({ hostId: target.id });
}
