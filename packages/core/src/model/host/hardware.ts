/**
 * The hardware that a machine reports. Machines outside the cluster send it too, so every string is short and
 * printable.
 */

import { z } from 'zod';
import { nixSystemSchema } from '../names.ts';

/** Maximum number of disks and network cards of a machine, and of labels and pools of a disk. */
export const HARDWARE_PARTS_MAX = 64;

const text = z.string().regex(/^[ -~]{0,96}$/);
const list = <Item extends z.ZodType>(item: Item) => z.array(item).max(HARDWARE_PARTS_MAX);

/** The MACs of a machine's own network cards. */
export const macsSchema = list(z.string().regex(/^[0-9a-f]{2}(?::[0-9a-f]{2}){5}$/));

const diskSchema = z.strictObject({
  /** The kernel's name for it in this boot, such as `sda`. */
  name: z.string().regex(/^\w{1,32}$/),
  /** Empty if it has no serial number. */
  serial: text,
  model: text,
  sizeMib: z.int().min(0),
  /** The id of its partition table or file system. Empty without one. */
  uuid: text,
});

export const hostHardwareSchema = z.strictObject({
  model: text,
  cpu: text,
  /** `other`: for example U-Boot without UEFI. */
  firmware: z.enum(['bios', 'uefi', 'other']),
  secureBoot: z.boolean(),
  /** The name of its watchdog. Empty without one. */
  watchdog: text,
  macs: macsSchema,
  disks: list(diskSchema),
});
export type HostHardware = z.infer<typeof hostHardwareSchema>;

/** The hardware of a machine that runs the installer and is no host yet, with the content of its disks. */
export const bareMachineSchema = hostHardwareSchema.extend({
  system: nixSystemSchema,
  vcpu: z.int().min(1),
  memoryMib: z.int().min(1),
  disks: list(
    diskSchema.extend({
      /** The labels of its partitions. */
      labels: list(text),
      /**
       * The pools and arrays that the disk may share with other disks: `zfs:POOL`, `lvm:GROUP`, `md:ARRAY`,
       * `btrfs:UUID`.
       */
      pools: list(text),
      isMounted: z.boolean(),
    }),
  ),
});
/** The hardware of a machine that runs the installer. */
export type BareMachine = z.infer<typeof bareMachineSchema>;
export type BareDisk = BareMachine['disks'][number];
