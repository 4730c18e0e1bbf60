/** Notes about choices that are made when a VM or a set is created. */

import { specObstacle } from '../machine/move/obstacles.ts';
import { same } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { imageNameFor } from '../model/image/image.ts';
import { isCatalogueRef } from '../model/image/image-names.ts';
import type { Note } from '../model/note.ts';
import type { Boot } from '../model/vm/boot.ts';
import { isMachineVolume, machineVolumes } from '../model/vm/boot-limits.ts';
import { DEFAULT_READINESS } from '../model/vm/health.ts';
import { type InlineSource, isDisposableSpec, type Power, type VmSpec, type Volume } from '../model/vm/vm.ts';
import { smallDiskNotes } from '../model/volume/root-disk.ts';
import { otherMachineNotes } from './image.ts';
import { keptVolumeNotes } from './kept-volumes.ts';
import { specNotes } from './spec.ts';
import { startOrderNotes } from './start-order.ts';
import { emptyMemberNotes } from './successors.ts';

/**
 * Returns why a VM cannot migrate live, and so restarts whenever it moves. Undefined if it can, or if it has nowhere to
 * move.
 */
export function liveMigrationObstacle(state: ClusterState, spec: VmSpec): string | undefined {
  return state.hostCount > 1 && spec.placement.host === undefined ? specObstacle(spec) : undefined;
}

/** Yields notes for an image-based VM whose first disk is an existing volume. */
function* reusedDiskNotes(volumes: readonly Volume[], boot: Boot): Generator<Note> {
  const newMachineVolumes = machineVolumes(boot).filter(
    ({ name }) => !volumes.some((one) => one.name === name && one.from),
  );
  if (newMachineVolumes.length > 0) {
    const flags = newMachineVolumes.map(({ name }) => `--volume name=${name},from=UID`).join(' ');
    const tpm = boot.tpm ? '' : ', and for a TPM with --tpm --volume name=n3x-tpm,from=UID';
    const message = `the disk comes without its boot entries or TPM keys: to keep them, create the VM with ${flags}${tpm}`;
    yield { code: 'MachineStateMissing', message };
  }
  if (boot.cloudInit) {
    const message = 'cloud-init sees a new instance: it replaces the host keys, and runs the user-data again';
    yield { code: 'NewInstance', message };
  }
}

/** Yields notes for an image-based VM whose first disk is empty or missing, so that it probably boots an installer. */
function* installerNotes(disk: Volume | undefined, { os, diskBus, cdroms }: Boot): Generator<Note> {
  const isoCount = cdroms.filter((one) => one !== null).length;
  if (isoCount > 0 && disk === undefined)
    yield { code: 'NoDisk', message: 'it has no disk to install to: for that, create it with --disk SIZE' };
  // A second ISO probably has the drivers.
  if (isoCount === 1 && os === 'windows' && ['virtio', 'scsi'].includes(disk?.bus ?? diskBus)) {
    const message = 'the installer of Windows finds no disk on virtio: use --disk-bus sata, or add an ISO with drivers';
    yield { code: 'NoVirtioDrivers', message };
  }
}

function* imageBasedNotes(
  state: ClusterState,
  vm: string,
  spec: VmSpec,
  source: InlineSource,
  boot: Boot,
): Generator<Note> {
  const disk = source.volumes.find((one) => !isMachineVolume(one));
  const image = disk?.image;
  if (disk?.from !== undefined) yield* reusedDiskNotes(source.volumes, boot);
  else if (image === undefined) yield* installerNotes(disk, boot);
  else if (state.table('image').get(imageNameFor(vm, image))?.content?.type === 'iso')
    yield {
      code: 'DiskFromIso',
      message: `${image} is an ISO, and the disk begins as a copy of it: did you mean --iso?`,
    };
  else yield* otherMachineNotes(state, vm, image, spec);
  const hasOwnLogin = boot.cdroms.length > 0 || boot.order.includes('net') || disk?.from !== undefined;
  if (boot.cloudInit && !hasOwnLogin && (source.sshKeys ?? boot.passwordHash ?? boot.userData) === undefined)
    yield { code: 'NoLogin', message: 'nobody can log in to a cloud image without a password or a key' };
  // Only the images of the catalogue are known to show a login on the serial port.
  if (!isCatalogueRef(image ?? '') && same(spec.readiness, DEFAULT_READINESS)) {
    const message = 'it is ready only when its serial port shows a login: if its system has none, use --ready process';
    yield { code: 'NoSerialLogin', message };
  }
}

/** All notes for a new VM or set. It need not exist in `state`. */
export function newVmNotes(state: ClusterState, name: string, spec: VmSpec, power?: Power): Note[] {
  const { source } = spec;
  const kept = keptVolumeNotes(state, name, spec, power);
  if (source.kind !== 'inline') return [...kept, ...specNotes(state, spec), ...startOrderNotes(state, name, spec)];
  const notes = [...kept, ...source.volumes.flatMap(smallDiskNotes)];
  if (source.boot !== undefined) notes.push(...imageBasedNotes(state, name, spec, source, source.boot));
  notes.push(...specNotes(state, spec), ...startOrderNotes(state, name, spec));
  // User networking is the default, so it is worth a note only to somebody who has asked for high availability.
  const wantsUptime = spec.failover === 'restart' || spec.maxLossSeconds !== undefined;
  const relevantInterfaces = source.interfaces.filter(({ type }) => wantsUptime || type !== 'user');
  const obstacle = liveMigrationObstacle(state, { ...spec, source: { ...source, interfaces: relevantInterfaces } });
  if (obstacle !== undefined)
    notes.push({ code: 'NoLiveMove', message: `${name} cannot migrate live, because ${obstacle}` });
  return notes;
}

/**
 * Returns notes about the members of a new set. The field `replicas` counts VMs, but the user may have meant replicas
 * of the data.
 */
export function newMemberNotes(state: ClusterState, set: Parameters<typeof emptyMemberNotes>[1]): Note[] {
  const { name, template: spec, replicas } = set;
  const empty = emptyMemberNotes(state, set);
  if (replicas < 2 || spec.source.kind !== 'inline' || isDisposableSpec(spec) || spec.maxLossSeconds !== undefined)
    return empty;
  const message = `${name} is ${replicas} separate VMs, and none has a copy of another's disks: for replicas of the data, use --max-loss`;
  return [...empty, { code: 'SeparateData', message }];
}
