/** What a host reports about a disk whose SMART data shows a problem. */
import { z } from 'zod';

/** Maximum number of disks that a host reports. */
export const TROUBLED_DISKS_MAX = 16;

/** A disk with a problem. */
export const diskTroubleSchema = z.strictObject({
  /** Its serial number, or else its name. The name may change with each boot. */
  id: z.string().max(64),
  /** Whether it loses data or expects to. Otherwise it only shows damage or wear. */
  isFailing: z.boolean(),
  /** Names the disk, the problem and the remedy. */
  message: z.string().max(512),
});
/** A disk with a problem. */
export type DiskTrouble = z.infer<typeof diskTroubleSchema>;
