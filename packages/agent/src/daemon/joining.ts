/** Join tokens, and a member's side of accepting a new host. */
import { randomBytes, randomUUID } from 'node:crypto';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import {
  encodeToken,
  MAX_TOKEN_ADDRESSES,
  MAX_TOKEN_MEMBERS,
  makeToken,
  TOKEN_RANDOM_BYTES,
} from '@n3x/core/join/token';
import { DEFAULT_LOOP_OPTIONS } from '@n3x/core/loop/options';
import { topologyOf } from '@n3x/core/loop/relay/topology';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isConfined } from '@n3x/core/machine/user/guarded';
import type { Cluster } from '@n3x/core/model/cluster/cluster';
import type { HostRole } from '@n3x/core/model/host/host';
import type { RequestOptions } from '../api/calls/backend.ts';
import { N3X_VERSION } from '../base/version.ts';
import { type Admitter, issueTicket, redeemTicket, withTicketEnded } from '../merge/admission.ts';
import type { OpenSecret } from '../merge/secret-digests.ts';
import type { JoinAccepted, JoinRequest, JoinResponse } from '../transport/join-messages.ts';
import { hashTokenSecret } from '../transport/join-server.ts';
import type { MergeAnswer, MergeHead } from '../transport/merge-messages.ts';
import { provenFormerKeys } from '../transport/succession.ts';
import type { LoopShell } from './loop-shell.ts';

/** Time limit in ms for the cluster's decision on a join. */
const JOIN_DECISION_MS = 8_000;

/** Time limit in ms for the request of a merge to arrive, and again for its answer. */
export const MERGE_STEP_MS = 20_000;

/**
 * Maximum number of hosts, which is the size of the largest cluster that was measured. Simultaneous joins may exceed it
 * by a few.
 */
const HOSTS_MAX = 1_000;

/** The command format from which a host can read the marks that a recovery leaves in the state. */
const RECOVERY_FIELDS_SINCE = 9;

type JoiningShell = Pick<LoopShell, 'state' | 'command'> & { readonly status: Pick<LoopShell['status'], 'confState'> };

/** Returns the cluster. Throws unless it is the one of the request's token. */
function requireCluster({ cluster }: ClusterState, request: Pick<JoinRequest, 'clusterPrefix'>): Cluster {
  if (cluster === undefined)
    throw new N3xError(ERROR_CODES.notInitialised, 'this member has no state yet: try again in a moment');
  if (!cluster.id.startsWith(request.clusterPrefix)) {
    throw new N3xError(
      ERROR_CODES.identity,
      `the member in the token now belongs to cluster ${cluster.id}, but the token is for ${request.clusterPrefix}...: create a new token`,
    );
  }
  return cluster;
}

/** Throws if the cluster is full, unless it has the host with this key already. */
function requireRoom(state: ClusterState, peerId: string): void {
  if (state.hostCount < HOSTS_MAX || state.hostByPeer(peerId) !== undefined) return;
  const message = `the cluster has ${state.hostCount} hosts, and n3x is measured only up to ${HOSTS_MAX}: remove a host, or create a second cluster`;
  throw new N3xError(ERROR_CODES.refused, message);
}

/** Decides through the log whether a host may join. That also uses up the token, exactly once. */
export async function acceptJoin(shell: JoiningShell, request: JoinRequest, peerId: string): Promise<JoinResponse> {
  const cluster = requireCluster(shell.state, request);
  const { formerClusterId } = request;
  if (formerClusterId !== undefined && !hasSuperseded(cluster, formerClusterId)) {
    throw new N3xError(
      ERROR_CODES.alreadyMember,
      `the host belongs to cluster ${formerClusterId}, which is not an earlier version of cluster ${cluster.id}: leave it first with "n3xctl cluster leave"`,
    );
  }
  const [oldestFormat, newestFormat] = request.facts.commandFormats;
  if (cluster.commandFormat < oldestFormat || cluster.commandFormat > newestFormat) {
    throw new N3xError(
      ERROR_CODES.version,
      `the host runs n3x ${request.facts.n3xVersion} with command formats ${oldestFormat} to ${newestFormat}, but the cluster uses format ${cluster.commandFormat}: install n3x ${N3X_VERSION} on it, like this member`,
    );
  }
  // A recovery stores these in any format, and an unfinished rollout then keeps the format from rising.
  const hasNewerFields =
    cluster.settings.paused !== undefined || [...shell.state.hosts()].some(({ awaited }) => awaited);
  if (newestFormat < RECOVERY_FIELDS_SINCE && hasNewerFields) {
    const message =
      "a newer n3xd has recovered this cluster, and the host's older n3xd cannot read that state: install the cluster’s n3x version on it";
    throw new N3xError(ERROR_CODES.version, message);
  }
  // A host that has replaced its key may still be on record under an earlier key. It is then no additional host.
  const provenKeys = await provenFormerKeys(peerId, request.formerKeys ?? []);
  const formerPeerId = provenKeys.find((key) => shell.state.hostByPeer(key) !== undefined);
  requireRoom(shell.state, formerPeerId ?? peerId);
  const result = await shell.command(
    {
      type: 'hostJoin',
      tokenId: request.tokenId,
      secretHash: hashTokenSecret(request.secret),
      peerId,
      ...(formerPeerId === undefined ? {} : { formerPeerId }),
      uid: request.uid,
      name: request.name,
      addresses: [...request.addresses],
      settings: request.settings,
      facts: request.facts,
    },
    { requestId: `join.${randomUUID()}`, timeoutMs: JOIN_DECISION_MS, signal: new AbortController().signal },
  );
  return acceptance(shell, cluster, Number(result.values?.['hostId']));
}

function acceptance(shell: JoiningShell, cluster: Cluster, hostId: number): JoinAccepted {
  // Leave out the agents that get the log through a relay. A thousand hosts would not fit into the answer, and the new
  // one needs only the servers.
  const { relayed } = topologyOf(shell.state, shell.status.confState, DEFAULT_LOOP_OPTIONS.directHosts);
  const peers = [...shell.state.hosts()]
    .filter(({ id }) => !relayed.has(id))
    .map(({ id, peerId, addresses }) => ({ id, peerId, addresses }));
  return { ok: true, clusterId: cluster.id, hostId, peers };
}

/** The refusal of a host that is about to give up its cluster. Two that join each other would otherwise wait forever. */
export function mergingError(): N3xError {
  return new N3xError(ERROR_CODES.refused, 'the host in the token is joining another cluster: create a token there');
}

/** Answers either request of a host that joins with the objects of its own cluster. */
export async function acceptMerge(
  shell: JoiningShell & Pick<LoopShell, 'readBarrier'>,
  openSecret: OpenSecret,
  request: MergeHead,
  peerId: string,
): Promise<MergeAnswer> {
  const limits = { timeoutMs: JOIN_DECISION_MS, signal: new AbortController().signal };
  await shell.readBarrier(limits);
  const { ticket, clusterPrefix } = request;
  // The cluster of the token had a single host when it merged, so it has admitted nobody.
  if (shell.state.cluster?.merges?.some(({ clusters }) => clusters.at(-1)?.id.startsWith(clusterPrefix))) {
    const message = 'the cluster of the token has joined another one: create a new token';
    throw withTicketEnded({ code: ERROR_CODES.tokenInvalid, message });
  }
  const cluster = requireCluster(shell.state, request);
  const member: Admitter = {
    state: () => shell.state,
    propose: async (command) => (await shell.command(command, { ...limits, requestId: `join.${randomUUID()}` })).index,
    openSecret,
  };
  if (ticket !== undefined)
    return acceptance(shell, cluster, await redeemTicket(member, { ...request, ticket }, peerId));
  requireRoom(shell.state, peerId);
  return { ok: true, clusterId: cluster.id, ticket: await issueTicket(member, request, peerId) };
}

/** Whether `cluster` is the result of a recovery or restore of the cluster with the id `former`. */
export function hasSuperseded(cluster: Cluster, former: string): boolean {
  return cluster.recoveries?.some(({ fromClusterId }) => fromClusterId === former) === true;
}

/**
 * Creates a join token. Its text names this host first, with its current listening addresses, because its record may be
 * outdated after a change of address. The other servers follow.
 */
export async function createToken(
  shell: LoopShell,
  self: { readonly id: number; readonly addresses: readonly string[] },
  request: { role?: HostRole; ttlSeconds: number },
  options: RequestOptions,
): Promise<{ token: string; id: string; expiresAtMs: number }> {
  const { cluster } = shell.state;
  if (cluster === undefined)
    throw new N3xError(ERROR_CODES.notInitialised, 'this host has no state yet: try again in a moment');
  const token = makeToken(randomBytes(TOKEN_RANDOM_BYTES), cluster.id, tokenAddresses(shell.state, self));
  const expiresAtMs = Date.now() + request.ttlSeconds * 1000;
  await shell.command(
    {
      type: 'tokenCreate',
      id: token.id,
      secretHash: hashTokenSecret(token.secret),
      expiresAtMs,
      ...(request.role === undefined ? {} : { role: request.role }),
    },
    options,
  );
  return { token: encodeToken(token), id: token.id, expiresAtMs };
}

/**
 * Chooses the addresses for a join token. The best address of each member comes first, beginning with this host and
 * then reachable voters. Their other addresses follow, up to the limit. Confined hosts are left out: they cannot admit
 * anybody, and must not see the token's secret.
 */
export function tokenAddresses(
  state: ClusterState,
  self: { readonly id: number; readonly addresses: readonly string[] },
): { address: string; peerId: string }[] {
  // Lowest first: this host, reachable voters, other reachable hosts, the rest.
  const rank = (id: number, membership: string, reachable: boolean): number =>
    id === self.id ? 0 : membership === 'voter' && reachable ? 1 : reachable ? 2 : 3;
  const members = [...state.hosts()]
    .filter(({ id, membership, addresses }) => id === self.id || (membership !== 'lost' && addresses.length > 0))
    .filter(({ id, removed }) => id === self.id || (removed === undefined && !isConfined(state, id)))
    .sort((a, b) => rank(a.id, a.membership, a.reachable) - rank(b.id, b.membership, b.reachable) || a.id - b.id)
    .slice(0, MAX_TOKEN_MEMBERS)
    .map(({ id, addresses, peerId }) => ({ addresses: id === self.id ? self.addresses : addresses, peerId }));
  const addressesByRound = Array.from({ length: MAX_TOKEN_ADDRESSES }, (_, nth) =>
    members.flatMap(({ addresses, peerId }) => addresses.slice(nth, nth + 1).map((address) => ({ address, peerId }))),
  );
  return addressesByRound.flat().slice(0, MAX_TOKEN_ADDRESSES);
}
