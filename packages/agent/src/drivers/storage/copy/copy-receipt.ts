/**
 * Reads and writes `receipt.json`, next to an image that came from another host. It records the progress of the copy,
 * its base (the local snapshot that it started from), and when its data was last compared with the source.
 */

import { join } from 'node:path';
import { parseJson } from '@n3x/core/base/json';
import { z } from 'zod';
import { syncDirectory, writeFileAtomically } from '../../../base/atomic-file.ts';
import { rm } from '../../../base/disk.ts';
import { readIfThere } from '../../../base/files.ts';
import type { ByteRange } from '../pools/pool-driver.ts';
import { BLOCK_BYTES, partRefSchema } from './range-frames.ts';

const RECEIPT_FILE = 'receipt.json';
const WEEK_MS = 7 * 24 * 3_600_000;
/**
 * By kind of copy: the maximum age in ms of the last complete comparison of a base with its source. With an older base,
 * the copy compares all data.
 * - A replica has no such limit, because each of its rounds compares one slice of the image.
 * - A move of a VM deletes the original. So the snapshot that is sent ahead (`beforeMove`) is always compared in full,
 *   while the VM still runs.
 * - The rest of the move (`move`), for which the VM waits, relies on that comparison.
 */
export const TRUST_MS = { replica: Infinity, snapshot: WEEK_MS, beforeMove: 0, move: 24 * 3_600_000 } as const;
/**
 * Maximum number of copies until the whole image has been compared, even if the clock stands still. It is a week of one
 * replica per minute.
 */
const COPIES_PER_FULL_COMPARISON = 10_080;

const receiptSchema = z.object({
  format: z.literal(1),
  imageBytes: z.int().min(1),
  /** The snapshot that the image began as. Absent when it began empty, or when that snapshot proved to be wrong. */
  base: partRefSchema.optional(),
  /** The image is durable up to here. */
  doneBytes: z.int().min(0),
  /** Present when the image is whole. */
  compared: z
    .object({
      /** All data has been compared since this time. */
      atMs: z.number(),
      /** The number of copies since the last complete comparison. */
      copies: z.int().min(0),
      /** The comparison by slices: when it began, and how far it is. */
      slices: z.object({ sinceMs: z.number(), doneBytes: z.int().min(0) }).optional(),
    })
    .optional(),
});
/** The record next to a received image. It is written when the image exists in its full size. */
export type Receipt = z.infer<typeof receiptSchema>;

/** Reads a receipt. Undefined when it is missing or damaged: both only cost time. */
export async function readReceipt(directory: string): Promise<Receipt | undefined> {
  return receiptSchema.safeParse(parseJson((await readIfThere(join(directory, RECEIPT_FILE))) ?? '')).data;
}

/** Writes a receipt. Durable when it resolves. */
export async function writeReceipt(directory: string, receipt: Receipt): Promise<void> {
  await writeFileAtomically(join(directory, RECEIPT_FILE), `${JSON.stringify(receipt)}\n`, 0o644);
}

/** Removes a receipt. Durable when it resolves. */
export async function removeReceipt(directory: string): Promise<void> {
  await rm(join(directory, RECEIPT_FILE), { force: true });
  await syncDirectory(directory);
}

/** Whether a base was compared with its source recently. A snapshot that this host took itself never was. */
export function isRecent(receipt: Receipt | undefined, nowMs: number, trustMs: number): boolean {
  const compared = receipt?.compared;
  // For a replica, any earlier comparison is enough.
  if (compared === undefined || trustMs === TRUST_MS.replica) return compared !== undefined;
  return Math.abs(nowMs - compared.atMs) < trustMs && compared.copies < COPIES_PER_FULL_COMPARISON;
}

/** The progress of comparing an image with its source. */
export type Compared = NonNullable<Receipt['compared']>;

/**
 * Returns the byte range that the next copy should compare, so that the whole image is compared once a week. It begins
 * at a multiple of 64 KiB.
 */
export function dueSlice({ atMs, slices }: Compared, imageBytes: number, nowMs: number): ByteRange {
  const { sinceMs = atMs, doneBytes: offset = 0 } = slices ?? {};
  // The slice ends where the time since the start of this comparison requires, but covers at least one copy's share.
  const endOffset = Math.max(
    offset + imageBytes / COPIES_PER_FULL_COMPARISON,
    (imageBytes * Math.abs(nowMs - sinceMs)) / WEEK_MS,
  );
  return { offset, length: Math.min(imageBytes, Math.ceil(endOffset / BLOCK_BYTES) * BLOCK_BYTES) - offset };
}

/**
 * Returns the progress after one more copy, which has compared the bytes up to `doneBytes`. At the end of the image,
 * all data counts as compared since this comparison began, and the next one starts.
 */
export function afterSlice(before: Compared, doneBytes: number, imageBytes: number, nowMs: number): Compared {
  const sinceMs = before.slices?.sinceMs ?? before.atMs;
  if (doneBytes >= imageBytes) return { atMs: sinceMs, copies: 0, slices: { sinceMs: nowMs, doneBytes: 0 } };
  return { atMs: before.atMs, copies: before.copies + 1, slices: { sinceMs, doneBytes } };
}
