/** Handlers for API keys: invitations, logins, and machine keys (the keys of programs). */

import { findPrincipal, type Principal } from '@n3x/core/access/decide';
import { webUiUrl } from '@n3x/core/access/page-address';
import type { RouteResult } from '@n3x/core/api/routes';
import type { ClusterContact, Whoami } from '@n3x/core/api/user-schemas';
import { N3xError } from '@n3x/core/base/errors';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { UserCommand } from '@n3x/core/machine/user/commands';
import { isConfined } from '@n3x/core/machine/user/guarded';
import { grantText } from '@n3x/core/model/user/role';
import { chosenName, fullKeyName, type Key, keyIdOf, keyIdSchema } from '@n3x/core/model/user/user';
import { type Caller, unauthenticated } from '../../access/caller.ts';
import { keyView } from '../../views/views.ts';
import type { Call } from '../calls/call.ts';
import { unknownObject } from '../calls/unknown-object.ts';
import { grantNotes } from './users.ts';

type AnyCall = Pick<Call, 'backend' | 'caller' | 'command' | 'stateNow' | 'stateAt'>;

const NO_REMOTE_API = 'no server has the remote API turned on: set api.listen in the configuration of one';

/**
 * Returns how clients reach the cluster: the API endpoints of the servers that they may give their keys to. Agents and
 * leaving hosts are left out. This host comes first, then the reachable ones.
 */
function clusterAccess(call: AnyCall): ClusterContact {
  const state = call.stateNow();
  const { hostId } = call.backend.local();
  const servers = [...state.hosts()]
    .filter(
      ({ settings, membership }) => settings.role !== 'agent' && (membership === 'voter' || membership === 'learner'),
    )
    .sort((a, b) => Number(b.id === hostId) - Number(a.id === hostId) || Number(b.reachable) - Number(a.reachable));
  const endpoints = servers.flatMap(({ name, facts }) =>
    facts?.api === undefined ? [] : [{ host: name, ...facts.api }],
  );
  return { id: state.cluster.id, name: state.cluster.name, endpoints, pageUrl: webUiUrl(servers) };
}

/**
 * Describes the caller for `whoami`. `principal` is undefined on the local socket, which has the role admin, or viewer
 * on a confined agent.
 */
function describeCaller(call: AnyCall, principal: Principal | undefined): Whoami {
  const state = call.stateNow();
  const key = state.table('key').get(principal?.key);
  const role = isConfined(state, call.backend.local().hostId) ? 'viewer' : 'admin';
  return {
    principal: principal?.name ?? call.caller.name,
    via: call.caller.arrival.via,
    key: key === undefined ? null : keyView(state, key, Date.now()),
    grants: principal === undefined ? [{ role }] : [...(principal.holders[0]?.grants ?? [])],
    cluster: clusterAccess(call),
  };
}

/** The id of the key that came with the request. */
function callerKeyId({ caller }: AnyCall): string {
  const key = caller.principal()?.key;
  if (key !== undefined) return key;
  throw new N3xError('N3X_INVALID', 'this request has no key: callers on a socket do not log in or out');
}

/** Returns a test for whether a key belongs to the caller. A machine key owns only itself. */
function ownedBy(caller: Caller): (key: Key) => boolean {
  const principal = caller.principal();
  return ({ id, user }) => principal !== undefined && (id === principal.key || user === principal.name);
}

/** Proposes a command that creates an invitation or a key, and answers with that key. */
async function issueKey(
  call: AnyCall,
  command: UserCommand<'userInvite' | 'keyInvite' | 'keyCreate'>,
): Promise<RouteResult<'createKey'>> {
  const { changed, index } = await call.command(command);
  const state = await call.stateAt(index);
  const key = state.table('key').get(keyIdOf(command.secretHash));
  if (key === undefined) throw new N3xError('N3X_CONFLICT', 'the key was created, and has been revoked since');
  const cluster = clusterAccess(call);
  const notesOnGrant = command.type === 'keyInvite' ? [] : grantNotes(command.name, command.grant);
  const notes = [...notesOnGrant, ...(cluster.endpoints.length > 0 ? [] : [NO_REMOTE_API])];
  return { key: keyView(state, key, Date.now()), cluster, notes, changed, index };
}

/** `GET /v1/whoami` */
function whoami(call: Call<'whoami'>): RouteResult<'whoami'> {
  return describeCaller(call, call.caller.principal());
}

/** `POST /v1/users/:name/invite` */
async function inviteUser(call: Call<'inviteUser'>): Promise<RouteResult<'inviteUser'>> {
  await call.stateFor('linearizable');
  if (clusterAccess(call).endpoints.length === 0) {
    const message = `nobody could use the invitation, because ${NO_REMOTE_API}. Or use ssh: \`n3xctl context create NAME ssh://root@HOST\``;
    throw new N3xError('N3X_REFUSED', message);
  }
  const { name } = call.params;
  const { grant } = call.body;
  const user = call.stateNow().table('user').get(name);
  const otherGrants = grant && user?.grants.map(grantText).filter((one) => one !== grantText(grant));
  const notes = [
    ...(user === undefined ? [`user ${name} was created`] : []),
    ...(otherGrants?.length ? [`this login also gets the other roles of ${name}: ${otherGrants.join(', ')}`] : []),
  ];
  const answer = await issueKey(call, { type: 'userInvite', name, ...call.body });
  return { ...answer, notes: [...answer.notes, ...notes] };
}

/** `POST /v1/invitations` */
function inviteSelf(call: Call<'inviteSelf'>): Promise<RouteResult<'inviteSelf'>> {
  return issueKey(call, { type: 'keyInvite', ...call.body });
}

/** `POST /v1/login` */
async function login(call: Call<'login'>): Promise<RouteResult<'login'>> {
  const { index } = await call.command({ type: 'keyLogin', invitation: callerKeyId(call), ...call.body });
  const principal = findPrincipal(await call.stateAt(index), { key: keyIdOf(call.body.secretHash) }, Date.now());
  if (principal === undefined) throw unauthenticated();
  return describeCaller(call, principal);
}

/** `POST /v1/logout` */
function logout(call: Call<'logout'>): Promise<RouteResult<'logout'>> {
  return call.change({ type: 'keyRevoke', id: callerKeyId(call) });
}

/** `GET /v1/keys` */
async function listKeys(call: Call<'listKeys'>): Promise<RouteResult<'listKeys'>> {
  const { caller } = call;
  const isOwn = ownedBy(caller);
  return await call.list(call.query, (state) =>
    [...state.table('key').all()]
      .filter((key) => isOwn(key) || caller.sees('key', key.id))
      .map((key) => keyView(state, key, Date.now())),
  );
}

/** `POST /v1/keys` */
async function createKey(call: Call<'createKey'>): Promise<RouteResult<'createKey'>> {
  const answer = await issueKey(call, { type: 'keyCreate', ...call.body });
  const asked = call.body.name;
  const { name } = answer.key;
  if (name === asked) return answer;
  const note = `the name ${asked} is in use outside its project, so policies and the audit log call it ${name}`;
  return { ...answer, notes: [...answer.notes, note] };
}

/**
 * Finds a key by its id, or by its name among the machine keys that the caller may revoke. Throws `N3X_CONFLICT` if
 * several have the name.
 */
function findKeyToRevoke(state: ClusterState, caller: Caller, name: string): Key | undefined {
  const byId = state.table('key').get(name);
  if (byId !== undefined) return byId;
  const isOwn = ownedBy(caller);
  const found = [...state.table('key').all()]
    .filter((key) => key.type === 'machine' && (chosenName(key) === name || fullKeyName(key) === name))
    .filter((key) => isOwn(key) || caller.allows({ action: 'user.set' }));
  if (found.length < 2) return found[0];
  const which = found.slice(0, 8).map((key) => `${key.id} is ${fullKeyName(key)}`);
  throw new N3xError('N3X_CONFLICT', `key ${name} is ambiguous (${which.join(', ')}): use one of these ids`);
}

/** Requires the right to revoke the keys of others. The refusal does not tell whether such a key exists. */
function requireRevokingOthers(caller: Caller, name: string): void {
  try {
    caller.require({ action: 'user.set' });
  } catch (error) {
    if (!(error instanceof N3xError) || error.code !== 'N3X_FORBIDDEN') throw error;
    const message = `${caller.name} has no key ${name}, and may not revoke the keys of others: \`n3xctl key list\` shows yours. Ask its creator or an admin`;
    throw new N3xError(error.code, message, { details: { ...error.details } });
  }
}

/** `DELETE /v1/keys/:name` */
async function revokeKey(call: Call<'revokeKey'>): Promise<RouteResult<'revokeKey'>> {
  const { name } = call.params;
  const state = await call.stateFor('linearizable');
  const key = findKeyToRevoke(state, call.caller, name);
  if (key === undefined || !ownedBy(call.caller)(key)) requireRevokingOthers(call.caller, name);
  // `require` cannot fail here. It only puts the request into the audit log of the key's project. A former member
  // lacks that right, and may still revoke their own key.
  const inProject = { action: 'key.revoke', name, project: key?.grant?.project };
  if (call.caller.allows(inProject)) call.caller.require(inProject);
  // An id is accepted even if its key is gone, so that a repeated request gets its first answer.
  const id = key?.id ?? keyIdSchema.safeParse(name).data;
  if (id === undefined) throw unknownObject(state, 'key', name);
  return await call.change({ type: 'keyRevoke', id });
}

/** Handlers for keys, by operation id. */
export const KEY_HANDLERS = { whoami, inviteUser, inviteSelf, login, logout, listKeys, createKey, revokeKey };
