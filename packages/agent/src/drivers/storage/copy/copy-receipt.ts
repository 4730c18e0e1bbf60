/** `receipt.json`, next to an image that came from another host: its base and its progress. */

import { join } from 'node:path';
import { parseJson } from '@n3x/core/base/json';
import { z } from 'zod';
import { syncDirectory, writeFileAtomically } from '../../../base/atomic-file.ts';
import { rm } from '../../../base/disk.ts';
import { readIfThere } from '../../../base/files.ts';
import { partRefSchema } from './range-frames.ts';

const RECEIPT_FILE = 'receipt.json';
/**
 * How old in ms the last complete comparison of a base may be. After that, a copy compares all data. A move deletes the
 * original, so its snapshot is always compared, while the VM still runs. The rest, for which the VM waits, relies on that.
 */
export const TRUST_MS = { replica: 7 * 24 * 3_600_000, beforeMove: 0, move: 24 * 3_600_000 } as const;
/** The same as a number of copies, in case the clock stands still. It is a week of one replica per minute. */
const COMPARE_COPIES = 10_080;

const receiptSchema = z.object({
  format: z.literal(1),
  imageBytes: z.int().min(1),
  /** The snapshot that the image began as. Absent when it began empty, or when that snapshot proved to be wrong. */
  base: partRefSchema.optional(),
  /** The image is durable up to here. */
  doneBytes: z.int().min(0),
  /** Present when the image is whole: the time of the last complete comparison, and the number of copies since. */
  compared: z.object({ atMs: z.number(), copies: z.int().min(0) }).optional(),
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
  return compared !== undefined && Math.abs(nowMs - compared.atMs) < trustMs && compared.copies < COMPARE_COPIES;
}
