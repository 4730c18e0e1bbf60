/** Generates the Cedar schema and the Cedar policies that express the built-in actions and roles. */
import type { SubjectKind } from '../model/object-kinds.ts';
import { ACTION_GROUPS, ROLE_NAMES, ROLES } from '../model/user/role.ts';
import { ACTIONS } from './actions.ts';

/** The entity type of a kind of resource. Users and keys as resources differ from users and keys as principals. */
export function entityType(kind: SubjectKind): string {
  if (kind === 'user' || kind === 'key') return 'Account';
  return kind === 'vmset' ? 'VmSet' : kind.charAt(0).toUpperCase() + kind.slice(1);
}

/** The kinds of resources that have the attribute `vm`: VMs and their data. */
export const KINDS_WITH_VM: readonly SubjectKind[] = ['backup', 'snapshot', 'vm', 'volume'];

/** The schema that policies must fit. */
export function cedarSchema(): string {
  const types = new Set([...ACTIONS.values()].map(({ resource }) => entityType(resource)));
  const typesWithVm = KINDS_WITH_VM.map(entityType);
  for (const type of ['Project', ...typesWithVm]) types.delete(type);
  return [
    `entity Role enum [${ROLE_NAMES.map((name) => `"${name}"`).join(', ')}];`,
    'entity User, Key in [Role];',
    'entity Project { name: String };',
    `entity ${[...types].sort().join(', ')} in [Project] { name: String };`,
    `entity ${typesWithVm.join(', ')} in [Project] { name: String, vm: String };`,
    'type Request = { via: String, ip: ipaddr };',
    `action ${ACTION_GROUPS.join(', ')};`,
    ...[...ACTIONS].map(
      ([name, { group, resource }]) =>
        `action "${name}" in [${group}] appliesTo { principal: [User, Key], resource: ${entityType(resource)}, context: Request };`,
    ),
    '',
  ].join('\n');
}

/** Returns one Cedar `permit` statement per role, keyed by the policy id `role:NAME`. */
export function rolePolicies(): Record<string, string> {
  return Object.fromEntries(
    ROLE_NAMES.map((name) => {
      const actions = [...ROLES[name].groups, ...ROLES[name].actions].map((one) => `Action::"${one}"`).join(', ');
      return [`role:${name}`, `permit(principal in Role::"${name}", action in [${actions}], resource);`];
    }),
  );
}
