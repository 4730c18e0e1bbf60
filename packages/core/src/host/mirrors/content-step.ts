/**
 * Plans the steps that write a mirror's initial content, and checks whether a mirror is open for backup jobs, snapshots
 * and restores. Pure.
 *
 * `known` is what the log says about a mirror, and `found` is what this host has observed.
 */
import { awaitsContent, isForMirror } from '../../machine/mirror/awaited.ts';
import { findMirrored, type Mirrored } from '../../machine/mirror/mirrored.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { holds } from '../../model/snapshot/snapshot.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import type { ObservedMirror, OpenMirror } from '../../ports/mirrors.ts';
import { volumeImageOn } from '../images/start-blocker.ts';
import { assignedEpoch, isNonEmptyStep, isRecorded, type MirrorStep } from './step.ts';

/** The mirrors of a host, by name; undefined before the first observation. */
export type ObservedMirrors = ReadonlyMap<string, ObservedMirror> | undefined;

function isOpenForAssignedEpoch(
  known: Mirrored,
  found: ObservedMirror | undefined,
  hostId: number,
): found is ObservedMirror {
  return found?.isOpen === true && found.epoch === assignedEpoch(known, hostId);
}

/** Returns the command that records the initial content as begun, complete (`whole`) or lost. */
function report({ mirror: { name }, place: { hostId } }: Mirrored, stage: 'begun' | 'whole' | 'lost'): MirrorStep {
  return { command: { type: 'mirrorContent', hostId, name, stage } };
}

/**
 * Returns the work that writes the initial content. There is none while the source is not on this host, or if the data
 * comes from outside, which a backup job writes.
 */
function writeStep(state: ClusterState, { volume, vm, place: { hostId } }: Mirrored): MirrorStep {
  const { origin, fsType, name: label } = volume;
  const work = { type: 'format', fsType, label } as const;
  if (origin?.type === 'outside') return {};
  if (origin?.type === 'empty') return { work: { ...work, label: volume.madeAs ?? label } };
  if (origin?.type === 'snapshot') {
    const snapshot = state.table('snapshot').get(origin.snapshot);
    const from = { snapshot: origin.snapshot, uid: origin.uid };
    return snapshot !== undefined && holds(snapshot, hostId) ? { work: { ...work, from } } : {};
  }
  const image = vm === undefined ? null : volumeImageOn(state, vm, label, hostId);
  if (image === null) return { work };
  return image === undefined ? {} : { work: { ...work, from: { image } } };
}

/**
 * Runs `engineStep`, the rules of DRBD or Ceph, and then the steps that write the initial content. Those rules see a
 * volume without that content as not yet created.
 */
export function withContent(
  state: ClusterState,
  known: Mirrored,
  found: ObservedMirror | undefined,
  hostId: number,
  engineStep: (known: Mirrored) => MirrorStep,
): MirrorStep {
  const { mirror, volume, place } = known;
  if (!awaitsContent(volume)) return engineStep(known);
  // The mirror has vanished after writing began. Report it as lost instead of retrying, because a report that its
  // content is complete may still be in flight.
  if (found === undefined && mirror.isBegun && place.hostId === hostId) return report(known, 'lost');
  const step = engineStep({ ...known, volume: { ...volume, created: false } });
  if (isNonEmptyStep(step) || !isOpenForAssignedEpoch(known, found, hostId)) return step;
  if (!mirror.isBegun) return report(known, 'begun');
  return found.isFormatted ? report(known, 'whole') : writeStep(state, known);
}

/**
 * Whether a backup job may write this volume now. True for a volume that is not being restored or needs no mirror.
 * Otherwise the mirror must be open, with its initial content begun but not complete.
 */
export function isReadyForJob(state: ClusterState, volume: VmVolume, observed: ObservedMirrors): boolean {
  if (volume.origin === undefined || !isForMirror(state, volume)) return true;
  const known = findMirrored(state, volume.mirror?.name ?? '');
  const found = volume.mirror && observed?.get(volume.mirror.name);
  return (
    known?.mirror.isBegun === true && isOpenForAssignedEpoch(known, found, known.place.hostId) && !found.isFormatted
  );
}

/**
 * Returns the open mirror and its epoch if a snapshot may be taken from it. Otherwise returns the host's problem as a
 * message, or undefined while the host is still opening the mirror.
 */
export function openingToRead(
  state: ClusterState,
  name: string,
  hostId: number,
  observed: ObservedMirrors,
): OpenMirror | string | undefined {
  const known = findMirrored(state, name);
  const found = observed?.get(name);
  if (known === undefined) return undefined;
  if (isOpenForAssignedEpoch(known, found, hostId) && (!known.vm?.assignment || isRecorded(known, found)))
    return { name, epoch: found.epoch };
  const problem = known.mirror.members.find((one) => one.hostId === hostId)?.problem;
  return problem && `the mirror of ${known.volume.name} is not open: ${problem}`;
}
