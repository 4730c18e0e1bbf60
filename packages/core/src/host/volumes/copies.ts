/**
 * Manages copies of volumes on the target of a move. It starts them once nobody writes to the originals, reports when
 * all of a VM's copies are complete, turns them into volumes once the log has confirmed the move, and removes useless
 * ones. Pure.
 */
import type { Command } from '../../machine/command.ts';
import { receiverBase } from '../../machine/snapshot/find.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { volumeOf } from '../../machine/volume/volume-of.ts';
import { volumesToCopy } from '../../machine/volume/volumes.ts';
import { type Move, moveOf } from '../../model/move/move.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import {
  type HostVolume,
  lineOf,
  type StoredVolume,
  type VmVolume,
  type VolumeMove,
} from '../../model/volume/volume.ts';
import type { ObservedCopy, VolumeAction } from '../../ports/volumes.ts';
import { type ActionFailure, failureText } from '../attempts.ts';

/** Reports of the target about the move of a VM, or of a volume without a VM. */
export type CopyCommand = Extract<
  Command,
  { type: 'vmMoveCopied' | 'vmMoveCopying' | 'volumeMoveCopied' | 'volumeMoveCopying' }
>;

/** Failures of recent attempts to copy a volume for a move. */
export interface CopyFailure {
  readonly failure: ActionFailure;
  /** Consecutive failed attempts without any progress. */
  readonly attempts: number;
  /** Whether another attempt may succeed. */
  readonly retriable: boolean;
}

/** Input of a reconciliation of copies. */
export interface CopyInput {
  readonly state: ClusterState;
  readonly hostId: number;
  /** By uid of the volume. */
  readonly copies: ReadonlyMap<string, ObservedCopy>;
  /** Whether an action on a volume is in progress, or must wait before it is repeated. */
  readonly isBusy: (uid: string, action: VolumeAction) => boolean;
  /** Returns the failures of the copy of a volume, for the move that began at log index `move`. */
  readonly trouble: (uid: string, move: number) => CopyFailure | undefined;
  /** Whether it is time to report progress again, by uid of the moving VM or volume. */
  readonly mayReportProgress: (uid: string) => boolean;
}

/** Result of a reconciliation of copies. */
export interface CopySteps {
  readonly actions: VolumeAction[];
  readonly proposals: { readonly key: string; readonly command: CopyCommand }[];
}

/** Attempts without progress after which a move is cancelled. With the delays between them this takes a few minutes. */
export const COPY_ATTEMPTS = 8;

/** Everything a host needs to create a volume or find it. */
export function hostVolume({ uid, name, pool, sizeMib, fsType, declared }: HostVolume): HostVolume {
  return { uid, name, pool, sizeMib, fsType, ...(declared && { declared }) };
}

/** Returns the complete copy that the log has confirmed, and that must still be turned into the volume. */
export function copyToAccept(
  { uid, place }: Pick<VmVolume, 'uid' | 'place'>,
  hostId: number,
  copies: ReadonlyMap<string, ObservedCopy>,
): ObservedCopy | undefined {
  const copy = copies.get(uid);
  if (copy === undefined || place?.hostId !== hostId || place.move !== copy.move || !copy.isWhole) return undefined;
  return copy;
}

/** A moving VM with volumes, or a moving volume without a VM. */
interface MoveSubject {
  readonly uid: string;
  /** Raft index at which the move began. */
  readonly index: number;
  /** Progress as last reported. */
  readonly copiedBytes: number;
  /** Whether this problem was already reported. */
  readonly isReported: (problem: string) => boolean;
}

/** The result or the progress of a move's copies. */
type CopyStatus =
  | { readonly type: 'whole'; readonly volumes: readonly { readonly uid: string; readonly epoch: number }[] }
  | { readonly type: 'failed'; readonly failure: string }
  | { readonly type: 'copying'; readonly copiedBytes: number; readonly problem?: string };

/** Returns what to report about one move; undefined when there is nothing new. */
function statusToReport(
  input: CopyInput,
  subject: MoveSubject,
  wanted: readonly { readonly uid: string }[],
): CopyStatus | undefined {
  const { copies, trouble, mayReportProgress } = input;
  const complete: { uid: string; epoch: number }[] = [];
  let copiedBytes = 0;
  let problem: string | undefined;
  for (const { uid } of wanted) {
    const copy = copies.get(uid);
    if (copy?.move === subject.index) {
      copiedBytes += copy.copiedBytes;
      if (copy.isWhole) {
        complete.push({ uid, epoch: copy.epoch });
        continue;
      }
    }
    const failed = trouble(uid, subject.index);
    if (failed === undefined) continue;
    problem = failureText(failed.failure);
    if (!failed.retriable || failed.attempts >= COPY_ATTEMPTS) return { type: 'failed', failure: problem };
  }
  if (complete.length === wanted.length) return { type: 'whole', volumes: complete };
  const isNew = copiedBytes !== subject.copiedBytes || (problem !== undefined && !subject.isReported(problem));
  if (!isNew || !mayReportProgress(subject.uid)) return undefined;
  return { type: 'copying', copiedBytes, ...(problem === undefined ? {} : { problem }) };
}

function vmMoveReport(input: CopyInput, vm: Vm, move: Move, wanted: readonly VmVolume[]): CopyCommand | undefined {
  const { uid, name } = vm;
  const moved = {
    uid,
    index: move.index,
    copiedBytes: move.copiedBytes ?? 0,
    isReported: (problem: string) => vm.status.message.includes(problem),
  };
  const news = statusToReport(input, moved, wanted);
  const base = { hostId: input.hostId, name, uid, index: move.index } as const;
  switch (news?.type) {
    case undefined:
      return undefined;
    case 'whole':
      return { type: 'vmMoveCopied', ...base, volumes: [...news.volumes] };
    case 'failed':
      return { type: 'vmMoveCopied', ...base, volumes: [], failure: news.failure };
    case 'copying': {
      const { type: _, ...rest } = news;
      return { type: 'vmMoveCopying', ...base, ...rest };
    }
  }
}

function volumeMoveReport(input: CopyInput, volume: StoredVolume, move: VolumeMove): CopyCommand | undefined {
  const { uid } = volume;
  const moved = {
    uid,
    index: move.index,
    copiedBytes: move.copiedBytes ?? 0,
    isReported: (problem: string) => move.problem === problem,
  };
  const news = statusToReport(input, moved, [volume]);
  const base = { hostId: input.hostId, uid, index: move.index } as const;
  switch (news?.type) {
    case undefined:
      return undefined;
    case 'whole':
      return { type: 'volumeMoveCopied', ...base, epoch: news.volumes[0]?.epoch ?? 0 };
    case 'failed':
      return { type: 'volumeMoveCopied', ...base, epoch: 0, failure: news.failure };
    case 'copying': {
      const { type: _, ...rest } = news;
      return { type: 'volumeMoveCopying', ...base, ...rest };
    }
  }
}

/** The move that a volume is part of: the move of its VM, or its own. */
export function movingTo(
  volume: VmVolume | StoredVolume,
  vm: Vm | undefined,
): { readonly index: number; readonly targetId?: number | undefined } | undefined {
  if (vm !== undefined) return moveOf(vm);
  return 'moving' in volume ? volume.moving : undefined;
}

/** Whether the copy may still be needed. */
export function isCopyWanted(state: ClusterState, hostId: number, copy: ObservedCopy): boolean {
  // The log is still being replayed, so the state may not know the move yet.
  if (copy.move > state.index) return true;
  const found = volumeOf(state, copy.uid);
  if (found === undefined) return false;
  const { volume, vm } = found;
  if (volume.place?.hostId === hostId && [volume.place.move, volume.poolMove?.index].includes(copy.move)) return true;
  const move = movingTo(volume, vm);
  return move?.index === copy.move && move.targetId === hostId;
}

function copyAction({ state, hostId }: CopyInput, volume: VmVolume, move: number, sourceId: number): VolumeAction {
  const base = receiverBase(state, lineOf(volume), [hostId, sourceId], state.index + 1);
  return { type: 'copy', volume: hostVolume(volume), move, sourceId, ...(base === undefined ? {} : { base }) };
}

/** Adds an action, unless its volume is busy. */
export function offer({ isBusy }: CopyInput, { actions }: Pick<CopySteps, 'actions'>, action: VolumeAction): void {
  if (!isBusy(action.volume.uid, action)) actions.push(action);
}

/** Reconciles the copies on one host. */
export function reconcileCopies(input: CopyInput): CopySteps {
  const steps: CopySteps = { actions: [], proposals: [] };
  copyVmVolumes(input, steps);
  copyDetachedVolumes(input, steps);
  acceptOrDiscardCopies(input, steps);
  return steps;
}

function copyVmVolumes(input: CopyInput, steps: CopySteps): void {
  const { state, hostId, copies } = input;
  for (const vm of state.vmsMovingTo(hostId)) {
    const move = moveOf(vm);
    if (move?.step !== 'copy' || vm.deleting) continue;
    const wanted = volumesToCopy(vm, hostId);
    for (const volume of wanted) {
      const copy = copies.get(volume.uid);
      if (volume.place === undefined || (copy?.move === move.index && copy.isWhole)) continue;
      offer(input, steps, copyAction(input, volume, move.index, volume.place.hostId));
    }
    const command = vmMoveReport(input, vm, move, wanted);
    if (command !== undefined) steps.proposals.push({ key: `${command.type}/${vm.uid}`, command });
  }
}

function copyDetachedVolumes(input: CopyInput, steps: CopySteps): void {
  const { state, hostId, copies } = input;
  for (const volume of state.table('volume').all()) {
    const { uid, moving, place } = volume;
    if (moving?.targetId !== hostId || place === undefined) continue;
    const copy = copies.get(uid);
    if (copy?.move !== moving.index || !copy.isWhole) {
      offer(input, steps, copyAction(input, volume, moving.index, place.hostId));
    }
    const command = volumeMoveReport(input, volume, moving);
    if (command !== undefined) steps.proposals.push({ key: `${command.type}/${uid}`, command });
  }
}

function acceptOrDiscardCopies(input: CopyInput, steps: CopySteps): void {
  const { state, hostId, copies } = input;
  for (const copy of copies.values()) {
    const volume = volumeOf(state, copy.uid)?.volume;
    // The copy is deleted together with its volume.
    const isDeleted = volume?.place?.hostId === hostId && 'deleting' in volume && volume.deleting === true;
    if (isDeleted && copy.pool === volume.pool) continue;
    if (volume !== undefined && copyToAccept(volume, hostId, copies) !== undefined) {
      offer(input, steps, { type: 'accept', volume: hostVolume(volume), move: copy.move });
    } else if (!isCopyWanted(state, hostId, copy)) {
      const { uid, pool } = copy;
      offer(input, steps, { type: 'discard', volume: { uid, pool } });
    }
  }
}

/** Whether a VM has run with its volumes in their current place, so that the old copies may be deleted. */
export function hasRunWithCopy(vm: Vm): boolean {
  const { assignment, status } = vm;
  if (assignment === null || (status.phase !== 'running' && status.phase !== 'unhealthy')) return false;
  // A volume's `writer` is the epoch of its last writer.
  return vmVolumes(vm).every(({ place, writer }) => place?.hostId === assignment.hostId && writer >= assignment.epoch);
}
