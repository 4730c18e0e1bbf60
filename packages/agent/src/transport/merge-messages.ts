/**
 * The messages of a merge, in which the only host of a cluster joins another with its objects. The host asks twice:
 * without a ticket to get one, which changes no object, and with it to join.
 */
import { BELONGINGS_BYTES_MAX, belongingsSchema } from '@n3x/core/machine/merge/commands';
import { ticketSchema } from '@n3x/core/model/cluster/merge';
import { SECRETS_MAX } from '@n3x/core/model/secret/secret-limits';
import { z } from 'zod';
import { type JoinProtocol, joinAcceptedSchema, joinRequestSchema } from './join-messages.ts';

export const mergeRequestSchema = joinRequestSchema.omit({ formerClusterId: true, formerKeys: true }).extend({
  belongings: belongingsSchema,
  /** A digest of the value of each secret, with the token's secret as its key. It never enters a log. */
  digests: z
    .array(z.strictObject({ name: z.string().max(128), valueIndex: z.int(), digest: z.string().max(64) }))
    .max(SECRETS_MAX),
  ticket: z.int().min(1).optional(),
});
export type MergeRequest = z.infer<typeof mergeRequestSchema>;

/** What a member validates before it has checked the token. The rest may be large, and take seconds if it is malformed. */
const headSchema = mergeRequestSchema
  .pick({ version: true, tokenId: true, secret: true, clusterPrefix: true, name: true, ticket: true })
  .loose();
export type MergeHead = z.infer<typeof headSchema>;

const answerSchema = z.union([
  joinAcceptedSchema,
  joinAcceptedSchema.pick({ ok: true, clusterId: true }).extend({ ticket: ticketSchema }),
]);
/** A ticket, or the admission of a host that has presented one. */
export type MergeAnswer = z.infer<typeof answerSchema>;

/** The detail of a refusal which says that the ticket has ended unused. After any other, the merge may have happened. */
export const TICKET_ENDED_DETAIL = 'ticketEnded';

export const MERGE: JoinProtocol<MergeHead, MergeAnswer> = {
  name: '/n3x/merge/1',
  maxBytes: BELONGINGS_BYTES_MAX + 512 * 1024,
  request: headSchema,
  answer: answerSchema,
};
