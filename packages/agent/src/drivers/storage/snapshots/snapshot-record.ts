/**
 * Reads and writes `snapshot.json`, which lists a snapshot's volumes and its progress. Each pool with a part of the
 * snapshot has a copy.
 */
import { join } from 'node:path';
import { momentSchema } from '@n3x/core/model/snapshot/snapshot';
import { snapshotIdSchema, volumeUidSchema } from '@n3x/core/model/volume/volume';
import { z } from 'zod';
import { writeFileAtomically } from '../../../base/atomic-file.ts';
import { readJsonFile } from '../../../base/files.ts';

/** Name of the file in a snapshot's directory. */
export const RECORD_FILE = 'snapshot.json';

const recordSchema = z.object({
  format: z.literal(1),
  id: snapshotIdSchema,
  /** A random id of the attempt that made it. Pools whose records have different ids do not form one snapshot. */
  attempt: z.string(),
  /** The volumes of the snapshot. */
  parts: z.array(z.object({ uid: volumeUidSchema, name: z.string(), pool: z.string() })).min(1),
  /**
   * - `partial`: it is being taken or fetched.
   * - `received`: all data of a fetch is durable, and some images may already be read-only.
   * - `whole`: it is complete.
   * - `view`: it is complete, but some volumes are read from the volume itself instead of an image (volume-view.ts).
   * - `released`: those views have ended.
   */
  state: z.enum(['partial', 'received', 'whole', 'view', 'released']),
  /** Set if it is `released` because a volume has got its files. */
  isUsedUp: z.literal(true).optional(),
  copiedBytes: z.int().min(0),
  /** For a replica: how much of it has been compared with its source, which is done a slice per fetch. */
  comparedPercent: z.int().optional(),
  /** When this host took it, and how consistent its data is. */
  moment: momentSchema.optional(),
  /** MiB of data in each volume when this host took it. */
  used: z.array(z.object({ uid: volumeUidSchema, mib: z.int().min(0) })).optional(),
});
export type SnapshotRecord = z.infer<typeof recordSchema>;

/** Reads a record. Undefined when it does not exist. Throws when it cannot be read or parsed. */
export async function readRecord(directory: string): Promise<SnapshotRecord | undefined> {
  return await readJsonFile(join(directory, RECORD_FILE), recordSchema);
}

/** Writes a record. Durable when it resolves. */
export async function writeRecord(directory: string, record: SnapshotRecord): Promise<void> {
  await writeFileAtomically(join(directory, RECORD_FILE), `${JSON.stringify(record)}\n`, 0o644);
}
