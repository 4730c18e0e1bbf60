/** Issues the tickets of merges, reserves log indexes for them, and tells what has become of one. */
import { ERROR_CODES } from '../../base/errors.ts';
import type { Token } from '../../model/cluster/cluster.ts';
import { RESERVED_MAX, RUNS_MAX, type Ticket } from '../../model/cluster/merge.ts';
import { mayRunAlone } from '../../model/host/host.ts';
import { equalHashes } from '../host/token.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, type Verdict } from '../verdict.ts';
import type { MergeCommand } from './commands.ts';

type Credentials = Pick<MergeCommand, 'tokenId' | 'secretHash'>;

/** The refusal of a ticket that has ended. */
export const TICKET_ENDED = {
  ok: false,
  error: { code: ERROR_CODES.refused, message: 'the join token was revoked, or used for another attempt: join again' },
} as const satisfies Verdict;

function unusedToken(state: ClusterState, { tokenId, secretHash }: Credentials): Token | undefined {
  const token = state.table('token').get(tokenId);
  return token?.usedBy === undefined && equalHashes(secretHash, token?.secretHash ?? '') ? token : undefined;
}

/** The ticket of a command, while that is valid. */
export function openTicket(state: ClusterState, command: Credentials & { ticket: number }): Ticket | undefined {
  const ticket = unusedToken(state, command)?.ticket;
  return ticket?.index === command.ticket ? ticket : undefined;
}

/** The id of the host that has merged with this ticket. It is known until that host has connected as a member. */
export function mergedHostId(state: ClusterState, { peerId, ticket }: { peerId: string; ticket: number }) {
  const host = state.hostByPeer(peerId);
  return host?.mergeTicket === ticket ? host.id : undefined;
}

/**
 * The refusal of a host that has merged with this ticket, and was removed before it arrived. Its VMs may have failed
 * over, so it must not return to its own cluster unasked.
 */
export function removedRefusal(state: ClusterState, { peerId, ticket }: { peerId: string; ticket: number }) {
  if (state.cluster?.merges?.some((one) => one.ticket === ticket) !== true) return undefined;
  const host = state.hostByPeer(peerId);
  if (host?.mergeTicket === ticket && mayRunAlone(host)) return undefined;
  const message =
    'that cluster has taken its VMs, and then removed the host. They may run there: delete them there first';
  return { code: ERROR_CODES.conflict, message };
}

/** Applies `mergeReserve`. An expired token still gets a new ticket, because that is how an earlier one is ended. */
export function applyMergeReserve(tx: Transaction, command: MergeCommand<'mergeReserve'>): Verdict {
  const token = unusedToken(tx.state, command);
  if (token === undefined) return TICKET_ENDED;
  if (command.ticket === undefined) {
    tx.put({ ...token, ticket: { index: tx.index, runs: [] } });
    return done();
  }
  const { ticket } = token;
  if (ticket?.index !== command.ticket) return TICKET_ENDED;
  const last = ticket.runs.at(-1);
  const runs =
    last !== undefined && last.first + last.count === tx.index
      ? ticket.runs.with(-1, { ...last, count: last.count + 1 })
      : [...ticket.runs, { first: tx.index, count: 1 }];
  if (runs.length > RUNS_MAX || runs.reduce((sum, { count }) => sum + count, 0) > RESERVED_MAX)
    return no(ERROR_CODES.refused, 'the cluster is too busy to take over so many objects: join again later');
  tx.put({ ...token, ticket: { ...ticket, runs } });
  return done();
}
