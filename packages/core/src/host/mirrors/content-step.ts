/** The steps that give a mirror its first content, and what snapshots and restores need of an open mirror. Pure. */
import { inForce } from '../../machine/in-force.ts';
import { awaitsContent, isForMirror } from '../../machine/mirror/awaited.ts';
import { type Mirrored, mirrored } from '../../machine/mirror/mirrored.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { holds } from '../../model/snapshot/snapshot.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import type { ObservedMirror, OpenMirror } from '../../ports/mirrors.ts';
import { volumeImageOn } from '../images/start-blocker.ts';
import { assignedEpoch, isBusy, isRecorded, type MirrorStep } from './step.ts';

/** The mirrors of a host, by name; undefined before the first look. */
export type ObservedMirrors = ReadonlyMap<string, ObservedMirror> | undefined;

function isOpenFor(known: Mirrored, found: ObservedMirror | undefined, hostId: number): found is ObservedMirror {
  return found?.isOpen === true && found.epoch === assignedEpoch(known, hostId);
}

function report({ mirror: { name }, place: { hostId } }: Mirrored, stage: 'begun' | 'whole' | 'lost'): MirrorStep {
  return { command: { type: 'mirrorContent', hostId, name, stage } };
}

/** Nothing while the source is not on this host. A job writes what comes from outside. */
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
  return image !== undefined && inForce(state, 7) ? { work: { ...work, from: { image } } } : {};
}

function stepBeforeFormat7(state: ClusterState, known: Mirrored, found: ObservedMirror): MirrorStep {
  const { volume, vm, place } = known;
  if (vm === undefined) return {};
  if (!found.isFormatted) return writeStep(state, known);
  const { name, uid } = vm;
  const { epoch } = found;
  return { command: { type: 'volumesCreated', hostId: place.hostId, name, uid, epoch, volumes: [volume.uid] } };
}

/** The step of an engine, and then those for the first content. To the engine, a volume without it is not created. */
export function withContent(
  state: ClusterState,
  known: Mirrored,
  found: ObservedMirror | undefined,
  hostId: number,
  engineStep: (known: Mirrored) => MirrorStep,
): MirrorStep {
  const { mirror, volume, place } = known;
  if (!awaitsContent(volume)) return engineStep(known);
  // A report that the content is whole may still be on its way, so no second attempt may touch this mirror.
  if (found === undefined && mirror.isBegun && place.hostId === hostId) return report(known, 'lost');
  const step = engineStep({ ...known, volume: { ...volume, created: false } });
  if (isBusy(step) || !isOpenFor(known, found, hostId)) return step;
  if (!inForce(state, 7)) return stepBeforeFormat7(state, known, found);
  if (!mirror.isBegun) return report(known, 'begun');
  return found.isFormatted ? report(known, 'whole') : writeStep(state, known);
}

/** Whether a job may write a volume now, or need not. */
export function isReadyForJob(state: ClusterState, volume: VmVolume, observed: ObservedMirrors): boolean {
  if (volume.origin === undefined || !isForMirror(state, volume)) return true;
  const known = mirrored(state, volume.mirror?.name ?? '');
  const found = volume.mirror && observed?.get(volume.mirror.name);
  return known?.mirror.isBegun === true && isOpenFor(known, found, known.place.hostId) && !found.isFormatted;
}

/** The opening from which a snapshot may be taken. Without one: the host's problem, or undefined while it opens the mirror. */
export function openingToRead(
  state: ClusterState,
  name: string,
  hostId: number,
  observed: ObservedMirrors,
): OpenMirror | string | undefined {
  const known = mirrored(state, name);
  const found = observed?.get(name);
  if (known === undefined) return undefined;
  if (isOpenFor(known, found, hostId) && (!known.vm?.assignment || isRecorded(known, found)))
    return { name, epoch: found.epoch };
  const problem = known.mirror.members.find((one) => one.hostId === hostId)?.problem;
  return problem && `the mirror of ${known.volume.name} is not open: ${problem}`;
}
