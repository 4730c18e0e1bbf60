/** Schemas of the commands of a merge. */
import { z } from 'zod';
import { assert } from '../../base/assert.ts';
import { clusterSchema } from '../../model/cluster/cluster.ts';
import { hostSchema } from '../../model/host/host.ts';
import { OBJECT_KINDS, SUBJECT_KINDS } from '../../model/object-kinds.ts';
import { SECRETS_MAX } from '../../model/secret/secret-limits.ts';
import { applicantFields } from '../host/commands.ts';

/** Maximum size of belongings as JSON. They travel in one log entry, which must fit into a frame with others. */
export const BELONGINGS_BYTES_MAX = 2 * 1_048_576;

const [first, ...others] = SUBJECT_KINDS.map((kind) => OBJECT_KINDS[kind].schema);
assert(first !== undefined, 'there are kinds');

/** What the only host of a cluster brings to another. All numbers in it are those of its own cluster. */
export const belongingsSchema = z.strictObject({
  cluster: clusterSchema,
  host: hostSchema,
  /** The last index of its state. */
  lastIndex: z.int().min(1),
  objects: z.array(z.discriminatedUnion('kind', [first, ...others])),
  /** What it does not bring, and a user may miss. */
  leftBehind: z.string().max(512).optional(),
});
export type Belongings = z.infer<typeof belongingsSchema>;

const { tokenId, secretHash } = applicantFields;

export const MERGE_COMMANDS = [
  /**
   * Reserves the index of its own entry for a ticket. Without `ticket`, it issues a new one instead, which ends the
   * token's earlier ticket.
   */
  z.strictObject({ type: z.literal('mergeReserve'), tokenId, secretHash, ticket: z.int().min(1).optional() }),
  /** A host joins with its belongings. If the same peer repeats that, it gets the same answer. */
  z.strictObject({
    type: z.literal('hostMerge'),
    ...applicantFields,
    ticket: z.int().min(1),
    belongings: belongingsSchema,
    /** The secrets of this cluster in which the proposer has found the same value as in the host's. */
    sameSecrets: z.array(z.strictObject({ name: z.string().max(128), valueIndex: z.int() })).max(SECRETS_MAX),
  }),
] as const;

type Any = z.infer<(typeof MERGE_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type MergeCommand<T extends Any['type'] = Any['type']> = Extract<Any, { type: T }>;
