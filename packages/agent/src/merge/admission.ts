/** A member's side of a merge: it issues the ticket, and decides through the log whether the host joins with it. */
import { ERROR_CODES, type ErrorBody, N3xError } from '@n3x/core/base/errors';
import type { Command } from '@n3x/core/machine/command';
import { tokenRefusal } from '@n3x/core/machine/host/host';
import { admissionRefusal, mergeRefusal } from '@n3x/core/machine/merge/merge';
import { indexesIn } from '@n3x/core/machine/merge/renumbering';
import { mergedHostId, openTicket, removedRefusal, TICKET_ENDED } from '@n3x/core/machine/merge/ticket';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Ticket } from '@n3x/core/model/cluster/merge';
import { hashTokenSecret, invalidRequest } from '../transport/join-server.ts';
import { type MergeHead, mergeRequestSchema, TICKET_ENDED_DETAIL } from '../transport/merge-messages.ts';
import { type OpenSecret, sameSecrets } from './secret-digests.ts';

/** Number of log indexes that are reserved at a time. */
const RESERVED_AT_ONCE = 64;

/** What a member needs to admit a host. */
export interface Admitter {
  /** The state, with all that was committed before the request, and all that {@link propose} has answered. */
  readonly state: () => ClusterState;
  /** Resolves with the index of the command. Rejects with `N3xError` if it is refused, or its outcome is unknown. */
  readonly propose: (command: Command) => Promise<number>;
  readonly openSecret: OpenSecret;
}

function credentialsIn({ tokenId, secret, name }: MergeHead, peerId: string) {
  return { tokenId, secretHash: hashTokenSecret(secret), peerId, name };
}

function errorOf({ code, message, details }: ErrorBody): N3xError {
  return new N3xError(code, message, { details: { ...details } });
}

/** The same refusal, with the word that the ticket can no longer be used. */
export function withTicketEnded({ code, message, details }: ErrorBody): N3xError {
  return errorOf({ code, message, details: { ...details, [TICKET_ENDED_DETAIL]: true } });
}

/** The command for a request. It reads belongings only for a valid token, and opens secrets only for a future server. */
async function commandFor(member: Admitter, head: MergeHead, peerId: string) {
  const credentials = credentialsIn(head, peerId);
  const stranger = tokenRefusal({ state: member.state(), atMs: Date.now() }, credentials);
  if (stranger?.ok === false) throw errorOf(stranger.error);
  const { data: request, error } = mergeRequestSchema.safeParse(head);
  if (request === undefined) throw errorOf(invalidRequest(error));
  const { uid, addresses, settings, facts, belongings } = request;
  const applicant = { type: 'hostMerge', ...credentials, uid, addresses, settings, facts, belongings } as const;
  const refusal = admissionRefusal(member.state(), Date.now(), applicant);
  if (refusal?.ok === false) throw errorOf(refusal.error);
  return { ...applicant, sameSecrets: await sameSecrets(member.state(), request, member.openSecret) };
}

/** Issues a ticket, if the host could join now. A refusal leaves nothing in the log. */
export async function issueTicket(member: Admitter, head: MergeHead, peerId: string): Promise<Ticket> {
  const applicant = await commandFor(member, head, peerId);
  const refusal = mergeRefusal(member.state(), Date.now(), applicant);
  if (refusal !== undefined) throw errorOf(refusal.error);
  const reserve = { type: 'mergeReserve', tokenId: applicant.tokenId, secretHash: applicant.secretHash } as const;
  const ticket = await member.propose(reserve);
  for (let left = indexesIn(applicant.belongings).length; left > 0; left -= RESERVED_AT_ONCE) {
    const length = Math.min(left, RESERVED_AT_ONCE);
    await Promise.all(Array.from({ length }, () => member.propose({ ...reserve, ticket })));
  }
  const issued = openTicket(member.state(), { ...applicant, ticket });
  if (issued === undefined) throw errorOf(TICKET_ENDED.error);
  return issued;
}

/**
 * Merges, and returns the id of the host. The host goes back to its own cluster after a refusal, while an earlier
 * request of it may still be on its way. So only a refusal whose ticket has ended in the log counts as one.
 */
export async function redeemTicket(
  member: Admitter,
  head: MergeHead & { readonly ticket: number },
  peerId: string,
): Promise<number> {
  const { ticket } = head;
  const command = { ...credentialsIn(head, peerId), ticket };
  const isOpen = () => openTicket(member.state(), command) !== undefined;
  let refusal: ErrorBody = TICKET_ENDED.error;
  if (isOpen()) {
    try {
      await member.propose({ ...(await commandFor(member, head, peerId)), ticket });
    } catch (error) {
      if (!(error instanceof N3xError) || error.details?.['outcome'] !== undefined) throw error;
      refusal = error.toBody();
      if (isOpen())
        await member.propose({ type: 'mergeReserve', tokenId: command.tokenId, secretHash: command.secretHash });
    }
  }
  const removed = removedRefusal(member.state(), command);
  if (removed !== undefined) throw errorOf(removed);
  const hostId = mergedHostId(member.state(), command);
  if (hostId !== undefined) return hostId;
  throw isOpen()
    ? new N3xError(ERROR_CODES.internal, 'the ticket of the join has not ended')
    : withTicketEnded(refusal);
}
