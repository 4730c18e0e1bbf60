/** The flags of an image-based VM, and the defaults that follow from them. */
import type { ImageView } from '@n3x/core/api/image-routes';
import { storedMib } from '@n3x/core/model/image/image-names';
import { BOOT_DEVICES, isMachineVolume, PASSWORD_HASH, ROOT_VOLUME } from '@n3x/core/model/vm/boot-limits';
import { UsageError } from '../errors/usage-error.ts';
import { parseChoice } from './choices.ts';
import type { Fields } from './flag-kinds.ts';
import { DISK_MOUNT, parseDisk, type VolumeInput } from './volume.ts';

/** Size in MiB of the disk for an image, unless the image is larger. */
const DEFAULT_DISK_MIB = 10_240;
/**
 * Defaults for Windows guests. Windows 11 refuses to install with less, and its installer has no drivers for virtio.
 */
const WINDOWS = {
  spec: { vcpu: 2, memoryMib: 4096 },
  boot: { firmware: 'secure', tpm: true, diskBus: 'sata', nic: 'e1000e' },
} as const;

interface DiskFlags {
  readonly image?: string;
  readonly disk?: string;
}

/**
 * Reads `--boot`. A plain `net` tries the disk first, so that a system installed from the network then boots from its
 * disk.
 */
export function parseBootOrder(flag: string, text: string): (typeof BOOT_DEVICES)[number][] {
  return text === 'net' ? ['disk', 'net'] : text.split(',').map((word) => parseChoice(flag, word, BOOT_DEVICES));
}

/** Reads `--password-hash`. The error does not repeat the text, which may be a password. */
export function parsePasswordHash(flag: string, text: string): string {
  if (PASSWORD_HASH.test(text)) return text;
  throw new UsageError(`${flag} takes a hash, never the password: write ${flag} "$(openssl passwd -6)"`);
}

/** Defaults a volume without a mount point to no file system, because n3x does not mount it. */
function asDisk(volume: VolumeInput): VolumeInput {
  return volume.mountPoint === undefined ? { fsType: 'none', ...volume } : volume;
}

/**
 * Returns the disks of a new VM. The root volume (from `--disk`, or a `--volume` with its name) comes first and gets
 * the image.
 */
function disksOf(volumes: readonly VolumeInput[], { image, disk }: DiskFlags): VolumeInput[] {
  const root = volumes.find(({ name }) => name === ROOT_VOLUME);
  const others = volumes.filter((one) => one !== root).map(asDisk);
  if (root === undefined && image === undefined) return others;
  const { mountPoint, ...first }: VolumeInput = root ?? { name: ROOT_VOLUME, sizeMib: DEFAULT_DISK_MIB };
  // `--disk` gives the root volume a mount point, which is meant for a NixOS VM. Drop that, but keep one from
  // `--volume`.
  const mount = mountPoint === undefined || (mountPoint === DISK_MOUNT && disk !== undefined) ? {} : { mountPoint };
  return [asDisk({ ...first, ...mount, ...(image !== undefined && { image }) }), ...others];
}

/**
 * Adds the disks, boot settings and defaults of an image-based VM to the fields of a new VM, if the flags ask for such
 * a VM. Throws `UsageError`.
 */
export function withBoot(fields: Fields, flags: DiskFlags): Fields {
  const { boot, source, spec, restart } = fields;
  const volumes = disksOf(source.volumes ?? [], flags);
  const image = volumes[0]?.image;
  if (image === undefined && boot.cdroms === undefined && boot.order === undefined) {
    if (Object.keys(boot).length === 0) return fields;
    throw new UsageError('these flags are for an image-based VM: add --image, --iso or --boot');
  }
  const windows = boot.os === 'windows' ? WINDOWS : undefined;
  // Use cloud-init for an image other than Windows, or if there is user data, a password or an ssh key to pass on.
  const cloudInit =
    (image !== undefined && windows === undefined) ||
    (boot.userData ?? boot.passwordHash ?? source.sshKeys) !== undefined;
  // Only the images of the catalogue, whose names contain a slash, are known to show a login on their serial port. Any
  // other guest counts as ready once its process runs.
  const defaultReadiness = image?.includes('/') ? {} : ({ readiness: { type: 'process' } } as const);
  return {
    ...fields,
    spec: { ...windows?.spec, ...defaultReadiness, ...spec },
    source: { ...source, volumes, boot: { cloudInit, ...windows?.boot, ...boot } },
    // The guest reboots without restarting its hypervisor process, so the process ends only when the guest powers off.
    restart: { policy: 'on-failure', ...restart },
  };
}

/**
 * Returns the volumes of the VM `name` after an update: `--volume` lists the additional disks, and `--disk` sizes the
 * first. Other settings are kept.
 */
export function changedDisks(
  name: string,
  before: readonly VolumeInput[],
  { image, disk }: DiskFlags,
  volumeFlags: readonly VolumeInput[] | undefined,
): VolumeInput[] {
  const firstDisk = before.find((one) => !isMachineVolume(one));
  if ((disk ?? image) !== undefined && firstDisk === undefined) {
    const flag = disk === undefined ? '--image' : '--disk';
    throw new UsageError(`${flag}: an update adds no volume: stop ${name}, and use \`n3xctl volume create\``);
  }
  const kept = before.flatMap((one) => {
    const fromFlag = volumeFlags?.find((other) => other.name === one.name);
    // Only a copy made with `--like` can get a different image. n3xd refuses that in an update, and explains how to get
    // a new disk.
    const base = one === firstDisk && image !== undefined ? { ...one, image } : one;
    if (fromFlag !== undefined) return { ...base, ...fromFlag };
    if (one === firstDisk) return disk === undefined ? base : { ...base, sizeMib: parseDisk(disk).sizeMib };
    // A disk that `--volume` does not list is dropped. The volumes for UEFI variables and the TPM always stay.
    return volumeFlags === undefined || isMachineVolume(one) ? one : [];
  });
  return [
    ...kept,
    ...(volumeFlags ?? []).filter((one) => !before.some((other) => other.name === one.name)).map(asDisk),
  ];
}

/** Enlarges a disk of the default size, if its image needs more. `bytes` is the size of the image. */
export function enlargeDisk(disk: VolumeInput, flags: DiskFlags, bytes = 0): void {
  if (flags.disk === undefined && disk.sizeMib === DEFAULT_DISK_MIB)
    disk.sizeMib = Math.max(disk.sizeMib, storedMib(bytes));
}

/** Completes the flags of a new VM with the hardware of the VM that its image was made from. */
export function withMachine<Flags extends object>(flags: Flags, image: Pick<ImageView, 'machine'> | undefined): Flags {
  const inherited = Object.entries(image?.machine ?? {}).filter(([name]) => Reflect.get(flags, name) === undefined);
  return { ...flags, ...Object.fromEntries(inherited) };
}

/** Whether the flags name an image, directly or as a file: with `--image`, `--iso`, or `image=` in a `--volume`. */
export function namesImages({
  image,
  iso,
  volume = [],
}: DiskFlags & Partial<Record<'iso' | 'volume', readonly string[]>>): boolean {
  return (image ?? iso) !== undefined || volume.some((text) => text.includes('image='));
}
