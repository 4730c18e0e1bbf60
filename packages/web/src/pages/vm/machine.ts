/** The fields on the page of a VM that describe its source: a flake, a generated NixOS system, or images. */
import { FIRMWARE_NAMES, hardwareFields, isImported, machineFields } from '@n3x/cli/sdk/texts/machine-text';
import type { VmView } from '@n3x/core/api/schemas';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { isMachineVolume } from '@n3x/core/model/vm/boot-limits';
import { box, code, dim, type View } from '../../parts/elements.ts';
import { objectLink } from '../../parts/objects.ts';

/**
 * Returns the fields by label. A guest that Nix builds shows its source, and an image-based VM shows its firmware,
 * machine and drives.
 */
export function sourceFields(vm: VmView): Record<string, View> {
  const { source } = vm.spec;
  // A field for each place where the VM has data, which says what protects it.
  const places = Object.fromEntries((vm.data ?? []).map(({ title, message }) => [title, message]));
  const data = { ...places, Advice: vm.dataAdvice?.join(' ') };
  if (source.kind === 'flake') return { Source: code(`${source.ref}#${source.attribute}`), ...data };
  const { boot } = source;
  const hardware = Object.fromEntries(hardwareFields(vm));
  if (boot === undefined) {
    const Disks = vm.volumes?.map(({ name, sizeMib }) => `${name} (${roughSizeMib(sizeMib)})`).join(', ');
    return { Source: `generated NixOS, ${source.hypervisor}`, Disks, ...data, ...hardware };
  }
  // A disk's image may have been deleted since, so only the images of CD-ROMs are links.
  const disks = source.volumes
    .filter((one) => !isMachineVolume(one))
    .map(({ name, bus = boot.diskBus, image }) =>
      box('', `${name} on ${bus}`, image && dim(isImported(image) ? ', imported' : `, from ${image}`)),
    );
  const cdroms = boot.cdroms.map((image, at) => box('', dim(`${at + 1}: `), objectLink('image', image) ?? 'empty'));
  return {
    Firmware: `${FIRMWARE_NAMES[boot.firmware]}${boot.tpm ? ', TPM 2.0' : ''}`,
    ...Object.fromEntries(machineFields(vm, boot)),
    Machine: `${vm.identity?.machineType ?? boot.machine} for ${boot.os}, ${boot.nic} network`,
    'CD-ROMs': boot.cdroms.some(Boolean) ? cdroms : 'empty',
    Disks: disks.length > 0 && disks,
    ...hardware,
  };
}
