/** Devices. A device is a name in the cluster for PCI hardware, a USB device or a folder on each of its hosts. */
import { z } from 'zod';
import { collectionMarkSchema } from '../collection/collection.ts';
import { nameSchema } from '../names.ts';
import { projectNameSchema, vmNameSchema } from '../vm/vm-name.ts';

/** Maximum number of devices of a cluster. */
export const DEVICES_MAX = 256;
/** Maximum number of hosts of one device, and of the projects that may use it. */
export const DEVICE_HOSTS_MAX = 256;
/** Maximum number of PCI devices of one VM. Each takes a slot of its machine. */
export const VM_PCI_MAX = 4;
/** Maximum number of PCI functions in one slot. */
export const FUNCTIONS_MAX = 8;

/** The name of a device. For a folder it is also the tag in virtiofs, which has at most 36 bytes. */
export const deviceNameSchema = nameSchema.max(32, 'the name of a device has at most 32 characters');

const idSchema = z.string().regex(/^[0-9a-f]{4}:[0-9a-f]{4}$/, 'an id is VENDOR:PRODUCT, like 10c4:ea60');
/** The serial number of a USB device. */
export const serialSchema = z.string().regex(/^[ -~]{1,126}$/, 'a serial number has 1 to 126 characters of ASCII');
/**
 * The path of a shared folder. It excludes what virtiofsd interprets (commas, `=` and backslashes) and what systemd
 * interprets (`$`, `%` and quotes).
 */
export const folderSchema = z
  .string()
  .max(512)
  .regex(
    /^(?:\/(?!\.\.?(?:\/|$))[^/,=\\$%"\p{Cc}]+)+$/u,
    'a folder is an absolute path without .. and without , = \\ $ % "',
  );

/** The file with an option ROM, on the host of its card. */
export const romSchema = z
  .string()
  .max(512)
  .regex(/^\/[\w./+-]+$/, 'a ROM is an absolute path of letters, digits and . _ + -');

/** What a device is on one host. */
export const mappingSchema = z.discriminatedUnion('type', [
  z.strictObject({
    type: z.literal('pci'),
    host: nameSchema,
    /** Whole IOMMU groups, without their bridges. */
    functions: z
      .array(
        z.strictObject({
          address: z.string().regex(/^[0-9a-f]{4}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]$/, 'an address is like 0000:01:00.0'),
          id: idSchema,
        }),
      )
      .min(1)
      .max(FUNCTIONS_MAX),
    /** Replaces the option ROM of the first function. */
    rom: romSchema.optional(),
  }),
  z
    .strictObject({
      type: z.literal('usb'),
      host: nameSchema,
      id: idSchema,
      serial: serialSchema.optional(),
      port: z
        .string()
        .regex(/^\d{1,3}-\d{1,3}(?:\.\d{1,3}){0,6}$/, 'a port is like 1-2 or 1-2.4')
        .optional(),
    })
    .refine(({ serial, port }) => (serial === undefined) !== (port === undefined), 'name either serial or port'),
  z.strictObject({ type: z.literal('folder'), host: nameSchema, path: folderSchema }),
]);
/** What a device is on one host. */
export type Mapping = z.infer<typeof mappingSchema>;
/** A mapping with the name of its device. */
export type NamedMapping = Mapping & { readonly name: string };

/** The settings that an admin gives a device. */
export const deviceFields = {
  name: deviceNameSchema,
  /** One for each host, all of one type. */
  mappings: z.array(mappingSchema).min(1).max(DEVICE_HOSTS_MAX),
  /** The projects whose VMs may use it. */
  projects: z.array(projectNameSchema).max(DEVICE_HOSTS_MAX),
};

/**
 * A claim is a VM's exclusive use of a device on one host. This is one that the VM has given up, but a process of the
 * VM from `generation` or earlier may still hold the device.
 */
const formerClaimSchema = z.strictObject({
  hostId: z.int().min(1),
  vm: vmNameSchema,
  uid: z.string(),
  generation: z.int(),
  /** The log index at which the VM gave it up. */
  index: z.int().min(1),
});
/** A claim that lasts until its host releases it. */
export type FormerClaim = z.infer<typeof formerClaimSchema>;

/** A device. A VM claims it on the host that it is assigned to, and on the target host of its move. */
export const deviceSchema = z.strictObject({
  kind: z.literal('device'),
  ...deviceFields,
  /** At most one for each host. */
  formerClaims: z.array(formerClaimSchema),
  collection: collectionMarkSchema.optional(),
  createdAtMs: z.number(),
  modifiedIndex: z.int(),
});
export type Device = z.infer<typeof deviceSchema>;
