/**
 * How a host serves the disks and network cards of a QEMU guest. The guest cannot see these choices, so the host makes
 * them again at each start.
 */
import { z } from 'zod';
import { DISK_CACHES, DISK_RATE_MAX, FIRST_HARDWARE, NEWEST_HARDWARE } from './hardware-revision.ts';

/** A revision of the virtual hardware. */
export const hardwareRevisionSchema = z.int().min(FIRST_HARDWARE).max(NEWEST_HARDWARE);

/** The settings for all volumes of a VM. A change restarts it. */
export const diskSettingFields = {
  /** Default: `none`. */
  diskCache: z.enum(DISK_CACHES).optional(),
  /** Limits the reads and writes of all its volumes together. */
  diskMibPerSecond: z.int().min(1).max(DISK_RATE_MAX).optional(),
  diskIops: z.int().min(1).max(10_000_000).optional(),
};
/** The settings for all volumes of a VM. */
export type DiskSettings = z.infer<z.ZodObject<typeof diskSettingFields>>;

/** Maximum number of fallbacks that a host reports of one VM. */
export const FALLBACKS_MAX = 8;

/** The I/O features that a VM's process was started with. */
export const vmIoSchema = z.strictObject({
  uses: z.array(z.enum(['direct-io', 'io_uring', 'iothread', 'vhost-net'])).max(4),
  /** One line for each feature that the host lacks, with the remedy. */
  fallbacks: z.array(z.string().max(320)).max(FALLBACKS_MAX),
});
/** The I/O features that a VM's process was started with. */
export type VmIo = z.infer<typeof vmIoSchema>;
