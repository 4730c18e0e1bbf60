/** Roles, and grants of roles. This table is the only definition of the built-in roles. */
import { z } from 'zod';
import { projectNameSchema } from '../vm/vm-name.ts';

/**
 * Groups of actions. `own` manages the caller's keys; `read` views objects; `operate` starts, stops, moves and logs in;
 * `write` creates, changes and deletes objects; `reveal` shows secrets; `govern` manages hosts and other users.
 */
export const ACTION_GROUPS = ['own', 'read', 'operate', 'write', 'reveal', 'govern'] as const;
export type ActionGroup = (typeof ACTION_GROUPS)[number];

/** The action of giving a VM something that its project has not approved. It leads to root on the hosts. */
export const PRIVILEGED = 'vm.privileged';

/** The action of giving a VM user networking, whose connections come from the host itself. */
export const USER_NETWORKING = 'vm.usernet';

/** The names of the roles, from the weakest to the strongest. */
export const ROLE_NAMES = ['viewer', 'operator', 'deploy', 'member', 'owner', 'privileged', 'admin'] as const;
export type RoleName = (typeof ROLE_NAMES)[number];

/** What a role allows. */
export interface Role {
  readonly summary: string;
  readonly groups: readonly ActionGroup[];
  /** Single actions in addition to the groups. */
  readonly actions: readonly string[];
  /** The other roles whose permissions this role includes in full. */
  readonly includes: readonly RoleName[];
}

/** The built-in roles. */
export const ROLES: Readonly<Record<RoleName, Role>> = {
  viewer: { summary: 'reads objects and build logs', groups: ['own', 'read'], actions: [], includes: [] },
  operator: {
    summary: 'reads; starts, stops and moves VMs; opens consoles',
    groups: ['own', 'read', 'operate'],
    actions: [],
    includes: ['viewer'],
  },
  deploy: {
    summary: 'reads; creates and updates VMs from approved sources',
    groups: ['own', 'read'],
    actions: [
      'vm.apply',
      'vm.create',
      'vm.update',
      'vm.rollback',
      'vmset.create',
      'vmset.update',
      'vmset.rollback',
      'vmset.scale',
      USER_NETWORKING,
    ],
    includes: ['viewer'],
  },
  member: {
    summary: 'operates and deploys; deletes VMs; changes volumes and secrets',
    groups: ['own', 'read', 'operate', 'write'],
    actions: [],
    includes: ['viewer', 'operator', 'deploy'],
  },
  owner: {
    summary: 'a member who also reveals secrets, grants roles and reads the audit log, in one project',
    groups: ['own', 'read', 'operate', 'write', 'reveal'],
    actions: ['user.list', 'user.grant', 'user.revoke', 'cluster.audit'],
    includes: ['viewer', 'operator', 'deploy', 'member'],
  },
  privileged: {
    summary: 'a member who may use any flake, module and network, and so can become root on the hosts',
    groups: ['own', 'read', 'operate', 'write'],
    actions: [PRIVILEGED],
    includes: ['viewer', 'operator', 'deploy', 'member'],
  },
  admin: {
    summary: 'does everything, and so can become root on the hosts',
    groups: ACTION_GROUPS,
    actions: [],
    includes: ['viewer', 'operator', 'deploy', 'member', 'owner', 'privileged'],
  },
};

/** A role in one project. Without a project it applies to all projects, and to hosts, networks, locks and rollouts. */
export const grantSchema = z
  .strictObject({ role: z.enum(ROLE_NAMES), project: projectNameSchema.optional() })
  .refine(
    ({ role, project }) => role !== 'admin' || project === undefined,
    'the role admin applies to the whole cluster: use the role owner for one project',
  )
  .refine(
    ({ role, project }) => role !== 'owner' || project !== undefined,
    'the role owner applies to one project: name the project',
  );
/** A role in one project, or in the whole cluster. */
export type Grant = z.infer<typeof grantSchema>;

/** The roles that apply in a project, or to the cluster itself. */
export function rolesIn(grants: readonly Grant[], project: string | undefined): RoleName[] {
  return grants.filter((one) => one.project === undefined || one.project === project).map(({ role }) => role);
}

/** Whether the holder of `grants` already has everything that `grant` gives. */
export function covers(grants: readonly Grant[], { role, project }: Grant): boolean {
  return rolesIn(grants, project).some((held) => held === role || ROLES[held].includes.includes(role));
}

/** A grant as text, such as `member in project shop`. */
export function grantText({ role, project }: Grant): string {
  return `${role} in ${project === undefined ? 'the whole cluster' : `project ${project}`}`;
}
