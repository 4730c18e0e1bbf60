/**
 * Schemas of the commands about devices. A "mapping" says which hardware or folder a device is on one host. A "former
 * claim" reserves a device for a process that may still hold it after its VM has lost it.
 */
import { z } from 'zod';
import { deviceFields, mappingSchema } from '../../model/device/device.ts';
import { nameSchema } from '../../model/names.ts';

const { name, projects } = deviceFields;

export const DEVICE_COMMANDS = [
  /** Creates a device, or replaces all its settings. */
  z.strictObject({ type: z.literal('devicePut'), ...deviceFields }),
  /** Creates a device, or adds a host and projects to it. */
  z.strictObject({
    type: z.literal('deviceMap'),
    name,
    mapping: mappingSchema,
    projects: projects.optional(),
    replace: z.literal(true).optional(),
  }),
  // Allows the projects in `add` to use a device, and forbids it to those in `remove`.
  z.strictObject({ type: z.literal('deviceGrant'), name, add: projects, remove: projects }),
  /** With `host`, it deletes only that mapping, unless it is the last one. */
  z.strictObject({ type: z.literal('deviceDelete'), name, host: nameSchema.optional() }),
  /** The host reports that no process holds the former claim that was made at `index` any more. */
  z.strictObject({ type: z.literal('deviceRelease'), name, hostId: z.int().min(1), index: z.int().min(1) }),
] as const;

/** One of these commands. */
export type DeviceCommand<Type> = Extract<z.infer<(typeof DEVICE_COMMANDS)[number]>, { type: Type }>;
