/** The machine of an image-based VM, which boots from a disk, a CD-ROM or the network. Nix builds nothing for it. */
import { z } from 'zod';
import {
  BOOT_DEVICES,
  CDROMS,
  DISK_BUSES,
  FIRMWARES,
  GUEST_SYSTEMS,
  NIC_MODELS,
  PASSWORD_HASH,
  USER_DATA_MAX,
} from './boot-limits.ts';
import { NET_QUEUES_MAX } from './hardware-revision.ts';

/** An image of the VM's project by its name there, or an entry of the catalogue such as `debian/13`. */
export const imageRefSchema = z
  .string()
  .regex(
    /^(?:[a-z](?:[a-z0-9-]{0,61}[a-z0-9])?|[a-z][a-z0-9-]{0,15}\/[a-z0-9][a-z0-9.]{0,11})$/,
    'an image is a name like haos, or an entry of the catalogue like debian/13',
  );

/** How a guest reaches a disk. */
export const diskBusSchema = z.enum(DISK_BUSES);

/** A machine type of QEMU with its version. */
export const machineTypeSchema = z.string().regex(/^pc-(?:q35|i440fx)-\d{1,2}\.\d{1,2}$/);

/** The machine of an image-based VM. */
export const bootSchema = z.strictObject({
  /** `secure`: UEFI with Secure Boot and Microsoft's keys. */
  firmware: z.enum(FIRMWARES).default('uefi'),
  tpm: z.boolean().default(false),
  /** `windows` gets local time, and the interfaces of Hyper-V. */
  os: z.enum(GUEST_SYSTEMS).default('linux'),
  /** QEMU's machine type. Without a version, the VM keeps the version that its first host chose. */
  machine: z
    .string()
    .regex(/^(?:q35|i440fx|pc-(?:q35|i440fx)-\d{1,2}\.\d{1,2})$/, 'a machine is q35, i440fx, or like pc-q35-9.2')
    .default('q35'),
  /** The bus of the volumes that name none. */
  diskBus: diskBusSchema.default('virtio'),
  nic: z.enum(NIC_MODELS).default('virtio'),
  /**
   * The number of queues of each virtio card on a tap. The default is one for each vCPU, up to 8, or just one with
   * hardware revision 1.
   */
  netQueues: z.int().min(1).max(NET_QUEUES_MAX).optional(),
  /** The uuid in its SMBIOS tables. Default: its instance id. */
  uuid: z.guid().optional(),
  /** The boot order. Disks are tried in the order of the volumes. */
  order: z.array(z.enum(BOOT_DEVICES)).min(1).max(BOOT_DEVICES.length).default(['disk', 'cdrom']),
  /** The image in each drive; null for an empty one. A change needs no restart. */
  cdroms: z.array(imageRefSchema.nullable()).max(CDROMS).default([]),
  /** Whether the guest gets a disk with settings for cloud-init. */
  cloudInit: z.boolean().default(true),
  /** The password of root, which cloud-init sets at the first boot. */
  passwordHash: z.string().regex(PASSWORD_HASH, 'must be a hash, as from `openssl passwd -6`').optional(),
  /** Given to cloud-init as it is. */
  userData: z.string().min(1).max(USER_DATA_MAX).optional(),
});
/** The machine of an image-based VM. */
export type Boot = z.infer<typeof bootSchema>;

/** The values by which a guest recognises its machine as the same one. They survive moves, and backups carry them. */
export const bootIdentitySchema = z.strictObject({
  /** QEMU's machine type with its version. Guests may lose their settings or their licence on a different one. */
  machineType: machineTypeSchema.optional(),
  /**
   * The instance id for cloud-init. With another id, it makes new host keys and repeats the user-data. Default: the
   * VM's uid.
   */
  instanceId: z
    .string()
    .regex(/^[\w-]{1,64}$/)
    .optional(),
  /** Set if its disks may be copies from another machine, and so have that machine's id. */
  isClone: z.literal(true).optional(),
});
/** The values by which a guest recognises its machine as the same one. */
export type BootIdentity = z.infer<typeof bootIdentitySchema>;
