/** The lines of the audit log. */
import { z } from 'zod';
import { stampSchema } from './actor.ts';

const shortTextSchema = z.string().max(128);
const index = z.int().min(0);
/** The fields of every line. `v` is the version of the format. */
const common = { v: z.literal(1), time: z.string().max(32) };
/** Who made the request, and how it was authorised. */
const requestFields = {
  ...stampSchema.omit({ checkedAt: true, volumesOf: true, reach: true, follow: true }).shape,
  /** What was asked for, if `action` permits several things: `host.undrain` under `host.drain`. */
  operation: shortTextSchema.optional(),
};

/** The line for a command in the Raft log. */
const changeSchema = z.object({
  ...common,
  type: z.literal('change'),
  index,
  ...requestFields,
  /** Absent for joins, and in the lines of the first release. */
  host: shortTextSchema.optional(),
  command: shortTextSchema,
  requestId: shortTextSchema,
  outcome: z.enum(['changed', 'unchanged', 'refused']),
  /** The error code of a refusal. */
  code: shortTextSchema.optional(),
  /** Names of the fields that the request gave. */
  fields: z.array(shortTextSchema).optional(),
  grant: z.object({ role: shortTextSchema, project: shortTextSchema.optional() }).optional(),
  disabled: z.boolean().optional(),
  /** The id of the key or invitation that the change created. */
  newKey: shortTextSchema.optional(),
  /** The key, volume, snapshot or backup that the command names by its id, and the user or VM that it belonged to. */
  about: z.object({ kind: shortTextSchema, name: shortTextSchema, of: shortTextSchema.optional() }).optional(),
});
/** What an entry of the Raft log contributes to its line. */
export type AuditedChange = Omit<z.infer<typeof changeSchema>, 'v' | 'time' | 'type'>;

/**
 * A range of log indexes for which one host has no audit lines. Without `to`, the gap has no end. The reasons:
 *
 * - `start`: the host joined later, or was upgraded from a version without an audit log.
 * - `older`: it ran such a version again for a while.
 * - `snapshot`: it caught up by a Raft snapshot.
 * - `unrecorded`: its disk failed, or somebody removed lines.
 * - `retention`: the files have expired.
 * - `left`: the cluster was recovered or restored, or the host had left it.
 */
export const auditGapSchema = z.object({
  from: index,
  to: index.optional(),
  reason: z.enum(['start', 'older', 'snapshot', 'unrecorded', 'retention', 'left']),
});
/** A range of log indexes for which one host has no audit lines. */
export type AuditGap = z.infer<typeof auditGapSchema>;

/**
 * One line. Every host has the lines of type `change`. All others exist only on the host that their field `host` names.
 */
export const auditLineSchema = z.discriminatedUnion('type', [
  changeSchema,
  z.object({
    ...common,
    type: z.literal('access'),
    ...requestFields,
    outcome: z.enum(['allowed', 'refused']),
    code: shortTextSchema.optional(),
  }),
  z.object({ ...common, type: z.literal('gap'), host: shortTextSchema, ...auditGapSchema.shape }),
  /** The host could not keep `count` lines of type `access`. */
  z.object({ ...common, type: z.literal('lost'), host: shortTextSchema, count: index }),
]);
export type AuditLine = z.infer<typeof auditLineSchema>;
/** The line of a request: a `change` for a command in the log, or an `access` for any other request. */
export type RequestLine = Extract<AuditLine, { type: 'change' | 'access' }>;
