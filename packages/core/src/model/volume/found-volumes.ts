/** The volumes that a guest really uses, when a recovery of the cluster has lost the log entries that attached them. */

import { z } from 'zod';
import { nameSchema } from '../names.ts';
import { VOLUMES_MAX } from '../vm/vm-source.ts';
import { declarationSchema } from './data-place.ts';
import { fileSystemSchema, volumeSizeSchema, volumeUidSchema } from './volume.ts';

const foundVolumeSchema = z.strictObject({
  uid: volumeUidSchema,
  /** Its name in the guest's runner. */
  name: nameSchema,
  pool: nameSchema,
  sizeMib: volumeSizeSchema,
  fsType: fileSystemSchema,
  declared: declarationSchema.optional(),
});
/** A volume that a guest uses. */
export type GuestVolume = z.infer<typeof foundVolumeSchema>;

/** All volumes of a guest, except mirrored ones. */
export const foundVolumeListSchema = z.array(foundVolumeSchema).max(VOLUMES_MAX);

/** The same, with the name of their host. */
export const foundVolumesSchema = z.strictObject({ host: nameSchema, volumes: foundVolumeListSchema });
/** The volumes of a guest, and their host. */
export type GuestVolumes = z.infer<typeof foundVolumesSchema>;

/** Which volumes a VM keeps: those that its host has found, or those in its record. */
export const keptVolumesSchema = z.enum(['found', 'recorded']);
