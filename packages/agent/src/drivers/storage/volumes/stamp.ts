/**
 * Reads and writes a volume's stamp: the file `stamp.json` next to its image, which says which volume it is and the
 * epoch of its last writer.
 */

import { join } from 'node:path';
import { fileSystemSchema, volumeUidSchema } from '@n3x/core/model/volume/volume';
import { z } from 'zod';
import { writeFileAtomically } from '../../../base/atomic-file.ts';
import { readTrusted } from '../../../base/guarded-files.ts';

/** Name of the file in a volume's directory. */
export const STAMP_FILE = 'stamp.json';

const stampSchema = z.strictObject({
  format: z.literal(1),
  uid: volumeUidSchema,
  name: z.string(),
  sizeMib: z.int().min(1),
  fsType: fileSystemSchema,
  /** Epoch of the last VM that started with it. 0 before the first start. */
  epoch: z.int().min(0),
  /** Raft index of the move that brought it here. Absent when it was created here. */
  move: z.int().min(1).optional(),
  /** Raft index of the last time that the volume was released: its data was put back into its VM's directory. */
  released: z.int().min(1).optional(),
  /** Set while a snapshot may have the same files, by hard links. Nobody may write to them then. */
  isBorrowed: z.literal(true).optional(),
});
/** The record next to an image. */
export type Stamp = z.infer<typeof stampSchema>;

/** Reads a stamp. Undefined when it does not exist. Throws when it cannot be read or parsed. */
export async function readStamp(directory: string): Promise<Stamp | undefined> {
  const text = await readTrusted(join(directory, STAMP_FILE));
  return text === undefined ? undefined : stampSchema.parse(JSON.parse(text));
}

/** Writes a stamp. Durable when it resolves. */
export async function writeStamp(directory: string, stamp: Stamp): Promise<void> {
  await writeFileAtomically(join(directory, STAMP_FILE), `${JSON.stringify(stamp)}\n`, 0o644);
}
