/** Notes on what an image made from a VM contains and lacks, and on what a VM from such an image needs. */
import { guestDisks, machineOf } from '../machine/image/from-vm.ts';
import { imageOf } from '../machine/image/uses.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import type { Image } from '../model/image/image.ts';
import type { Note } from '../model/note.ts';
import { isMachineVolume } from '../model/vm/boot-limits.ts';
import { bootOf, type Vm, type VmSpec } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';

/** The settings without which a system may not boot, with their flags. */
const BOOT_FLAGS = { firmware: '--firmware', os: '--os', diskBus: '--disk-bus' } as const;

/**
 * Yields notes for an image of a VM's system disk: which identity new VMs inherit, and which TPM keys and boot entries
 * they lack.
 */
function* systemDiskNotes({ name, spec }: Vm): Generator<Note> {
  const boot = bootOf(spec.source);
  if (boot === undefined) return;
  if (boot.os === 'windows') {
    const message = `each VM from it has the computer name and SID of ${name}, unless you ran "sysprep /generalize" there`;
    yield { code: 'ImageKeepsIdentity', message };
  } else if (!boot.cloudInit) {
    const message = `unless the guest has cloud-init, each VM from it has the host name, machine id and ssh host keys of ${name}`;
    yield { code: 'ImageKeepsIdentity', message };
  }
  if (boot.tpm) {
    const message = `the keys in the TPM of ${name} are not copied: an encrypted disk will ask for its recovery key`;
    yield { code: 'MachineStateMissing', message };
  }
  // A first disk that did not begin as a copy of an image got its system from an installer.
  const isInstalled = volumeSpecs(spec).find((one) => !isMachineVolume(one))?.image === undefined;
  if (boot.firmware !== 'bios' && boot.os !== 'windows' && isInstalled) {
    const message = `the UEFI boot entries of ${name} are not copied, so its disk needs EFI/BOOT/BOOTX64.EFI: "grub-install --removable" writes that`;
    yield { code: 'MachineStateMissing', message };
  }
}

/** The notes for a new image. Only one from a VM has any. */
export function* imageNotes(state: ClusterState, { name, source, origin, machine }: Image): Generator<Note> {
  const vm = source.type === 'vm' ? state.vm(source.vm) : undefined;
  const snapshot = origin && state.table('snapshot').get(origin.snapshot);
  if (source.type !== 'vm' || vm === undefined || snapshot === undefined) return;
  const message = `the image has every file of the disk, passwords and keys too: whoever may create a VM in the project ${projectOf(name)} can read them`;
  yield { code: 'ImageHasFiles', message };
  if (state.table('backuptarget').size > 0) {
    const message = `no backup has the image yet: the next backup of ${vm.name}, or of any VM on a host with the image, stores it`;
    yield { code: 'ImageUnsaved', message };
  }
  const [, ...otherDisks] = guestDisks(vm).map((one) => one.name);
  if (source.volume === undefined && otherDisks.length > 0) {
    const message = `an image is one disk, so it lacks the ${otherDisks.length === 1 ? 'volume' : 'volumes'} ${otherDisks.join(', ')}: --volume chooses another disk, and a clone has all`;
    yield { code: 'ImageLacksVolumes', message };
  }
  if (machine !== undefined) yield* systemDiskNotes(vm);
}

/** Returns a note if a new VM or set differs in firmware, OS or disk bus from the VM that its image was made from. */
export function otherMachineNotes(state: ClusterState, owner: string, ref: string, spec: VmSpec): Note[] {
  const imageMachine = imageOf(state, owner, ref)?.machine;
  const vmMachine = machineOf(spec);
  if (imageMachine === undefined || vmMachine === undefined) return [];
  const fields = (['firmware', 'os', 'diskBus'] as const).filter((field) => imageMachine[field] !== vmMachine[field]);
  if (fields.length === 0) return [];
  const flags = fields.map((field) => `${BOOT_FLAGS[field]} ${imageMachine[field]}`).join(' ');
  return [
    { code: 'OtherMachine', message: `the system in image ${ref} ran with ${flags}, and may not boot without that` },
  ];
}
