/** Handlers that create, join, restore and leave a cluster, change its settings, and manage join tokens. */

import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { noteFields } from '@n3x/core/model/note';
import { departureNotes } from '@n3x/core/notes/host';
import { tokenView } from '../../views/views.ts';
import type { Call } from '../calls/call.ts';
import { updateSources } from './sources.ts';

/** `POST /v1/cluster/init` */
async function initCluster(call: Call<'initCluster'>): Promise<RouteResult<'initCluster'>> {
  const { clusterId, hostId } = await call.backend.init(call.body.name);
  await call.caller.record();
  return { clusterId, clusterName: call.body.name, hostId, name: call.backend.local().name };
}

/** `POST /v1/cluster/join` */
async function joinCluster(call: Call<'joinCluster'>): Promise<RouteResult<'joinCluster'>> {
  const limits = { timeoutMs: call.timeoutMs, signal: call.signal };
  const { token, abandon } = call.body;
  const { clusterId, hostId, notes = [] } = await call.backend.join(token, { ...limits, abandon });
  await call.caller.record();
  const cluster = call.backend.state()?.cluster;
  // A host that has just joined may still wait for its first snapshot, which contains the cluster's name.
  if (cluster === undefined) {
    try {
      await call.backend.readBarrier(limits);
    } catch (cause) {
      if (!(cause instanceof N3xError)) throw cause;
      const { addresses } = call.backend.local();
      const message = `the cluster accepted this host, but has not reached it yet at ${addresses.join(', ')}: make sure that the other hosts can connect to this address. A slow link may only need more time. Join again with the same token to keep waiting, or cancel the join with "n3xctl cluster leave" on this host`;
      throw new N3xError(cause.code, message, { details: { ...cause.details, outcome: 'unknown' }, cause });
    }
  }
  const { name } = call.backend.local();
  return { clusterId, clusterName: call.stateNow().cluster.name, hostId, name, ...noteFields(notes) };
}

/** `POST /v1/cluster/restore` */
async function restoreCluster(call: Call<'restoreCluster'>): Promise<RouteResult<'restoreCluster'>> {
  const view = await call.backend.restore(call.body, { timeoutMs: call.timeoutMs, signal: call.signal });
  await call.caller.record();
  return view;
}

/** `POST /v1/cluster/leave` */
async function leaveCluster(call: Call<'leaveCluster'>): Promise<RouteResult<'leaveCluster'>> {
  // `stateNow` throws if this host has no state. Skip that check when a host that has joined leaves by itself: it may
  // have no state yet, and leaving is the way out of a join that hangs.
  const { initialised, joining } = call.backend.local();
  if (!(initialised || joining) || call.body.host !== undefined) call.stateNow();
  const state = call.backend.state();
  const notes = state === null ? [] : departureNotes(state, call.body.host ?? call.backend.local().name);
  const { notes: own = [], ...result } = await call.withNameSuggestion(
    call.backend.leave(call.body.host, call.options()),
  );
  // A host can forget its cluster without proposing a command, so write the request to the audit log here.
  if (joining !== undefined || !call.backend.local().initialised) await call.caller.record();
  return { ...result, ...noteFields([...notes, ...own]) };
}

/**
 * Throws `N3X_REFUSED` if the cluster cannot use `address` as its virtual IP: the leader would cut off another machine
 * that has it, or could not take it.
 */
async function assertAddressUsable(call: Call<'setCluster'>, address: string): Promise<void> {
  const state = await call.stateFor('linearizable');
  if (address === state.cluster?.settings.address) return;
  // A host's addresses are multiaddrs, which start like `/ip4/10.0.0.1/`.
  const host = [...state.hosts()].find(({ addresses }) => addresses.some((one) => one.split('/')[2] === address));
  const why =
    host === undefined
      ? await call.backend.networks.addressProblem(address)
      : `host ${host.name} already uses that address`;
  if (why === undefined) return;
  throw new N3xError(
    'N3X_REFUSED',
    `the cluster cannot have the address ${address}: ${why}. It needs a free one in the subnet of the hosts`,
  );
}

/** `POST /v1/cluster/settings` */
async function setCluster(call: Call<'setCluster'>): Promise<RouteResult<'setCluster'>> {
  if (call.body.address) await assertAddressUsable(call, call.body.address);
  return await call.change({ type: 'clusterSet', settings: call.body });
}

/** `GET /v1/tokens` */
function listTokens(call: Call<'listTokens'>): Promise<RouteResult<'listTokens'>> {
  const nowMs = Date.now();
  return call.list(call.query, (state) =>
    [...state.table('token').all()].map((token) => tokenView(state, token, nowMs)),
  );
}

/** `POST /v1/tokens` */
async function createToken(call: Call<'createToken'>): Promise<RouteResult<'createToken'>> {
  // Throws if this host has no cluster state.
  call.stateNow();
  const { role, ttlSeconds } = call.body;
  return await call.backend.createToken(role === undefined ? { ttlSeconds } : { role, ttlSeconds }, call.options());
}

/** `DELETE /v1/tokens/:id` */
function revokeToken(call: Call<'revokeToken'>): Promise<RouteResult<'revokeToken'>> {
  return call.change({ type: 'tokenRevoke', id: call.params.id });
}

/** Handlers for members and tokens, by operation id. */
export const MEMBERSHIP_HANDLERS = {
  initCluster,
  joinCluster,
  restoreCluster,
  leaveCluster,
  setCluster,
  updateSources,
  listTokens,
  createToken,
  revokeToken,
};
