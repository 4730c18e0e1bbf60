/**
 * Finds the data for an image that is made from a disk of a VM. One log entry adds the image and asks for a snapshot of
 * that disk. The host with that snapshot makes the image, and the snapshot expires afterwards. The image's `origin`
 * names that snapshot, and the volume in it.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import type { Host } from '../../model/host/host.ts';
import type { Image, ImageMachine, ImageSource } from '../../model/image/image.ts';
import { holds, isPending, snapshotId } from '../../model/snapshot/snapshot.ts';
import { isMachineVolume } from '../../model/vm/boot-limits.ts';
import { type Vm, type VmSpec, vmVolumes } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import { holdersOf } from '../snapshot/find.ts';
import { requestSnapshot, snapshotProblem } from '../snapshot/request.ts';
import { partOf, sourceProblem } from '../snapshot/restore.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, type Verdict } from '../verdict.ts';
import type { ImageCommand } from './commands.ts';

/** The disk of a VM as the source of an image. */
export type VmSource = Extract<ImageSource, { type: 'vm' }>;

/** Where the data of a new image is. */
export interface VmDisk {
  readonly vm: Vm;
  readonly volume: VmVolume;
  /** The host that takes or holds the snapshot. */
  readonly host: Host;
  /** Fields for the record of the image. `machine` is set only for the VM's first disk, which boots. */
  readonly fields: Pick<Image, 'origin' | 'machine'>;
}

/** The volumes of a VM that its guest sees, in their order. */
export function guestDisks(vm: Vm): VmVolume[] {
  return vmVolumes(vm).filter((one) => !isMachineVolume(one));
}

/** Returns the virtual hardware that the first disk of a spec boots on, or undefined if Nix builds the guest. */
export function machineOf({ source }: VmSpec): ImageMachine | undefined {
  if (source.kind !== 'inline' || source.boot === undefined) return undefined;
  const { firmware, tpm, os, machine, diskBus, nic } = source.boot;
  const first = source.volumes.find((one) => !isMachineVolume(one));
  return { firmware, tpm, os, machine, diskBus: first?.bus ?? diskBus, nic };
}

type DataLocation = Pick<VmDisk, 'host'> & Pick<Image, 'origin'>;

/**
 * Returns the host and the origin for an image of the disk's current data, or a string that says why that is not
 * possible.
 */
function presentData({ state, index }: Transaction, vm: Vm, volume: VmVolume): DataLocation | string {
  const problem = snapshotProblem(state, { vm, volumes: [volume], purpose: 'image' });
  const host = state.host(volume.place?.hostId);
  if (problem !== undefined || host === undefined) return problem ?? `volume ${volume.name} is on no host`;
  return { host, origin: { snapshot: snapshotId(index), uid: volume.uid } };
}

/**
 * Returns the host and the origin for an image from the existing snapshot `id`, or else a refusal or a reason. The host
 * `on` is preferred.
 */
function earlierData(
  state: ClusterState,
  vm: Vm,
  volume: VmVolume,
  id: string,
  on?: number,
): DataLocation | Verdict | string {
  const snapshot = state.table('snapshot').get(id);
  if (snapshot === undefined) return notFound('snapshot', id);
  const part = partOf(snapshot, volume);
  if (part === undefined) return `snapshot ${snapshot.name} lacks its volume ${volume.name}`;
  const problem = sourceProblem(state, snapshot, vm.name);
  const holders = holdersOf(state, snapshot).filter(({ reachable }) => reachable);
  const host = holders.find((one) => one.id === on) ?? holders[0];
  if (problem !== undefined || host === undefined)
    return `snapshot ${snapshot.name} cannot be used, because ${problem}`;
  return { host, origin: { snapshot: id, uid: part.uid } };
}

/** Finds the data for an image, or refuses. It changes nothing. */
export function findDisk(tx: Transaction, command: ImageCommand<'imageCreate'>, source: VmSource): VmDisk | Verdict {
  const { name, on } = command;
  const refuse = (why: string): Verdict =>
    no(ERROR_CODES.refused, `no image of VM ${source.vm} can be made: ${why}`, { name });
  if (projectOf(source.vm) !== projectOf(name))
    return refuse(`projects do not share images, so create it in the project ${projectOf(source.vm)}`);
  const vm = tx.state.vm(source.vm);
  if (vm === undefined) return notFound('vm', source.vm);
  const machine = machineOf(vm.spec);
  if (machine === undefined) {
    const wayOut = vm.spec.source.kind === 'flake' ? 'use its flake again' : `run \`n3xctl vm clone ${vm.name} NEW\``;
    return refuse(`Nix builds its system, so no disk of it can boot. For another VM like it, ${wayOut}`);
  }
  const disks = guestDisks(vm);
  // Without a named volume, take the first disk.
  const volume = disks.find((one) => one.name === (source.volume ?? one.name));
  if (disks.length === 0) return refuse('it has no disk');
  if (volume === undefined)
    return refuse(`it has no disk ${source.volume}: choose among ${disks.map((one) => one.name).join(', ')}`);
  if (source.snapshot !== undefined && source.quiesce) return refuse('an earlier snapshot cannot be quiesced');
  const data =
    source.snapshot === undefined
      ? presentData(tx, vm, volume)
      : earlierData(tx.state, vm, volume, source.snapshot, on);
  if (typeof data === 'string') return refuse(data);
  if ('ok' in data) return data;
  const { host, origin } = data;
  if ((on ?? host.id) !== host.id) return refuse(`${host.name} has its data and makes the image: leave --host out`);
  return { vm, volume, host, fields: { origin, ...(volume === disks[0] && { machine }) } };
}

/** Asks for the snapshot of a disk, unless the user has named one. */
export function snapshotDisk(tx: Transaction, { vm, volume }: VmDisk, { snapshot, quiesce }: VmSource): Verdict {
  return snapshot === undefined ? requestSnapshot(tx, { vm, volumes: [volume], purpose: 'image', quiesce }) : done();
}

/**
 * Whether a host can read the snapshot of a pending image now (`held`), later (`pending`), or never (with the reason).
 */
export function originOn(state: ClusterState, id: string, hostId: number): 'held' | 'pending' | { failure: string } {
  const snapshot = state.table('snapshot').get(id);
  if (snapshot?.failure !== undefined) return { failure: `its snapshot could not be taken: ${snapshot.failure}` };
  if (snapshot !== undefined && isPending(snapshot)) return 'pending';
  if (snapshot !== undefined && holds(snapshot, hostId)) return 'held';
  return { failure: `${state.host(hostId)?.name} does not find its snapshot` };
}
