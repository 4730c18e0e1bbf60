/** The request and the answer of `POST /v1/cluster/restore`. */
import { z } from 'zod';
import { fileSettingsSchema } from '../model/backup/backup-target.ts';

/** What to restore. */
export const clusterRestoreRequestSchema = z.strictObject({
  /** The backup repository that has the cluster backups. */
  from: fileSettingsSchema,
  /**
   * The cluster to restore: its name, or at least eight digits of its id. Needed if several clusters share the
   * repository.
   */
  cluster: z.string().min(1).max(64).optional(),
  /** The id of the saved state (a cluster backup) to restore. Default: the newest state of that cluster. */
  state: z
    .string()
    .regex(/^[0-9a-f]{8,64}$/, 'the id of a state has at least 8 digits from 0-9 and a-f')
    .optional(),
  /**
   * Restores only the cluster's state for now. Further hosts will join before the VMs are restored, so the VMs keep all
   * their settings.
   */
  stateOnly: z.boolean().optional(),
  dryRun: z.boolean().optional(),
});
/** What to restore. */
export type ClusterRestoreRequest = z.infer<typeof clusterRestoreRequestSchema>;

/** What was restored. */
export const clusterRestoreViewSchema = z.object({
  clusterName: z.string(),
  /** The name of the repository in the restored cluster. */
  target: z.string(),
  /**
   * The saved state that was restored. Absent if an earlier request has already restored it. `secrets` counts the
   * secrets that the repository key has decrypted.
   */
  state: z.object({ id: z.string(), atMs: z.number(), vms: z.int(), secrets: z.int() }).optional(),
  notes: z.array(z.string()),
});
/** What was restored. */
export type ClusterRestoreView = z.infer<typeof clusterRestoreViewSchema>;
