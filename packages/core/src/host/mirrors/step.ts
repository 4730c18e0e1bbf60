/** Types and helpers that the DRBD and Ceph reconciliation rules share. */
import type { Command } from '../../machine/command.ts';
import type { MirrorCommand } from '../../machine/mirror/commands.ts';
import type { Mirrored } from '../../machine/mirror/mirrored.ts';
import { formerEpoch } from '../../model/vm/frozen.ts';
import type { MirrorWork, ObservedMirror } from '../../ports/mirrors.ts';

/** A command that the reconciler of mirrors proposes. */
export type MirrorProposal =
  MirrorCommand | Extract<Command, { type: 'volumesCreated' | 'volumeGrown' | 'vmMoveStreaming' }>;

/** The next step for one mirror. */
export interface MirrorStep {
  /** The action for this host's driver. */
  readonly work?: MirrorWork;
  readonly command?: MirrorProposal;
  /** Why nothing can be done, for users. */
  readonly problem?: string;
}

/** Whether a step has an action, a command or a problem. */
export function isNonEmptyStep({ work, command, problem }: MirrorStep): boolean {
  return (work ?? command ?? problem) !== undefined;
}

/**
 * Returns the epoch for which a host may have the mirror open, or undefined if it must close it.
 * - A volume that is being restored (`origin`) is written with epoch 0, which no guest has.
 * - A VM with a host uses the epoch of that assignment.
 * - Otherwise a pending snapshot (`isRead`) reads the volume with the epoch of its last opening.
 */
export function assignedEpoch({ vm, volume, mirror, place, isRead }: Mirrored, hostId: number): number | undefined {
  if (place.hostId !== hostId || ('deleting' in volume && volume.deleting === true)) return undefined;
  if (volume.origin !== undefined) return 0;
  if (vm?.assignment) return vm.assignment.hostId === hostId ? vm.assignment.epoch : undefined;
  return isRead ? (mirror.opened?.epoch ?? 0) : undefined;
}

/** Whether the mirror stays open although its VM has no host, because the frozen guest may resume here. */
export function isKeptOpen({ vm }: Mirrored, { isOpen, epoch }: ObservedMirror, hostId: number): boolean {
  return isOpen && vm !== undefined && formerEpoch(vm, hostId) === epoch;
}

/** Whether the log records the observed opening (its epoch and Ceph client) as the one that may write. */
export function isRecorded({ mirror: { opened } }: Mirrored, { isOpen, epoch, client }: ObservedMirror): boolean {
  return isOpen && opened?.epoch === epoch && opened.client === client;
}

/**
 * Returns the command that records an open mirror in the log, once the volume has its initial content. The mirror must
 * be open for the assigned epoch.
 */
export function stepWhenOpen(known: Mirrored, found: ObservedMirror, hostId: number): MirrorStep {
  const { mirror, volume, vm } = known;
  const { epoch, client } = found;
  if (!vm?.assignment || !volume.created || isRecorded(known, found)) return {};
  const { name, revision } = mirror;
  return {
    command: { type: 'mirrorOpened', hostId, name, epoch, revision, ...(client === undefined ? {} : { client }) },
  };
}
