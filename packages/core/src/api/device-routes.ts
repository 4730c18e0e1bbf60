/**
 * Routes of devices and shared folders; `routes.ts` joins them with all others. A device is a cluster-wide name, and
 * its mapping on a host says which hardware or folder that name means there.
 */
import { z } from 'zod';
import {
  deviceFields,
  deviceNameSchema,
  deviceSchema,
  folderSchema,
  mappingSchema,
  romSchema,
  serialSchema,
} from '../model/device/device.ts';
import { nameSchema } from '../model/names.ts';
import { routeTable } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import { changeResponseSchema, listSchema, readQuerySchema } from './schemas.ts';

/** A device as clients see it. */
export const deviceViewSchema = deviceSchema.omit({ formerClaims: true }).extend({
  type: z.enum(['pci', 'usb', 'folder']),
  users: z.array(
    z.object({
      /** The VM. */
      usedBy: z.string(),
      host: z.string().nullable(),
      /**
       * `holds`: the VM has the device on `host`. `waits`: the VM has no host. `arrives`: it is moving to `host`.
       * `leaves`: it has given up the device, but its process on `host` may still run.
       */
      state: z.enum(['holds', 'waits', 'arrives', 'leaves']),
    }),
  ),
  /** With `check=true`: why no VM could start with this device on the host that answers. */
  problem: z.string().optional(),
});
/** A device as clients see it. */
export type DeviceView = z.infer<typeof deviceViewSchema>;

const hardwareSchema = z.object({
  type: z.enum(['pci', 'usb']),
  /** A PCI address, or a USB port. */
  address: z.string(),
  id: z.string(),
  description: z.string(),
  serial: z.string().nullable(),
  /** Its IOMMU group. */
  group: z.int().nullable(),
  driver: z.string().nullable(),
  /** Why it cannot be passed through to a VM. */
  refusal: z.string().nullable(),
  /** The name of the cluster's device that is mapped to this hardware. */
  device: z.string().nullable(),
});
/** A PCI function or a USB device of a host. */
export type HardwareView = z.infer<typeof hardwareSchema>;

/** What a host can give to VMs. */
export const hostDevicesSchema = z.object({
  host: z.string(),
  items: z.array(hardwareSchema),
  /** Shared folders must lie in one of these directories. */
  shareRoots: z.array(z.string()),
  /** The devices mapped on this host that no VM could start with now. */
  problems: z.array(z.object({ device: z.string(), message: z.string() })),
});
/** What a host can give to VMs. */
export type HostDevices = z.infer<typeof hostDevicesSchema>;

/** Names hardware or a folder of a host. */
export const mapRequestSchema = z
  .strictObject({
    pci: z
      .string()
      .regex(
        /^(?:[0-9a-f]{4}:)?[0-9a-f]{2}:[0-9a-f]{2}(?:\.[0-7])?$/,
        'a PCI address is like 0000:01:00 or 0000:01:00.1',
      )
      .optional(),
    usb: z
      .string()
      .regex(
        /^(?:[0-9a-f]{4}:[0-9a-f]{4}|\d{1,3}-[\d.]{1,27})$/,
        'name an id like 10c4:ea60, or a port like 1-2, from `n3xctl host devices`',
      )
      .optional(),
    /** The serial number of the USB device. */
    serial: serialSchema.optional(),
    /** The path on the host of an option ROM for the PCI device. */
    rom: romSchema.optional(),
    folder: folderSchema.optional(),
    /** Projects to grant the device to, in addition to those that have it. Default for a new device: `default`. */
    projects: deviceFields.projects.optional(),
    /** Allows replacing the host's existing mapping. */
    replace: z.boolean().optional(),
  })
  .refine(({ pci, usb, folder }) => [pci, usb, folder].filter(Boolean).length === 1, 'name one of pci, usb and folder')
  .refine(({ pci, rom }) => rom === undefined || pci !== undefined, {
    path: ['rom'],
    message: 'only a PCI device can have a ROM',
  })
  .refine(({ usb, serial }) => serial === undefined || usb?.includes(':'), {
    path: ['serial'],
    message: 'a serial number needs the id of a USB device',
  });
/** Names hardware or a folder of a host. */
export type MapRequest = z.infer<typeof mapRequestSchema>;

const params = z.strictObject({ name: deviceNameSchema });
const changeAnswer = { type: 'json', schema: changeResponseSchema } as const;
const EDIT_ERRORS = [...CHANGE, 'N3X_NOT_FOUND', 'N3X_VERSION'] as const;

/** Routes of devices, by operation id. */
export const DEVICE_ROUTES = routeTable('devices', {
  listHostDevices: {
    method: 'GET',
    path: '/v1/hosts/:name/devices',
    summary: 'List the PCI and USB hardware of a host',
    access: { action: 'read', resource: 'host', verb: 'devices' },
    params: z.strictObject({ name: nameSchema }),
    answer: { type: 'json', schema: hostDevicesSchema },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_UNREACHABLE', 'N3X_VERSION'],
  },
  listDevices: {
    method: 'GET',
    path: '/v1/devices',
    summary: 'List devices and shared folders, with their VMs',
    access: { action: 'read', resource: 'device', verb: 'list', anywhere: true },
    query: readQuerySchema,
    answer: { type: 'json', schema: listSchema(deviceViewSchema) },
    errors: READ,
  },
  getDevice: {
    method: 'GET',
    path: '/v1/devices/:name',
    summary: 'Show a device',
    description: 'With check=true, the host that answers also looks at its own hardware or folder.',
    access: { action: 'read', resource: 'device', verb: 'get', anywhere: true },
    params,
    query: readQuerySchema.extend({ check: z.enum(['true', 'false']).optional() }),
    answer: { type: 'json', schema: deviceViewSchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  mapDevice: {
    method: 'PUT',
    path: '/v1/devices/:name/hosts/:host',
    summary: 'Create a device, or map it on one more host',
    description: 'That host checks the hardware or the folder, and refuses one that the host itself needs.',
    access: { action: 'govern', resource: 'device', verb: 'create' },
    dryRun: true,
    params: params.extend({ host: nameSchema }),
    body: mapRequestSchema,
    answer: { type: 'json', schema: changeResponseSchema.extend({ mapping: mappingSchema }) },
    errors: [...EDIT_ERRORS, 'N3X_UNREACHABLE'],
  },
  setDevice: {
    method: 'POST',
    path: '/v1/devices/:name/grants',
    summary: 'Grant a device to projects, or take it from them',
    access: { action: 'govern', resource: 'device', verb: 'set' },
    params,
    body: z.strictObject({ grant: deviceFields.projects.default([]), revoke: deviceFields.projects.default([]) }),
    answer: changeAnswer,
    errors: EDIT_ERRORS,
  },
  deleteDevice: {
    method: 'DELETE',
    path: '/v1/devices/:name',
    summary: 'Delete a device, or its mapping on one host',
    description: 'The files of a folder stay.',
    access: { action: 'govern', resource: 'device', verb: 'delete' },
    params,
    query: z.strictObject({ host: nameSchema.optional() }),
    answer: changeAnswer,
    errors: EDIT_ERRORS,
  },
});
