/**
 * A "place" is a location where a guest's own Nix code keeps data: an image in `microvm.volumes`, a share in
 * `microvm.shares`, or a device of the host.
 */

import { z } from 'zod';
import { since } from '../since.ts';

/** Maximum number of places of one build. A build with more has unknown places. */
export const PLACES_MAX = 32;

/** A path of a host or a guest. It goes into messages, so it has no control characters. */
export const placePathSchema = z
  .string()
  .max(255)
  .regex(/^\P{Cc}+$/u, 'a path must not be empty, or have control characters');

/** A path in a VM's directory. No part of it begins with a dot, so it cannot lead outside. */
export const innerPathSchema = placePathSchema.regex(/^[^./][^/]*(?:\/[^./][^/]*)*$/);

/** The path of a volume's place: an {@link innerPathSchema}, or an absolute path without `.` and `..`. */
export const volumePathSchema = since(
  9,
  'refuse',
  placePathSchema.regex(/^(?:[^./][^/]*(?:\/[^./][^/]*)*|(?:\/(?!\.\.?(?:\/|$))[^/]+)+)$/),
  (path) => path.startsWith('/'),
);

/** Maximum length of the reason why an image has not grown. */
export const NOT_GROWN_MAX = 512;

const labelSchema = placePathSchema.optional();

/** One place with data, as the evaluation of a guest has found it. */
export const dataPlaceSchema = z.strictObject({
  /** `other`: a device, or a disk in the hypervisor's extra arguments. `unknown`: the build has not been evaluated. */
  type: z.enum(['image', 'share', 'other', 'unknown']),
  /** On the host. It is relative if, and only if, it is below the VM's directory. */
  path: placePathSchema,
  /** Set if the configuration spells a relative `path` in full. The build then works only in that directory. */
  fullPath: placePathSchema.optional(),
  /** In the guest. */
  mountPoint: placePathSchema.optional(),
  readOnly: z.literal(true).optional(),
  /**
   * Size, file system and label of an image. The size is set only if n3x could create the image exactly as the runner
   * would.
   */
  sizeMib: z.int().min(1).optional(),
  fsType: z.string().max(32).optional(),
  label: labelSchema,
  /**
   * Why the place cannot become a volume. `format`: it is not a raw image. `script`: the runner's `preStart` names it.
   * `scratch`: that script deletes it, and it holds the store's overlay. `mounts`: its n3xd is not root.
   */
  obstacle: z.enum(['format', 'script', 'scratch', 'mounts']).optional(),
  /** Whose a writable place is; see `place-role.ts`. Absent for the guest's own data in the VM's directory. */
  role: since(9, 'omit', z.enum(['own', 'host', 'system', 'journal', 'secrets', 'store']).optional()),
  /** Set if the host had something at this path when it installed the build. For a writable share: if it has files. */
  isOccupied: z.literal(true).optional(),
  /** Set if the path is on a network file system, so that other hosts may have the same data there. */
  isRemote: since(9, 'omit', z.literal(true).optional()),
  /** The size of an image that the runner creates with `mkfsExtraArgs`, and that therefore has no `sizeMib`. */
  customSizeMib: since(9, 'omit', z.int().min(1).optional()),
  /** Set if the mount point of an image has NixOS's `autoResize`. */
  isResizedByGuest: since(9, 'omit', z.literal(true).optional()),
  /** Why the last start has left an image or its file system too small, as text that follows the image's name. */
  notGrown: since(9, 'omit', z.string().max(NOT_GROWN_MAX).optional()),
});
export type DataPlace = z.infer<typeof dataPlaceSchema>;

/** The places of one build. */
export const dataPlacesSchema = z.array(dataPlaceSchema).max(PLACES_MAX);

/** A placeholder for all places of a build that n3x knows nothing about. */
export const UNKNOWN_PLACE: DataPlace = { type: 'unknown', path: '?' };

/**
 * The place that a volume provides the storage for ("serves"). Such a volume is declared by the guest's configuration,
 * and not by the VM's spec.
 */
export const declarationSchema = z.strictObject({
  path: volumePathSchema,
  mountPoint: placePathSchema.optional(),
  label: labelSchema,
  /**
   * Set for a folder that the host or another guest also uses. Only backups have its files. n3x never moves, replaces or
   * deletes it, so it keeps its VM on the host.
   */
  isShared: since(9, 'refuse', z.literal(true).optional()),
});
/** The place that a volume serves. */
export type Declaration = z.infer<typeof declarationSchema>;

/** The size that the configuration declares for an image. Undefined without `autoCreate`, where it means nothing. */
export function wantedMib({ sizeMib, customSizeMib }: DataPlace): number | undefined {
  return sizeMib ?? customSizeMib;
}

/** Whether a place is an image or a share, so that its path names a file. */
export function isOnDisk({ type }: DataPlace): boolean {
  return type === 'image' || type === 'share';
}

/** Whether an image or a share is below the directory of its VM. */
export function isInVmDirectory(place: DataPlace): boolean {
  return isOnDisk(place) && !place.path.startsWith('/');
}

/** Whether `path` is `folder`, or below it. */
export function isBelow(path: string, folder: string): boolean {
  return `${path}/`.startsWith(folder.endsWith('/') ? folder : `${folder}/`);
}

/** Whether two places, possibly from different builds, have the same type and path. */
export function isSamePlace(a: DataPlace, b: DataPlace): boolean {
  return a.type === b.type && a.path === b.path;
}
