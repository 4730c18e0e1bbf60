/** Decides whether a principal may do an action. */
import { ERROR_CODES, N3xError } from '../base/errors.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { type Grant, grantText, ROLE_NAMES, type RoleName, rolesIn } from '../model/user/role.ts';
import { principalOf } from '../model/user/user.ts';
import { roleAllows } from './actions.ts';

/** An authenticated identity: the id of an API key, or the user whose rights an additional socket has. */
export type Identity = { readonly key: string } | { readonly user: string };

/** A holder of grants: a user, or a machine key (the API key of a program, with a grant of its own). */
export interface Holder {
  readonly type: 'User' | 'Key';
  readonly name: string;
  readonly grants: readonly Grant[];
}

/** An identity, resolved against the cluster state. */
export interface Principal {
  /** A user, or `key:NAME`. */
  readonly name: string;
  /** The user, or the user whom the key belongs to. */
  readonly user?: string;
  /** The id of the API key. */
  readonly key?: string;
  /**
   * Every holder must be allowed the action: first a machine key, then its user. An invitation has no holders, and may
   * do nothing.
   */
  readonly holders: readonly Holder[];
}

/**
 * A permission that a request requires: an action on an object. Without a project it concerns the whole cluster.
 * Without a name it concerns all objects of its kind.
 */
export interface Need {
  readonly action: string;
  readonly project?: string | undefined;
  readonly name?: string | undefined;
  /** The VM of a volume, a snapshot or a backup job. Default: `name`. */
  readonly vm?: string | undefined;
  /**
   * Other names by which a policy may match the object. A policy can forbid by any alias, but permit only by the first,
   * the object's id.
   */
  readonly aliases?: readonly string[];
  /** Why the request needs it, if that is not obvious. */
  readonly because?: string;
  /**
   * Set if the name and the project were looked up in the state, and did not come from the request. A refusal then
   * names only the object's id.
   */
  readonly isLookedUp?: true;
  /** Set if the permission in any one project would be enough. */
  readonly isAnywhere?: true;
}

/** A decision, with the roles (`role:NAME`) and policies behind it. */
export interface Decision {
  readonly allowed: boolean;
  readonly policies: readonly string[];
}

/** Decides for one holder, whose `roles` apply to the object. */
export type Evaluate = (holder: Holder, roles: readonly RoleName[], need: Need) => Decision;

/** Decides by the roles alone. Cedar gives the same answers while the cluster has no policies. */
export const byRoles: Evaluate = (_holder, roles, { action }) => {
  const policies = roles.filter((role) => roleAllows(role, action)).map((role) => `role:${role}`);
  return { allowed: policies.length > 0, policies };
};

/**
 * Resolves an identity to its principal. Returns undefined if the key is revoked or expired, or the user is deleted or
 * disabled. `nowMs` is the wall clock.
 */
export function findPrincipal(state: ClusterState, identity: Identity, nowMs: number): Principal | undefined {
  if ('user' in identity) {
    const user = state.table('user').get(identity.user);
    if (user === undefined || user.disabled) return undefined;
    return { name: user.name, user: user.name, holders: [{ type: 'User', name: user.name, grants: user.grants }] };
  }
  const key = state.table('key').get(identity.key);
  if (key === undefined || key.expiresAtMs <= nowMs) return undefined;
  const owner = key.user === undefined ? { holders: [] } : findPrincipal(state, { user: key.user }, nowMs);
  if (owner === undefined) return undefined;
  const own: Holder[] = key.grant === undefined ? [] : [{ type: 'Key', name: key.name ?? '', grants: [key.grant] }];
  const holders = key.type === 'invitation' ? [] : [...own, ...owner.holders];
  return { ...owner, name: principalOf(key), key: key.id, holders };
}

/** Decides a need for a principal: all of its holders must be allowed. `refused` is the first holder that was not. */
export function decide({ holders }: Principal, need: Need, evaluate: Evaluate): Decision & { refused?: Holder } {
  const policies = new Set<string>();
  for (const holder of holders) {
    const decision = evaluate(holder, rolesIn(holder.grants, need.project), need);
    if (!decision.allowed) return { ...decision, refused: holder };
    for (const policy of decision.policies) policies.add(policy);
  }
  return { allowed: holders.length > 0, policies: [...policies] };
}

/** A need as text, such as `vm.create on shop.web`. */
export function needText(need: Need): string {
  const { name, project } = revealableParts(need);
  if (name !== undefined) return `${need.action} on ${name}`;
  return project === undefined ? need.action : `${need.action} in project ${project}`;
}

/** Returns the name and the project that a refusal may reveal to the caller. */
function revealableParts({ name, aliases, project, isLookedUp, isAnywhere }: Need): Pick<Need, 'name' | 'project'> {
  if (isLookedUp === true) return { name: aliases?.[0] ?? name };
  return isAnywhere === true ? { name } : { name, project };
}

/** Builds the error for a refused need. It reveals nothing about the object beyond what the request contained. */
export function forbidden(principal: Principal, need: Need, decision: ReturnType<typeof decide>): N3xError {
  const { action, because, isLookedUp } = need;
  const { policies, refused } = decision;
  const { name, project } = revealableParts(need);
  // Suggest the first role that allows the action. The role `owner` is suggested only together with a project.
  const canSuggest = (one: RoleName): boolean => one !== 'owner' || project !== undefined;
  const role = ROLE_NAMES.find((one) => canSuggest(one) && roleAllows(one, action)) ?? 'admin';
  const grantInProject = isLookedUp === true ? `${role} in its project` : grantText({ role, project });
  const suggestedGrant = role === 'admin' ? role : need.isAnywhere === true ? `${role} in a project` : grantInProject;
  // Name the key's user if it is the user who lacks the role.
  const who = refused?.type === 'User' && refused.name !== principal.name ? `its user ${refused.name}` : 'that';
  const why =
    policies.length > 0 ? `policy ${policies.join(', ')} forbids it` : `${who} needs the role ${suggestedGrant}`;
  const message = `${principal.name} may not do ${needText(need)}: ${why}${because === undefined ? '' : `. ${because}`}`;
  const details = {
    principal: principal.name,
    action,
    name,
    project,
    ...(policies.length > 0 ? { policies } : { role }),
  };
  return new N3xError(ERROR_CODES.forbidden, message, { details });
}
