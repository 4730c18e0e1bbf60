/** Joins a cluster at the addresses in the join token. If they are outdated, finds the members on the local network. */
import { ERROR_CODES, type ErrorCode, N3xError } from '@n3x/core/base/errors';
import { inOldestFormat } from '@n3x/core/host/vm/self-report';
import type { JoinToken } from '@n3x/core/join/token';
import { askMembers, type JoiningHost, joinCluster } from '../transport/join-client.ts';
import type { JoinAccepted } from '../transport/join-messages.ts';
import { findMembers } from '../transport/lan-discovery.ts';
import type { LanExit } from '../transport/lan-sockets.ts';
import { MERGE, type MergeRequest } from '../transport/merge-messages.ts';
import type { PeerNode } from '../transport/node.ts';

/** Errors of a join that suggest that the members have moved. */
const MOVED_ERROR_CODES: ReadonlySet<ErrorCode> = new Set([ERROR_CODES.unreachable, ERROR_CODES.identity]);

/** Whether a member could not read a request, although this build has written it. */
function isUnreadable(error: unknown): error is N3xError {
  return error instanceof N3xError && error.code === ERROR_CODES.invalid;
}

/**
 * Like `joinCluster`. A member of the last release refuses the facts that are new in this one, so a second request
 * leaves them out. A member that refuses that one too has an earlier release.
 */
const joinEitherRelease: typeof joinCluster = async (node, token, host, timeoutMs) => {
  try {
    return await joinCluster(node, token, host, timeoutMs);
  } catch (error) {
    if (!isUnreadable(error)) throw error;
  }
  try {
    return await joinCluster(node, token, { ...host, ...inOldestFormat(host.settings, host.facts) }, timeoutMs);
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    const { n3xVersion, commandFormats } = host.facts;
    const message = `this host runs n3x ${n3xVersion}, and the cluster a release before command format ${commandFormats[0]}: upgrade the cluster first, or install its version here`;
    throw new N3xError(ERROR_CODES.version, message, { details: { refusal: error.message } });
  }
};

/** Where a host looks for the members of a token. */
interface Search {
  readonly node: PeerNode;
  /** The interfaces on whose local networks it searches. */
  readonly exits: readonly LanExit[];
}

/** Runs `ask`. When no member is reachable, it searches for the members' current addresses, and tries those. */
async function withFoundMembers<Answer>(
  { node, exits }: Search,
  token: JoinToken,
  ask: (token: JoinToken) => Promise<Answer>,
): Promise<Answer> {
  try {
    return await ask(token);
  } catch (error) {
    if (exits.length === 0 || !(error instanceof N3xError) || !MOVED_ERROR_CODES.has(error.code)) throw error;
    const addresses = await findMembers(token, node.peerId, exits);
    if (addresses.length === 0) throw error;
    return await ask({ ...token, addresses });
  }
}

/** Like `joinCluster`, also with members that have moved. */
export function findAndJoin(
  node: PeerNode,
  token: JoinToken,
  host: JoiningHost,
  exits: readonly LanExit[],
  timeoutMs: number | undefined,
): Promise<JoinAccepted> {
  return withFoundMembers({ node, exits }, token, (found) => joinEitherRelease(node, found, host, timeoutMs));
}

/** Sends a request of a merge, also to members that have moved. */
export function findAndMerge(search: Search, token: JoinToken, request: MergeRequest, timeoutMs: number) {
  return withFoundMembers(search, token, (found) => askMembers(search.node, found, MERGE, request, timeoutMs));
}
