/** Handlers for roles and policies, and for the question whether a principal may do an action. */

import { ACTIONS, roleAllows } from '@n3x/core/access/actions';
import { cedarSchema, rolePolicies } from '@n3x/core/access/cedar-text';
import { findPrincipal, forbidden, type Identity, type Need, needText } from '@n3x/core/access/decide';
import { projectOfObject } from '@n3x/core/access/needs';
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { nearest } from '@n3x/core/base/near-miss';
import { findProject } from '@n3x/core/machine/project/find';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { machineKey } from '@n3x/core/machine/user/key';
import { SOCKET_PRINCIPAL } from '@n3x/core/model/user/actor';
import { ROLE_NAMES, ROLES } from '@n3x/core/model/user/role';
import { POLICY_LANGUAGE } from '@n3x/core/model/user/user';
import { checkPolicy } from '../../access/policy-check.ts';
import type { Call } from '../calls/call.ts';
import { knownObject, unknownObject } from '../calls/unknown-object.ts';

/** Looks up a principal by name: a user, or `key:NAME` for a machine key. Throws if it does not exist. */
function identityOf(state: ClusterState, name: string): Identity {
  if (!name.startsWith('key:')) {
    if (state.table('user').get(name) === undefined) throw unknownObject(state, 'user', name);
    return { user: name };
  }
  const key = machineKey(state, name.slice('key:'.length));
  if (key === undefined) throw unknownObject(state, 'key', name.slice('key:'.length));
  return { key: key.id };
}

/**
 * Returns the permission that a real request for the queried action would need. Throws `N3X_INVALID` for an unknown
 * action.
 */
function queriedPermission({ query: { action, project, name }, caller }: Call<'can'>): Need {
  const actionInfo = ACTIONS.get(action);
  if (actionInfo === undefined) {
    const near = nearest(action, ACTIONS.keys());
    const hint = near === undefined ? '`n3xctl role show admin` lists all' : `did you mean ${near}?`;
    throw new N3xError('N3X_INVALID', `${action} is not an action: ${hint}`);
  }
  if (!actionInfo.inProject) return { action, name };
  // The name of a volume or snapshot does not tell its project, so it must be looked up.
  const kind = actionInfo.resource === 'volume' || actionInfo.resource === 'snapshot' ? actionInfo.resource : undefined;
  const referred = kind && name !== undefined ? caller.referredNeed(action, { kind, ref: name, project }) : undefined;
  if (referred !== undefined) return referred;
  return {
    action,
    name,
    project: (name === undefined ? undefined : projectOfObject(null, actionInfo.resource, name)) ?? project,
  };
}

/** `GET /v1/can` */
async function can(call: Call<'can'>): Promise<RouteResult<'can'>> {
  const { caller, query } = call;
  const state = await call.stateFor('linearizable');
  const need = queriedPermission(call);
  const name = query.principal ?? caller.name;
  if (name !== caller.name) caller.require({ action: 'user.list', project: need.project });
  if (name === SOCKET_PRINCIPAL)
    return { allowed: true, message: 'the socket of a server may do everything', policies: [] };
  const principal = findPrincipal(state, identityOf(state, name), Date.now());
  if (principal === undefined) return { allowed: false, message: `${name} is disabled or has expired`, policies: [] };
  // Assume that another principal would connect through the remote API (TLS).
  const via = name === caller.name ? caller.arrival.via : 'tls';
  const decision = caller.decisionFor(principal, need, { via, ip: query.ip ?? caller.arrival.ip });
  const policies = [...decision.policies];
  const allowedBy = policies
    .map((one) => (one.startsWith('role:') ? one.replace(':', ' ') : `policy ${one}`))
    .join(', ');
  const message = decision.allowed
    ? `${name} may do ${needText(need)}: ${allowedBy} allows it`
    : forbidden(principal, need, decision).message;
  return { allowed: decision.allowed, message, policies };
}

/** `GET /v1/roles` */
function listRoles(): RouteResult<'listRoles'> {
  const actions = [...ACTIONS.keys()];
  return {
    roles: ROLE_NAMES.map((name) => ({
      name,
      summary: ROLES[name].summary,
      actions: actions.filter((action) => roleAllows(name, action)),
    })),
    actions: [...ACTIONS].map(([name, { group }]) => ({ name, group })),
    cedar: { schema: cedarSchema(), policies: `${Object.values(rolePolicies()).join('\n')}\n` },
  };
}

/** `GET /v1/policies` */
async function listPolicies(call: Call<'listPolicies'>): Promise<RouteResult<'listPolicies'>> {
  return await call.list(call.query, (state) => [...state.table('policy').all()]);
}

/** `GET /v1/policies/:name` */
async function getPolicy(call: Call<'getPolicy'>): Promise<RouteResult<'getPolicy'>> {
  const state = await call.stateFor(call.query.consistency);
  return knownObject(state, 'policy', call.params.name);
}

/** Warns about typos that the schema cannot find. A `forbid` for a wrong name protects nothing. */
function unknownNameNotes(state: ClusterState, text: string): string[] {
  const notes = [...text.matchAll(/\b(Project|User)::"([\w.-]{1,64})"/g)].flatMap(([, type = '', name = '']) => {
    const found = type === 'User' ? state.table('user').get(name) : findProject(state, name);
    return found === undefined ? [`the policy names ${type.toLowerCase()} ${name}, which does not exist`] : [];
  });
  return [...new Set(notes)].slice(0, 8);
}

/** `PUT /v1/policies/:name` */
async function setPolicy(call: Call<'setPolicy'>): Promise<RouteResult<'setPolicy'>> {
  const { name } = call.params;
  const { text, check } = call.body;
  await checkPolicy(name, text, call.signal);
  const notes = unknownNameNotes(call.stateNow(), text);
  if (check) return { changed: false, index: call.stateNow().index, notes };
  const { changed, index } = await call.command({ type: 'policySet', name, text, language: POLICY_LANGUAGE });
  await call.stateAt(index);
  if (!call.caller.allows({ action: 'policy.delete', name })) {
    notes.push(`you may no longer delete this policy from here. Root on a server can: n3xctl policy delete ${name}`);
  }
  return { changed, index, notes };
}

/** `DELETE /v1/policies/:name` */
function deletePolicy(call: Call<'deletePolicy'>): Promise<RouteResult<'deletePolicy'>> {
  return call.change({ type: 'policyDelete', name: call.params.name });
}

/** Handlers for roles and policies, by operation id. */
export const POLICY_HANDLERS = { can, listRoles, listPolicies, getPolicy, setPolicy, deletePolicy };
