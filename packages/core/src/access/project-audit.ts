/**
 * Filters and redacts audit lines for the owner of one project. Stored lines never change, so this happens when they
 * are read.
 */

import { HIDDEN } from '../base/hidden.ts';
import { findProject } from '../machine/project/find.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { SOCKET_PRINCIPAL } from '../model/user/actor.ts';
import type { AuditLine, RequestLine } from '../model/user/audit.ts';
import { rolesIn } from '../model/user/role.ts';
import { projectOf } from '../model/vm/vm-name.ts';

type ChangeLine = Extract<AuditLine, { type: 'change' }>;

/**
 * Commands whose audit line names a VM as its object, but records the project of the volume or backup. The two projects
 * can differ.
 */
const CROSS_PROJECT_COMMANDS: ReadonlySet<string> = new Set(['volumeAttach', 'backupRestore']);

/**
 * Returns the project of one step of `n3xctl apply`, which the audit log records as `COMMAND:NAME`. Objects of the
 * whole cluster have no project.
 */
function projectOfStep(step: string): string | undefined {
  const [command = '', name = ''] = step.split(':');
  if (/^(?:vm|volume|image|backupSchedule)/.test(command)) return projectOf(name);
  return command.startsWith('project') ? name : undefined;
}

/** The projects of the objects that a change names. */
function projectsNamed({ command, object, fields = [], project }: ChangeLine): (string | undefined)[] {
  if (command === 'collectionApply') return fields.map(projectOfStep);
  return [CROSS_PROJECT_COMMANDS.has(command) && object !== undefined ? projectOf(object) : project];
}

/** Whether a request concerns a project. One request can concern several. */
export function concernsProject(line: RequestLine, project: string): boolean {
  return line.project === project || (line.type === 'change' && projectsNamed(line).includes(project));
}

/** Whether the object in `about` belongs to the project. For a key, `of` is a user, and for all else a VM. */
function isInProject({ command, about, project: own }: ChangeLine, project: string): boolean {
  return (command === 'keyRevoke' ? own : projectOf(about?.of ?? '')) === project;
}

/** Whether the sender of a request now has a role in the project. The socket always counts as having one. */
function hasRole(state: ClusterState, { principal, user, key }: RequestLine, project: string): boolean {
  const grant = state.table('key').get(key)?.grant;
  const userGrants = principal === user ? state.table('user').get(user)?.grants : undefined;
  return principal === SOCKET_PRINCIPAL || rolesIn(userGrants ?? (grant ? [grant] : []), project).length > 0;
}

/**
 * Redacts a line for the owner of a project. Returns undefined if the line belongs to another project, or to an earlier
 * project with the same name. The result omits addresses, policies and objects of other projects, and hides a refused
 * caller who has no role in the project. `atMs` is the line's time.
 */
export function lineOfProject(
  state: ClusterState,
  project: string,
  line: AuditLine,
  atMs: number,
): AuditLine | undefined {
  // These lines only say that other lines are missing, so every owner may see them.
  if (line.type === 'gap' || line.type === 'lost') return line;
  const projectRecord = findProject(state, project);
  if (projectRecord === undefined || !concernsProject(line, project)) return undefined;
  // Compare log indexes if both are known, and otherwise times.
  const predatesProject =
    line.type === 'change' && projectRecord.createdIndex !== undefined
      ? line.index < projectRecord.createdIndex
      : atMs < projectRecord.createdAtMs;
  if (predatesProject) return undefined;
  const { v, time, principal, user, key, via, action, operation, object, code } = line;
  const showsCaller = line.outcome !== 'refused' || hasRole(state, line, project);
  const who = showsCaller ? { principal, user, key } : { principal: HIDDEN };
  const common = { v, time, ...who, via, action, operation, object, project, code };
  if (line.type === 'access') return { ...common, type: 'access', host: line.host, outcome: line.outcome };
  const { type, host, index, command, outcome, fields, grant, newKey } = line;
  return {
    ...common,
    type,
    host,
    index,
    command,
    outcome,
    grant,
    newKey,
    about: isInProject(line, project) ? line.about : undefined,
    // Clients choose the request id freely, and its prefix identifies the caller.
    requestId: HIDDEN,
    object: projectsNamed(line).every((one) => one === project) ? object : HIDDEN,
    fields: command === 'collectionApply' ? fields?.filter((step) => projectOfStep(step) === project) : fields,
  };
}
