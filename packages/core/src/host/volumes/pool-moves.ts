/**
 * Moves volumes between the pools of this host. Pure. A move has the steps `copy` and `switch`, and is identified by
 * the log index that began it.
 *
 * The image in the old pool is the volume until the driver's `switch` action renames the copy. From then on, the copy
 * is the volume. That rename is allowed only while the log has the move in its step `switch`. No VM starts in that
 * step, and only this host can end it.
 */
import { snapshotsOf } from '../../machine/snapshot/find.ts';
import { canBeTaken } from '../../machine/snapshot/keeping.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { VolumeCommand } from '../../machine/volume/commands.ts';
import { hasArrived } from '../../machine/volume/pool-move.ts';
import { notStoppedRefusal } from '../../machine/volume/quiet.ts';
import { volumeOf } from '../../machine/volume/volume-of.ts';
import { canRead, hasViewed, isPending } from '../../model/snapshot/snapshot.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { poolNames } from '../../model/volume/pool.ts';
import type { PoolMove, VmVolume } from '../../model/volume/volume.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import type { FoundVolumes, ObservedVolume, PoolWriter, VolumeAction } from '../../ports/volumes.ts';
import { type CopyInput, hostVolume } from './copies.ts';
import type { TransferInput } from './transfer.ts';

/** A move fails after this many attempts to copy. Each attempt starts from the beginning. */
const ATTEMPTS_MAX = 4;

/** Reports about moves between pools. */
export type PoolMoveCommand = VolumeCommand<'volumePoolCopy' | 'volumePoolMoved'>;

/** What a reconciliation needs for these moves. */
export interface PoolMoveFacts {
  /** Null before the first observation. */
  readonly guests: readonly ObservedVm[] | null;
  /** The other images on this host that have the uid of a volume in `observed`. */
  readonly twins: readonly ObservedVolume[];
  /** Whether an action on a volume is in progress. */
  isRunning(uid: string): boolean;
  /** Whether this run of the daemon has finished the copy for a move. */
  isCopied(uid: string, move: number): boolean;
}

type Input = TransferInput & Pick<FoundVolumes, 'failed' | 'unreadable'> & PoolMoveFacts;
type CopyReport = Pick<VolumeCommand<'volumePoolCopy'>, 'news' | 'copiedBytes' | 'failure'>;
type Step = VolumeAction | CopyReport | undefined;

/** A volume of this host with its move. */
interface Moving {
  readonly volume: VmVolume;
  readonly vm: Vm | undefined;
  readonly move: PoolMove;
}

/**
 * Chooses which of two images with the same uid is the volume: one that a move has switched to, else the one in the
 * recorded pool, else the one from the later move.
 */
export function authoritativeImage(state: ClusterState, one: ObservedVolume, other: ObservedVolume): ObservedVolume {
  const volume = volumeOf(state, one.uid)?.volume;
  const rank = (image: ObservedVolume): number =>
    volume === undefined ? 0 : hasArrived(volume, image, state.index) ? 2 : Number(image.pool === volume.pool);
  return (rank(one) - rank(other) || (one.move ?? 0) - (other.move ?? 0)) > 0 ? one : other;
}

/**
 * Returns the guest that writes to a volume, or an empty object if none does. Undefined while a guest starts, stops or
 * is frozen.
 */
function writerOf({ state, hostId, guests }: Input, { volume, vm }: Moving): { guest?: PoolWriter } | undefined {
  if (guests === null) return undefined;
  const isOfVm = ({ managed }: ObservedVm): boolean => vm !== undefined && managed?.uid === vm.uid;
  const user = guests.find(
    (one) => one.process !== undefined && (isOfVm(one) || one.volumes?.some(({ uid }) => uid === volume.uid) === true),
  );
  // Without a process, nobody writes if the volume has no VM, or the log has that VM as stopped.
  if (user === undefined) return vm === undefined || notStoppedRefusal(state, vm, '') === undefined ? {} : undefined;
  if (vm?.power !== 'running' || vm.assignment?.hostId !== hostId || vm.deleting) return undefined;
  if (!isOfVm(user) || user.managed?.epoch !== vm.assignment.epoch || user.frozen === true) return undefined;
  const { source } = vm.spec;
  return { guest: { name: user.name, isCached: source.kind === 'inline' && source.diskCache === 'writeback' } };
}

/** Whether a snapshot still reads the image. No new one is requested during the move. */
function isReadBySnapshot({ state, hostId }: CopyInput, volume: VmVolume): boolean {
  return snapshotsOf(state, volume).some((one) =>
    // A pending snapshot is about to read it. A view (a snapshot without its own data) reads it until the view ends.
    isPending(one) ? canBeTaken(state, one) : hasViewed(one, hostId) && canRead(one, hostId),
  );
}

function poolProblem({ state, hostId, failed }: Input, pool: string): string | undefined {
  const host = state.host(hostId);
  if (host === undefined || !poolNames(host).includes(pool)) return `its host has no pool ${pool} any more`;
  const failure = failed?.find((one) => one.pool === pool);
  return failure && `the pool ${pool} has failed: ${failure.message}`;
}

/** Returns why the copy must fail, if it must. */
function copyFailureOf(input: Input, { volume, move }: Moving): string | undefined {
  if ('deleting' in volume) return 'it is being deleted';
  const found = input.observed.get(volume.uid);
  const trouble = input.trouble(volume.uid, move.index);
  if (trouble !== undefined && (!trouble.retriable || trouble.attempts >= ATTEMPTS_MAX)) return trouble.failure.message;
  const targetPoolProblem = poolProblem(input, move.pool);
  if (targetPoolProblem !== undefined) return targetPoolProblem;
  // A volume can leave a failed pool that is still readable.
  if (found?.pool !== volume.pool)
    return poolProblem(input, volume.pool) ?? `its image is missing in the pool ${volume.pool}`;
  return found.epoch < volume.writer ? `its image in the pool ${volume.pool} is outdated` : undefined;
}

function copyStep(input: Input, moving: Moving): Step {
  const { volume, move } = moving;
  const { uid } = volume;
  const obstacle = copyFailureOf(input, moving);
  if (obstacle !== undefined) return { news: 'failed', failure: obstacle.slice(0, 256) };
  const copy = input.copies.get(uid);
  // The copy of an earlier move is discarded first.
  if (copy !== undefined && copy.move !== move.index) return undefined;
  if (input.isRunning(uid)) {
    const copiedBytes = copy?.copiedBytes ?? 0;
    const isNews = copiedBytes !== (move.copiedBytes ?? 0) && input.mayReportProgress(uid);
    return isNews ? { news: 'progress', copiedBytes } : undefined;
  }
  const writer = writerOf(input, moving);
  if (writer === undefined || isReadBySnapshot(input, volume)) return undefined;
  if (copy !== undefined && input.isCopied(uid, move.index)) return { news: 'whole' };
  return { type: 'copyToPool', volume: hostVolume(volume), pool: move.pool, move: move.index, ...writer };
}

function switchStep(input: Input, moving: Moving): Step {
  const { volume, move } = moving;
  const { uid } = volume;
  // A pool that cannot be read may have the volume.
  if (input.isRunning(uid) || poolProblem(input, move.pool) !== undefined) return undefined;
  const writer = writerOf(input, moving);
  const action: VolumeAction = { type: 'switch', volume: hostVolume(volume), move: move.index, ...writer };
  const failure = input.failureOf?.(action)?.message.slice(0, 256);
  // The copy is gone without a switch. Report that, unless the volume cannot be read and so may have switched.
  if (input.copies.get(uid)?.move !== move.index)
    return input.unreadable?.includes(uid) === true ? undefined : { news: 'unswitched', ...(failure && { failure }) };
  // Switch only to a copy that this run of the daemon has finished, and only while the writer is known. Otherwise
  // discard the copy.
  if (writer !== undefined && input.isCopied(uid, move.index)) return action;
  return { type: 'discard', volume: { uid, pool: move.pool } };
}

/**
 * Whether `old` is an image that the volume left behind when it moved to another pool, and the log knows of that move.
 */
function isSuperseded({ state, hostId, observed }: Input, old: ObservedVolume): boolean {
  const volume = volumeOf(state, old.uid)?.volume;
  const found = observed.get(old.uid);
  if (found === undefined || volume?.place?.hostId !== hostId || found.pool !== volume.pool) return false;
  return (old.move ?? 0) < (found.move ?? 0) && old.epoch <= found.epoch;
}

/** The actions to offer, and the reports to propose. */
export function reconcilePoolMoves(input: Input): { actions: VolumeAction[]; reports: PoolMoveCommand[] } {
  const { state, hostId, observed, twins } = input;
  const actions: VolumeAction[] = [];
  const reports: PoolMoveCommand[] = [];
  for (const { uid, pool } of twins.filter((old) => isSuperseded(input, old)))
    actions.push({ type: 'remove', volume: { uid, pool }, isSuperseded: true });
  for (const found of observed.values()) {
    const { uid, pool, move: index } = found;
    const volume = index === undefined ? undefined : volumeOf(state, uid)?.volume;
    if (index !== undefined && volume?.place?.hostId === hostId && hasArrived(volume, found, state.index))
      reports.push({ type: 'volumePoolMoved', hostId, uid, index, pool });
  }
  const arrived = new Set(reports.map(({ uid }) => uid));
  for (const uid of state.indexes.snapshots.changingPoolOn(hostId)) {
    const { volume, vm } = volumeOf(state, uid) ?? {};
    const move = volume?.poolMove;
    if (volume === undefined || move === undefined || arrived.has(uid)) continue;
    const step = (move.step === 'copy' ? copyStep : switchStep)(input, { volume, vm, move });
    if (step === undefined) continue;
    if ('news' in step) reports.push({ type: 'volumePoolCopy', hostId, uid, index: move.index, ...step });
    else actions.push(step);
  }
  return { actions, reports };
}
