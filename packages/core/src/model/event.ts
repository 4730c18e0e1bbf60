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
  /** Set if a host reported it afterwards, as it does for the time without a quorum: when the log learned of it. */
  recordedAtMs: z.number().optional(),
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

/** Keeps the order of the log, because clocks may differ, but moves the events that were reported afterwards to their times. */
export function inOrderOfTime(events: Iterable<ClusterEvent>): ClusterEvent[] {
  const ordered: ClusterEvent[] = [];
  for (const event of events) {
    if (event.recordedAtMs === undefined) ordered.push(event);
    else ordered.splice(ordered.findLastIndex(({ atMs }) => atMs <= event.atMs) + 1, 0, event);
  }
  return ordered;
}

/** Whether the events with the same name before an event with this reason were about another object. */
export function givesName(reason: string): boolean {
  return reason === 'Created' || reason === 'Renamed' || reason === 'Adopted';
}
