/**
 * Records of merges. In a merge, the only host of a cluster joins another cluster, and brings its objects. See
 * `docs/internals/decisions/merges.md`.
 */
import { z } from 'zod';
import { nameSchema } from '../names.ts';
import { vmNameSchema } from '../vm/vm-name.ts';

/** Maximum number of merges that a cluster remembers, and of the items in each list of one. */
export const MERGES_MAX = 64;
/** Maximum number of log indexes that a ticket reserves. */
export const RESERVED_MAX = 8192;
/** Maximum number of runs in a ticket. Other entries of the log interrupt a run. */
export const RUNS_MAX = 1024;

const logIndex = z.int().min(1);

/** One attempt of a merge. Only the newest ticket of a join token is valid, and no ticket comes back. */
export const ticketSchema = z.strictObject({
  /** Index of the entry that issued it. */
  index: logIndex,
  /** The log indexes that it has reserved for the objects of the host, rising. */
  runs: z.array(z.strictObject({ first: logIndex, count: z.int().min(1).max(RESERVED_MAX) })).max(RUNS_MAX),
});
export type Ticket = z.infer<typeof ticketSchema>;

/** The log indexes that a ticket has reserved, rising. */
export function reservedBy({ runs }: Ticket): number[] {
  return runs.flatMap(({ first, count }) => Array.from({ length: count }, (_, at) => first + at));
}

/** What a cluster must know of a merged one to read its backups. Their tags have the log indexes of that cluster. */
export const mergeSchema = z.strictObject({
  host: nameSchema,
  atMs: z.number(),
  /** Index of the merge in this cluster's log. */
  index: logIndex,
  /** The index of its ticket. */
  ticket: logIndex,
  /** The ids that the merged cluster has had, each with the last index that it knew of that time. */
  clusters: z.array(z.strictObject({ id: z.string().length(32), lastIndex: z.int().min(0) })).max(MERGES_MAX),
  /** Its backup schedules, with their `createdIndex` there and here, and their `agingIndex` there. */
  schedules: z
    .array(z.strictObject({ name: vmNameSchema, from: logIndex, to: logIndex, aging: logIndex.optional() }))
    .max(MERGES_MAX),
  /** Its projects, with their `createdIndex` there. */
  projects: z.array(z.strictObject({ name: nameSchema, from: z.int().min(0) })).max(MERGES_MAX),
});
export type Merge = z.infer<typeof mergeSchema>;
