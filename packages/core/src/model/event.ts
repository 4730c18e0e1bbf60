/** Events: the history of the cluster. */
import { z } from 'zod';
import { SUBJECT_KINDS } from './object-kinds.ts';
import { actorSchema } from './user/actor.ts';

/** What an event is about. Events about a host of a rollout are about the rollout. */
export const eventKindSchema = z.enum(SUBJECT_KINDS).exclude(['rollouthost']);

/** One event in the history. */
export const eventSchema = z.strictObject({
  kind: z.literal('event'),
  /** Position in the history: the Raft index of the cause, and the event's place among the events of that index. */
  index: z.int(),
  ordinal: z.int(),
  atMs: z.number(),
  about: z.strictObject({ kind: eventKindSchema, name: z.string() }),
  severity: z.enum(['info', 'warning', 'error']),
  /** A short stable word for programs, like `Assigned`. */
  reason: z.string().max(64),
  message: z.string().max(1024),
  /** Who requested the change; absent when a host or the leader acted on its own. */
  by: actorSchema.optional(),
});
/** One event in the history. */
export type ClusterEvent = z.infer<typeof eventSchema>;
