/** Lists the actions that roles and policies can allow, such as `vm.create`. They are derived from the route table. */
import type { Access, Route } from '../api/route.ts';
import { ROUTES } from '../api/routes.ts';
import { assert } from '../base/assert.ts';
import { OBJECT_KINDS, type SubjectKind } from '../model/object-kinds.ts';
import { type ActionGroup, PRIVILEGED, ROLES, type RoleName, USER_NETWORKING } from '../model/user/role.ts';

/** An action that needs a role. */
export interface Action {
  /** The class of actions that it belongs to, such as `read` or `write`. Roles allow whole groups. */
  readonly group: ActionGroup;
  readonly resource: SubjectKind;
  /** Whether a grant in one project can allow it. */
  readonly inProject: boolean;
}

/** The name of a route's action, such as `vm.create`. */
export function actionName({ resource, verb }: Access): string {
  return `${resource}.${verb}`;
}

function collectActions(): Map<string, Action> {
  const actions = new Map<string, Action>([
    // These two have no route. The content of a request, such as a VM's spec, requires them.
    [PRIVILEGED, { group: 'govern', resource: 'vm', inProject: true }],
    [USER_NETWORKING, { group: 'write', resource: 'vm', inProject: true }],
  ]);
  for (const { access } of Object.values<Route>(ROUTES)) {
    const { action: group, resource } = access;
    // These routes need no role: `open` needs nothing, and `self` only an API key.
    if (group === 'open' || group === 'self') continue;
    const name = actionName(access);
    assert((actions.get(name)?.group ?? group) === group, `${name} is in two groups`);
    const livesInProject =
      'inProject' in OBJECT_KINDS[resource] || ['project', 'volume', 'snapshot'].includes(resource);
    // `anywhere` marks an action for which the permission in any one project is enough.
    const inProject = livesInProject || access.anywhere === true || ROLES.owner.actions.includes(name);
    actions.set(name, { group, resource, inProject });
  }
  return new Map([...actions].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** The actions by name, sorted. */
export const ACTIONS: ReadonlyMap<string, Action> = collectActions();

/** Whether a role allows an action. No role allows an unknown action. */
export function roleAllows(role: RoleName, action: string): boolean {
  const group = ACTIONS.get(action)?.group;
  return group !== undefined && (ROLES[role].groups.includes(group) || ROLES[role].actions.includes(action));
}
