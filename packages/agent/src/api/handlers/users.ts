/** Handlers for users and their grants. */
import type { RouteResult } from '@n3x/core/api/routes';
import type { UserCommand } from '@n3x/core/machine/user/commands';
import { covers, type Grant, grantText } from '@n3x/core/model/user/role';
import type { User } from '@n3x/core/model/user/user';
import type { Caller } from '../../access/caller.ts';
import type { Call } from '../calls/call.ts';
import { knownObject } from '../calls/unknown-object.ts';

/** A warning for a grant that leads to root on the hosts. */
export function grantNotes(who: string, grant: Grant | undefined): string[] {
  if (grant?.role !== 'admin' && grant?.role !== 'privileged') return [];
  return [
    `${who} can become root on every host: the role ${grant.role} allows any flake or module, and hosts run parts of them as root`,
  ];
}

/** The owner of a project sees only the grants in it. */
function userView(caller: Caller, user: User): User {
  return { ...user, grants: user.grants.filter(({ project }) => caller.seesIn('user', project)) };
}

/** Proposes a command, and answers with the user after it. */
async function changeUser(
  call: Pick<Call, 'command' | 'stateAt' | 'caller'>,
  command: UserCommand<'userCreate' | 'userSet' | 'userGrant' | 'userRevoke'>,
): Promise<RouteResult<'setUser'>> {
  const { changed, index } = await call.command(command);
  const state = await call.stateAt(index);
  const user = knownObject(state, 'user', command.name);
  return { user: userView(call.caller, user), changed, index, notes: [] };
}

/** `GET /v1/users` */
async function listUsers(call: Call<'listUsers'>): Promise<RouteResult<'listUsers'>> {
  const { caller } = call;
  return await call.list(call.query, (state) =>
    [...state.table('user').all()]
      .map((user) => userView(caller, user))
      .filter(({ name, grants }) => grants.length > 0 || caller.sees('user', name)),
  );
}

/** `GET /v1/users/:name` */
async function getUser(call: Call<'getUser'>): Promise<RouteResult<'getUser'>> {
  const state = await call.stateFor(call.query.consistency);
  return knownObject(state, 'user', call.params.name);
}

/** `POST /v1/users` */
async function createUser(call: Call<'createUser'>): Promise<RouteResult<'createUser'>> {
  const answer = await changeUser(call, { type: 'userCreate', name: call.body.name });
  return answer.changed ? answer : { ...answer, notes: [`user ${call.body.name} exists already`] };
}

/** `POST /v1/users/:name/settings` */
async function setUser(call: Call<'setUser'>): Promise<RouteResult<'setUser'>> {
  return await changeUser(call, { type: 'userSet', name: call.params.name, disabled: call.body.disabled });
}

/** `DELETE /v1/users/:name` */
function deleteUser(call: Call<'deleteUser'>): Promise<RouteResult<'deleteUser'>> {
  return call.change({ type: 'userDelete', name: call.params.name });
}

/** `POST /v1/users/:name/grant` */
async function grantRole(call: Call<'grantRole'>): Promise<RouteResult<'grantRole'>> {
  const { name } = call.params;
  return {
    ...(await changeUser(call, { type: 'userGrant', name, grant: call.body })),
    notes: grantNotes(name, call.body),
  };
}

/** `POST /v1/users/:name/revoke` */
async function revokeRole(call: Call<'revokeRole'>): Promise<RouteResult<'revokeRole'>> {
  const { name } = call.params;
  const answer = await changeUser(call, { type: 'userRevoke', name, grant: call.body });
  if (!answer.changed) {
    const held = answer.user.grants.map(grantText).join(' and ');
    return { ...answer, notes: held === '' ? [] : [`${name} stays ${held}`] };
  }
  // The remaining grants that still include the rights of the revoked one.
  const covering = answer.user.grants.filter((one) => covers([one], call.body));
  return { ...answer, notes: covering.map((one) => `${name} keeps these rights as ${grantText(one)}`) };
}

/** Handlers for users, by operation id. */
export const USER_HANDLERS = { listUsers, getUser, createUser, setUser, deleteUser, grantRole, revokeRole };
