/** The lines of the audit log. */
import { z } from 'zod';
import { stampSchema } from './actor.ts';

const word = z.string().max(128);
const index = z.int().min(0);
const common = { v: z.literal(1), time: z.string().max(32) };
const facts = stampSchema.omit({ checkedAt: true, volumesOf: true, reach: true, follow: true }).shape;

const changeSchema = z.object({
  ...common,
  type: z.literal('change'),
  index,
  ...facts,
  /** Absent for joins, and in command format 2. */
  host: word.optional(),
  command: word,
  requestId: word,
  outcome: z.enum(['changed', 'unchanged', 'refused']),
  code: word.optional(),
  /** Names of the fields that the request gave. */
  fields: z.array(word).optional(),
  grant: z.object({ role: word, project: word.optional() }).optional(),
  disabled: z.boolean().optional(),
  /** The id of the key or invitation that the change created. */
  newKey: word.optional(),
});
/** What an entry of the Raft log contributes to its line. */
export type AuditedChange = Omit<z.infer<typeof changeSchema>, 'v' | 'time' | 'type'>;

/** A range of log indexes for which one host has no audit lines. Without `to`, the gap has no end. */
export const auditGapSchema = z.object({
  from: index,
  to: index.optional(),
  reason: z.enum(['start', 'older', 'snapshot', 'unrecorded', 'retention', 'left']),
});
/** A range of log indexes for which one host has no audit lines. */
export type AuditGap = z.infer<typeof auditGapSchema>;

/** One line. Every host has the lines of type `change`. All others exist only on `host`. */
export const auditLineSchema = z.discriminatedUnion('type', [
  changeSchema,
  z.object({
    ...common,
    type: z.literal('access'),
    ...facts,
    outcome: z.enum(['allowed', 'refused']),
    code: word.optional(),
  }),
  z.object({ ...common, type: z.literal('gap'), host: word, ...auditGapSchema.shape }),
  /** The host could not keep `count` lines of type `access`. */
  z.object({ ...common, type: z.literal('lost'), host: word, count: index }),
]);
export type AuditLine = z.infer<typeof auditLineSchema>;
