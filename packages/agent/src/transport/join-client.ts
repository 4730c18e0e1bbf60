/** The joining host's side of a join. */

import type { Connection } from '@libp2p/interface';
import { ERROR_CODES, type ErrorCode, N3xError } from '@n3x/core/base/errors';
import type { JoinToken } from '@n3x/core/join/token';
import { abortUnanswered } from '../base/waiting.ts';
import { dialAll } from './approaches.ts';
import { errorText } from './error-text.ts';
import {
  type Answered,
  JOIN,
  JOIN_VERSION,
  type JoinAccepted,
  type JoinProtocol,
  type JoinRequest,
  joinRefusalSchema,
} from './join-messages.ts';
import { ask } from './json-exchange.ts';
import type { PeerNode } from './node.ts';

/** Information that a joining host sends about itself. */
export type JoiningHost = Omit<JoinRequest, 'version' | 'tokenId' | 'secret' | 'clusterPrefix'>;

/** Time limit for a connection, in ms. */
const CONNECT_MS = 5_000;

/** The error at one address. */
interface FailedAddress {
  readonly address: string;
  readonly code: ErrorCode;
  readonly message: string;
}

/** Errors after which another member may still accept the join. */
const TRANSIENT: ReadonlySet<ErrorCode> = new Set([
  ERROR_CODES.noQuorum,
  ERROR_CODES.timeout,
  ERROR_CODES.overloaded,
  ERROR_CODES.unreachable,
  ERROR_CODES.internal,
  ERROR_CODES.notInitialised,
  ERROR_CODES.forbidden,
]);

/** The part of a request that comes from the token. */
export function credentialsOf({ id: tokenId, secret, clusterPrefix }: JoinToken) {
  return { version: JOIN_VERSION, tokenId, secret, clusterPrefix } as const;
}

/** Asks the members in the token to accept this host. Throws like {@link askMembers}. */
export function joinCluster(
  node: PeerNode,
  token: JoinToken,
  host: JoiningHost,
  timeoutMs = 15_000,
): Promise<JoinAccepted> {
  // A host that joins a recovered version of its cluster sends its former keys, since that may know it by one of them.
  const { formerKeys } = node;
  const keyProof = host.formerClusterId === undefined || formerKeys.length === 0 ? {} : { formerKeys };
  return askMembers(node, token, JOIN, { ...credentialsOf(token), ...host, ...keyProof }, timeoutMs);
}

/**
 * Sends a request to the members in the token, one at a time, in the order in which they answer at any of their
 * addresses. Repeating this after a failure is safe, since the same host gets the same answer. `timeoutMs` applies to
 * each member. Throws {@link N3xError}: `N3X_UNREACHABLE` with each address and its error, `N3X_IDENTITY` when other
 * peers answered than the named ones, `N3X_VERSION`, or an error from the cluster such as `N3X_TOKEN_USED`.
 */
export async function askMembers<Request, Answer extends { readonly ok: true; readonly clusterId: string }>(
  node: PeerNode,
  token: JoinToken,
  protocol: JoinProtocol<Request, Answer>,
  request: Request,
  timeoutMs: number,
): Promise<Answer> {
  // Accept any member of the token at any of its addresses, because addresses may have changed hands since.
  const members = new Set(token.addresses.map(({ peerId }) => peerId));
  const addresses = token.addresses.map(({ address }) => address);
  const asked = new Set<string>();
  const failed: FailedAddress[] = [];
  // `dialAll` dials every address, and yields each connection or failure.
  for await (const { address, ...found } of dialAll(node, addresses, Math.min(timeoutMs, CONNECT_MS))) {
    if (found.connection === null) {
      failed.push({ address, code: ERROR_CODES.unreachable, message: found.problem });
      continue;
    }
    const peerId = found.connection.remotePeer.toString();
    if (!members.has(peerId)) {
      found.connection.abort(new Error('this peer is not in the token'));
      failed.push({ address, code: ERROR_CODES.identity, message: `another host answers, ${peerId}` });
      continue;
    }
    if (asked.has(peerId)) continue;
    asked.add(peerId);
    const result = await requestJoin(found.connection, address, protocol, request, timeoutMs);
    if (!('ok' in result)) {
      failed.push(result);
      continue;
    }
    if (!result.ok) {
      const { code, message, details } = result.error;
      if (!TRANSIENT.has(code)) throw new N3xError(code, message, details === undefined ? {} : { details });
      failed.push({ address, code, message });
      continue;
    }
    if (!result.clusterId.startsWith(token.clusterPrefix)) {
      const message = `the host at ${address} belongs to cluster ${result.clusterId}, but the token is for ${token.clusterPrefix}...`;
      throw new N3xError(ERROR_CODES.identity, message);
    }
    return result;
  }
  throw combinedError(failed);
}

/** Sends the request to one member. Returns its answer, or the failure if no valid answer arrives. */
async function requestJoin<Request, Answer>(
  connection: Connection,
  address: string,
  protocol: JoinProtocol<Request, Answer>,
  request: Request,
  timeoutMs: number,
): Promise<Answered<Answer> | FailedAddress> {
  const control = new AbortController();
  using _timer = abortUnanswered(control, timeoutMs);
  try {
    const response = await ask(connection, protocol.name, request, protocol.maxBytes, control.signal);
    const refusal = joinRefusalSchema.safeParse(response);
    if (refusal.success) return { ok: false, error: toErrorBody(refusal.data.error) };
    const answer = protocol.answer.safeParse(response);
    if (answer.success) return answer.data;
    return { address, code: ERROR_CODES.version, message: 'this version does not understand the answer' };
  } catch (error) {
    return { address, code: codeOf(error), message: errorText(error) };
  }
}

function toErrorBody(error: { code: ErrorCode; message: string; details?: Record<string, unknown> | undefined }) {
  const { code, message, details } = error;
  return details === undefined ? { code, message } : { code, message, details };
}

function codeOf(error: unknown): ErrorCode {
  if (error instanceof N3xError) return error.code;
  const name = error instanceof Error ? error.name : '';
  // libp2p's classes may be loaded twice, so compare their names.
  if (name === 'UnsupportedProtocolError') return ERROR_CODES.notInitialised;
  return ERROR_CODES.unreachable;
}

/** Combines the failures into one error. The code of a member's answer takes precedence over unreachable addresses. */
function combinedError(failed: readonly FailedAddress[]): N3xError {
  const reasons = failed.map(({ address, message }) => `${address}: ${message}`).join('; ');
  const details = { addresses: failed.map((failure) => ({ ...failure })) };
  const answered = failed.find(({ code }) => code !== ERROR_CODES.unreachable && code !== ERROR_CODES.identity);
  if (answered !== undefined) return new N3xError(answered.code, reasons, { details });
  if (failed.some(({ code }) => code === ERROR_CODES.identity)) {
    const message = `cannot reach any member in the token (${reasons}): their addresses have changed. Create a new token with \`n3xctl token create\``;
    return new N3xError(ERROR_CODES.identity, message, { details });
  }
  return new N3xError(
    ERROR_CODES.unreachable,
    `cannot reach any member of the cluster (${reasons}): check that n3xd runs there and that this host can connect to it, or create a new token with the members’ current addresses`,
    { details },
  );
}
