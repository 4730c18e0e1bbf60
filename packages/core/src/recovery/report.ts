/**
 * The report of one survivor (a host that remains after its cluster has lost its quorum for good): a small document
 * that an operator can carry from host to host. It shows which survivor knows most, what may be lost, and which hosts
 * to ask. It contains no secrets.
 */
import { z } from 'zod';
import { hostRoleSchema, membershipSchema } from '../model/host/host.ts';
import { nameSchema } from '../model/names.ts';
import type { ConfState } from '../raft/types.ts';

/** Format of the document. */
export const REPORT_FORMAT = 1;

/** Maximum number of entries that are described one by one. If there are more, only the last ones are described. */
export const REPORT_TAIL_MAX = 500;

const index = z.int().min(0);
const hostIdsSchema = z.array(z.int().min(1)).max(4_096);

const confStateSchema = z.strictObject({
  voters: hostIdsSchema,
  votersOutgoing: hostIdsSchema,
  learners: hostIdsSchema,
  learnersNext: hostIdsSchema,
  autoLeave: z.boolean(),
});

/** One log entry, described in words. */
export const reportEntrySchema = z.strictObject({
  index,
  term: index,
  /** One line that says what the entry does if it takes effect. */
  text: z.string().max(512),
});
/** One log entry, described in words. */
export type ReportEntry = z.infer<typeof reportEntrySchema>;

/** The report of one survivor. */
export const recoveryReportSchema = z.strictObject({
  kind: z.literal('n3x-recovery-report'),
  format: z.literal(REPORT_FORMAT),
  n3xVersion: z.string().max(32),
  /** Wall clock of the host, ms since 1970. */
  madeAtMs: z.number(),
  clusterId: z.string().regex(/^[0-9a-f]{32}$/),
  /** Null for a host that had joined but not yet received a state. */
  clusterName: z.string().max(63).nullable(),
  host: z.strictObject({ id: z.int().min(1), name: nameSchema, peerId: z.string().max(128) }),
  hardState: z.strictObject({ term: index, vote: index, commit: index }),
  /** The last entry. Index 0 for an empty log. */
  last: z.strictObject({ index, term: index }),
  /** Every entry up to this index is known to be committed. */
  commit: index,
  applied: z.strictObject({ index, term: index }),
  /** Where each term of the log begins, oldest first. Earlier entries were dropped after they had been applied. */
  terms: z.array(z.strictObject({ term: index, from: index })).max(1_000_000),
  /** Raft configurations: the applied one, then the one after each later change. */
  confStates: z.array(confStateSchema).min(1),
  /** The hosts as they are once the whole log is applied. */
  hosts: z
    .array(
      z.strictObject({
        id: z.int().min(1),
        name: nameSchema,
        peerId: z.string().max(128),
        role: hostRoleSchema,
        membership: membershipSchema,
        addresses: z.array(z.string().max(256)).max(16),
        reachable: z.boolean(),
        reachableSinceMs: z.number(),
        vms: z.int().min(0),
        /** Set if a comparison has found that its state differs. */
        differs: z.literal(true).optional(),
      }),
    )
    .max(4_096),
  counts: z.strictObject({ hosts: z.int(), vms: z.int(), records: z.int() }),
  /** The last entries after `commit`, at most {@link REPORT_TAIL_MAX}. */
  tail: z.array(reportEntrySchema).max(REPORT_TAIL_MAX),
  /** Number of earlier entries after `commit` that are not in `tail`. */
  tailOmitted: z.int().min(0),
});
/** The report of one survivor. */
export type RecoveryReport = z.infer<typeof recoveryReportSchema>;

/** A host as a report names it. */
export type ReportHost = RecoveryReport['hosts'][number];

/** A configuration with copied lists, for use in a document. */
export function plainConfState(state: ConfState): RecoveryReport['confStates'][number] {
  return {
    voters: [...state.voters],
    votersOutgoing: [...state.votersOutgoing],
    learners: [...state.learners],
    learnersNext: [...state.learnersNext],
    autoLeave: state.autoLeave,
  };
}
