/** Routes of the audit log; `routes.ts` joins them with all others. */
import { z } from 'zod';
import { auditGapSchema, auditLineSchema } from '../model/user/audit.ts';
import { routeTable } from './route.ts';
import { SLOW } from './slow-work.ts';

/** Maximum number of past lines in one answer. */
export const AUDIT_LINES_MAX = 5_000;

const shortString = z.string().min(1).max(128);
const flag = z.union([z.boolean(), z.stringbool()]).default(false);
const timeMs = z.coerce.number<number>().int().min(0).optional();
const message = z.string().max(1024);

const filterSchema = z.strictObject({
  /** Also matches the machine keys of a user. */
  principal: shortString.optional(),
  /** An action like `vm.create`, its first part, or an operation like `host.undrain`. */
  action: shortString.optional(),
  project: shortString.optional(),
  /** The host that took the request. */
  host: shortString.optional(),
  /** Words that a line must all have, in its caller, action, object, outcome, host or details. */
  search: z.string().min(1).max(256).optional(),
  /** Selects only refused requests. */
  refused: flag,
  sinceMs: timeMs,
  untilMs: timeMs,
  /** Maximum number of lines. */
  limit: z.coerce.number<number>().int().min(0).max(AUDIT_LINES_MAX).default(100),
});
/** Selects lines. */
export type AuditFilter = z.infer<typeof filterSchema>;

/** One page of the audit lines of one host. */
export const auditPageSchema = z.object({
  items: z.array(auditLineSchema),
  /** Pass it as `after` to get the following lines. */
  cursor: shortString,
  /** Whether the limit has left lines out. */
  more: z.boolean(),
  warnings: z.array(message).max(8),
});

const problemSchema = z.object({
  /**
   * `changed`, `removed`, `inserted`: what happened to a line. `differs`: the hosts disagree, and no version has a
   * majority. `broken`: the log's chain of hashes is missing or does not fit. `unwritable`: the host cannot write its
   * log.
   */
  kind: z.enum(['changed', 'removed', 'inserted', 'differs', 'broken', 'unwritable']),
  index: z.int().optional(),
  message,
});
/** Something that is wrong with the audit log of a host. */
export type AuditProblem = z.infer<typeof problemSchema>;

/**
 * One message of the stream in which a host reports on its own audit log for verification. Problems come first, then
 * digests and gaps in index order, then the end.
 */
export const auditProofSchema = z.discriminatedUnion('type', [
  z.object({ type: z.literal('problem'), problem: problemSchema }),
  // Each line is the log index of a change and the digest of its audit line.
  z.object({ type: z.literal('digests'), lines: z.array(z.tuple([z.int(), z.string().max(64)])) }),
  z.object({ type: z.literal('gap'), gap: auditGapSchema }),
  // `through` is the last log index that the host's audit log covers.
  z.object({ type: z.literal('end'), through: z.int() }),
]);
/** One message of the stream in which a host reports on its own audit log for verification. */
export type AuditProof = z.infer<typeof auditProofSchema>;

const verdictSchema = z.object({
  host: z.string(),
  /** Why the host was not checked to the end. */
  unreached: z.string().optional(),
  /** Number of changes in its audit log. */
  changes: z.int(),
  /** Number of its changes that no other host could confirm or contradict. */
  alone: z.int(),
  /** SHA-256 over its changes at the indexes that all reached hosts have recorded. */
  chain: z.string(),
  gaps: z.array(auditGapSchema),
  /** Its first 20 problems. */
  problems: z.array(problemSchema),
});
/** The result of a verification for one host. */
export type AuditVerdict = z.infer<typeof verdictSchema>;

const routeDefaults = {
  method: 'GET',
  access: { action: 'govern', resource: 'cluster', verb: 'audit' },
  errors: ['N3X_NOT_INITIALISED', 'N3X_OVERLOADED', 'N3X_STORAGE'],
} as const;

/** Defaults of the routes for which the permission in one project is enough. */
const projectRouteDefaults = { ...routeDefaults, access: { ...routeDefaults.access, anywhere: true } } as const;

/** The routes by operation id. */
export const AUDIT_ROUTES = routeTable('audit', {
  getAudit: {
    ...projectRouteDefaults,
    path: '/v1/audit',
    summary: 'Stream the last `limit` audit lines of all reachable hosts, oldest first',
    description:
      'Needs no quorum. A `warning` names a host whose lines may be missing. `more` says that earlier lines exist. ' +
      '`alive` comes every 5 s. An owner must give `project`, and sees nothing of other projects.',
    query: filterSchema.extend({ follow: flag }),
    answer: {
      type: 'lines',
      schema: z.union([
        auditLineSchema,
        z.object({ type: z.literal('warning'), host: z.string(), message: z.string() }),
        z.object({ type: z.literal('more') }),
        z.object({ type: z.literal('alive') }),
      ]),
    },
  },
  verifyAudit: {
    ...routeDefaults,
    path: '/v1/audit/verify',
    slow: SLOW.audit,
    summary: 'Check the audit log of each host, and compare the hosts',
    description: '`ok` is true if all hosts were reached and none has a problem.',
    answer: { type: 'json', schema: z.object({ ok: z.boolean(), hosts: z.array(verdictSchema) }) },
  },
  getLocalAudit: {
    ...projectRouteDefaults,
    path: '/v1/local/audit',
    summary: 'List audit lines of the host that answers',
    query: filterSchema.extend({
      /** The `cursor` of an earlier answer. */
      after: z
        .string()
        .regex(/^\d{1,12}(?:\.\d{1,12}){5}$/, 'this is not the cursor of an earlier answer')
        .optional(),
      withoutChanges: flag,
    }),
    answer: { type: 'json', schema: auditPageSchema },
  },
  getLocalAuditProof: {
    ...routeDefaults,
    path: '/v1/local/audit/proof',
    summary: 'Check the audit log of the host that answers, and stream a digest of each change',
    answer: { type: 'lines', schema: auditProofSchema },
  },
});
