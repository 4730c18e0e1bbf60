/**
 * Reads and writes `fill.json`, which lies next to the image of a half-filled volume and records how much of it is
 * durable.
 */

import { join } from 'node:path';
import { parseJson } from '@n3x/core/base/json';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import { createdIndexOf } from '@n3x/core/model/volume/volume';
import { z } from 'zod';
import { writeFileAtomically } from '../../../base/atomic-file.ts';
import { readTrusted } from '../../../base/guarded-files.ts';
import type { MemberView } from '../../../base/mark.ts';

/** Name of the file in the directory of a new volume. */
export const FILL_FILE = 'fill.json';

const progressSchema = z.strictObject({
  /** What the data comes from, such as the id of a backup. */
  source: z.string(),
  /** The image has all data before this byte. After it, the image has zeros or parts of the same data. */
  offset: z.int().min(0),
  /** Bytes that the job had written by then, to all its volumes. */
  bytes: z.int().min(0),
});
/** How far a volume is filled. */
export type FillProgress = z.infer<typeof progressSchema>;

/** Undefined when the file is missing or not valid. */
export async function readFillProgress(directory: string): Promise<FillProgress | undefined> {
  const text = await readTrusted(join(directory, FILL_FILE));
  return text === undefined ? undefined : progressSchema.safeParse(parseJson(text)).data;
}

/** Call this only after the image was synced. Durable when it resolves. */
export async function writeFillProgress(directory: string, progress: FillProgress): Promise<void> {
  await writeFileAtomically(join(directory, FILL_FILE), `${JSON.stringify(progress)}\n`, 0o644);
}

/**
 * Whether a job, such as the restore of a backup, may still resume filling a half-filled volume. A host that has just
 * started may not know of that job yet, so a volume that was created after the index of its state counts too.
 */
export function isAwaitedFill(member: ReturnType<MemberView>, uid: string): boolean {
  if (member === undefined) return false;
  const { state, hostId } = member;
  const { volume, vm } = volumeOf(state, uid) ?? {};
  if (volume === undefined) return createdIndexOf(uid) > state.index;
  const isDeleted = vm?.deleting === true || ('deleting' in volume && volume.deleting === true);
  // The origin `outside` means that a job still has to create the image from a backup or a file.
  return volume.origin?.type === 'outside' && volume.place?.hostId === hostId && !isDeleted;
}
