/** Choices and limits of image-based VMs. n3xctl reads them without loading a schema. */

/** Kinds of firmware. */
export const FIRMWARES = ['uefi', 'secure', 'bios'] as const;
/** Guest operating systems that need different virtual hardware. */
export const GUEST_SYSTEMS = ['linux', 'windows', 'other'] as const;
/** Buses of disks. `scsi` is virtio-scsi. */
export const DISK_BUSES = ['virtio', 'scsi', 'sata', 'ide'] as const;
/** The maximum number of disks on the buses that have few ports. */
export const MAX_DISKS_BY_BUS = { sata: 6, ide: 2 } as const;
/** Models of network cards. */
export const NIC_MODELS = ['virtio', 'e1000', 'e1000e', 'rtl8139', 'vmxnet3'] as const;
/** What a firmware can boot from. */
export const BOOT_DEVICES = ['disk', 'cdrom', 'net'] as const;
/** Number of CD-ROM drives. */
export const CDROMS = 2;
/** Reasons in the status of a running VM whose drives do not have the images of its spec. */
export const CHANGING_CDROM = 'ChangingCdrom';
export const CDROM_FAILED = 'CdromFailed';
/** Maximum length of user-data. */
export const USER_DATA_MAX = 65_536;
/** Default timeouts of an image-based VM. They are long because Home Assistant OS allows itself 420 s to shut down. */
export const IMAGE_VM_TIMEOUTS = { readyTimeoutSeconds: 300, stopTimeoutSeconds: 480 } as const;

/** The stop timeout of a node of k3s. Containers ignore the first signal of a shutdown, and systemd waits 90 s for them. */
export const K3S_STOP_SECONDS = 120;

/** Name of the volume that `--disk` creates. */
export const ROOT_VOLUME = 'root';
/**
 * The volume with the UEFI variables. It starts with the variable store of OVMF's 4 MiB flash. LVM has no smaller
 * volumes.
 */
export const EFI_VOLUME = { name: 'n3x-efi', sizeMib: 4, fsType: 'none' } as const;
/** Size of the variables in OVMF's flash of 4 MiB. QEMU maps exactly what it is given. */
export const VARIABLES_BYTES = 540_672;
/** The volume with the state of the TPM, in the format of swtpm's `file://` backend. */
export const TPM_VOLUME = { name: 'n3x-tpm', sizeMib: 4, fsType: 'none' } as const;

/** Whether a volume holds the virtual machine's own state (UEFI variables or TPM), and is not a disk of the guest. */
export function isMachineVolume({ name }: { readonly name: string }): boolean {
  return name === EFI_VOLUME.name || name === TPM_VOLUME.name;
}

/** The volumes that a machine needs for itself. */
export function machineVolumes({ firmware, tpm }: { readonly firmware: string; readonly tpm: boolean }) {
  return [...(firmware === 'bios' ? [] : [EFI_VOLUME]), ...(tpm ? [TPM_VOLUME] : [])];
}

/** A password as crypt(5) stores it, by SHA-512 or yescrypt. */
export const PASSWORD_HASH =
  /^\$(?:6\$(?:rounds=\d{4,9}\$)?[./\w]{1,16}\$[./\w]{86}|y\$[./\w]{1,16}\$[./\w]{1,86}\$[./\w]{43})$/;
