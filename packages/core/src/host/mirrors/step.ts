/** The parts that the rules for DRBD and for Ceph share. */
import type { Command } from '../../machine/command.ts';
import type { MirrorCommand } from '../../machine/mirror/commands.ts';
import type { Mirrored } from '../../machine/mirror/mirrored.ts';
import type { MirrorWork, ObservedMirror } from '../../ports/mirrors.ts';

/** A command that the reconciler of mirrors proposes. */
export type MirrorProposal = MirrorCommand | Extract<Command, { type: 'volumesCreated' }>;

/** The next step for one mirror. */
export interface MirrorStep {
  readonly work?: MirrorWork;
  readonly command?: MirrorProposal;
  /** Why nothing can be done, for users. */
  readonly problem?: string;
}

/** The epoch for which a host may have the mirror open; undefined when it must close it. */
export function assignedEpoch({ vm, place }: Mirrored, hostId: number): number | undefined {
  return vm?.assignment?.hostId === hostId && place.hostId === hostId ? vm.assignment.epoch : undefined;
}

/** Whether the log knows that this very opening may write. */
export function isRecorded({ mirror: { opened } }: Mirrored, { isOpen, epoch, client }: ObservedMirror): boolean {
  return isOpen && opened?.epoch === epoch && opened.client === client;
}

/** The step for a mirror that is open for the assigned epoch: the first file system, then the entries in the log. */
export function stepWhenOpen(known: Mirrored, found: ObservedMirror, hostId: number): MirrorStep {
  const { mirror, volume, vm } = known;
  const { epoch, client } = found;
  if (vm === undefined || isRecorded(known, found)) return {};
  if (volume.created) {
    const { name, revision } = mirror;
    return {
      command: { type: 'mirrorOpened', hostId, name, epoch, revision, ...(client === undefined ? {} : { client }) },
    };
  }
  if (!found.isFormatted) return { work: { type: 'format', fsType: volume.fsType, label: volume.name } };
  return { command: { type: 'volumesCreated', hostId, name: vm.name, uid: vm.uid, epoch, volumes: [volume.uid] } };
}
