/**
 * `merge.json` in the data directory: a merge that has begun. While the file exists, the host's own cluster does not
 * run, because the other one may have its VMs already.
 */
import { join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { z } from 'zod';
import { syncDirectory, writeFileAtomically } from '../base/atomic-file.ts';
import { rm } from '../base/disk.ts';
import { readIfThere } from '../base/files.ts';
import { clusterMembershipSchema } from '../store/identity.ts';
import { mergeRequestSchema } from '../transport/merge-messages.ts';
import { diskStepSchema } from './disk-steps.ts';

const FILE = 'merge.json';

const pendingSchema = z.strictObject({
  /** The join token as text, for its addresses. */
  token: z.string(),
  /** The id of the cluster that the host joins. */
  clusterId: z.string(),
  request: mergeRequestSchema,
  steps: z.array(diskStepSchema),
  /** Set once that cluster has admitted the host. The steps may have begun, and there is no way back. */
  membership: clusterMembershipSchema.optional(),
});
export type PendingMerge = z.infer<typeof pendingSchema>;

/** Undefined if no merge has begun. Rejects with `N3X_CORRUPT` or the system's error. */
export async function readPendingMerge(dataDir: string): Promise<PendingMerge | undefined> {
  const path = join(dataDir, FILE);
  const text = await readIfThere(path);
  if (text === undefined) return undefined;
  const parsed = pendingSchema.safeParse(parseJson(text));
  if (parsed.success) return parsed.data;
  const message = `${path} is damaged, or from another version: finish the join with the n3x that began it`;
  throw new N3xError('N3X_CORRUPT', message, { details: { path } });
}

/** Replaces the file, or removes it. Durable when it resolves. */
export async function writePendingMerge(dataDir: string, pending: PendingMerge | undefined): Promise<void> {
  const path = join(dataDir, FILE);
  if (pending !== undefined) return await writeFileAtomically(path, `${JSON.stringify(pending)}\n`, 0o600);
  await rm(path, { force: true });
  await syncDirectory(dataDir);
}
