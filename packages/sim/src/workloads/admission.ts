/** Authorises a simulated request as the API does in a cluster without policies, using the same code from the core. */
import { byRoles, decide, findPrincipal, type Identity, type Need, type Principal } from '@n3x/core/access/decide';
import { commandNeeds, permitFor, routeNeed } from '@n3x/core/access/needs';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Requester } from '../world/host-clients.ts';

const ROUTE_OF = {
  userCreate: ROUTES.createUser,
  userInvite: ROUTES.inviteUser,
  userSet: ROUTES.setUser,
  userDelete: ROUTES.deleteUser,
  userGrant: ROUTES.grantRole,
  userRevoke: ROUTES.revokeRole,
  keyCreate: ROUTES.createKey,
  keyLogin: ROUTES.login,
  keyRevoke: ROUTES.revokeKey,
  projectCreate: ROUTES.createProject,
  projectSet: ROUTES.setProject,
  projectDelete: ROUTES.deleteProject,
  vmCreate: ROUTES.createVm,
  vmSetPower: ROUTES.startVm,
  vmDelete: ROUTES.deleteVm,
  collectionApply: ROUTES.applyCollection,
  rolloutCreate: ROUTES.createRollout,
} as const;

/** A command whose route is known here. */
export type RoutedCommand = Extract<Command, { type: keyof typeof ROUTE_OF }>;

/** Returns the extra rights that the route's handler demands: only admins may revoke the keys of others. */
function extraNeedsOfHandler(state: ClusterState, { key, name }: Principal, command: Command): Need[] {
  if (command.type !== 'keyRevoke' || command.id === key) return [];
  return state.table('key').get(command.id)?.user === name ? [] : [{ action: 'user.set' }];
}

/**
 * Authorises a command by one host's state and wall clock. Returns the requester with a permit (the facts that `apply`
 * checks again), or undefined when the host refuses.
 */
export function admit(
  state: ClusterState,
  wallMs: number,
  identity: Identity,
  command: RoutedCommand,
): Requester | undefined {
  const principal = findPrincipal(state, identity, wallMs);
  if (principal === undefined) return undefined;
  const { access }: Route = ROUTE_OF[command.type];
  const body = command.type === 'userGrant' || command.type === 'userRevoke' ? command.grant : {};
  const need = routeNeed(access, { params: command, query: {}, body });
  const allows = (one: Need): boolean => decide(principal, one, byRoles).allowed;
  // For an `anywhere` route, the right in any one of the principal's projects is enough. A `self` route needs no right.
  const scopes = access.anywhere === true ? principal.holders.flatMap(({ grants }) => grants) : [need];
  if (access.action !== 'self' && !scopes.some(({ project }) => allows({ ...need, project }))) return undefined;
  const furtherNeeds = [
    ...extraNeedsOfHandler(state, principal, command),
    ...commandNeeds(state, need.action, command),
  ];
  if (!furtherNeeds.every(allows)) return undefined;
  return { principal: principal.name, permit: permitFor(state, principal, command) };
}
