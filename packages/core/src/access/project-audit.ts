/**
 * Filters and redacts audit lines for the owner of one project. Stored lines never change, so this happens when they
 * are read.
 */
import { findProject } from '../machine/project/find.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { SOCKET_PRINCIPAL } from '../model/user/actor.ts';
import type { AuditLine } from '../model/user/audit.ts';
import { rolesIn } from '../model/user/role.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { HIDDEN } from './hidden-names.ts';

type Request = Extract<AuditLine, { type: 'change' | 'access' }>;
type Change = Extract<AuditLine, { type: 'change' }>;

/**
 * Commands whose audit line names a VM as its object, but records the project of the volume or backup. The two projects
 * can differ.
 */
const INTO_A_VM: ReadonlySet<string> = new Set(['volumeAttach', 'backupRestore']);

/** The project of a step of an apply, which the log has as `COMMAND:NAME`. Objects of the cluster have none. */
function projectOfStep(step: string): string | undefined {
  const [command = '', name = ''] = step.split(':');
  if (/^(?:vm|volume|image|backupSchedule)/.test(command)) return projectOf(name);
  return command.startsWith('project') ? name : undefined;
}

/** The projects of the objects that a change names. */
function projectsNamed({ command, object, fields = [], project }: Change): (string | undefined)[] {
  if (command === 'collectionApply') return fields.map(projectOfStep);
  return [INTO_A_VM.has(command) && object !== undefined ? projectOf(object) : project];
}

/** Whether a request concerns a project. One request can concern several. */
export function concernsProject(line: Request, project: string): boolean {
  return line.project === project || (line.type === 'change' && projectsNamed(line).includes(project));
}

/** Whether the sender of a request now has a role in the project. The socket always counts as having one. */
function hasRole(state: ClusterState, { principal, user, key }: Request, project: string): boolean {
  const grant = state.table('key').get(key)?.grant;
  const ofUser = principal === user ? state.table('user').get(user)?.grants : undefined;
  return principal === SOCKET_PRINCIPAL || rolesIn(ofUser ?? (grant ? [grant] : []), project).length > 0;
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
  if (line.type === 'gap' || line.type === 'lost') return line;
  const found = findProject(state, project);
  if (found === undefined || !concernsProject(line, project)) return undefined;
  const isEarlier =
    line.type === 'change' && found.createdIndex !== undefined
      ? line.index < found.createdIndex
      : atMs < found.createdAtMs;
  if (isEarlier) return undefined;
  const { v, time, principal, user, key, via, action, object, code } = line;
  const isNamed = line.outcome !== 'refused' || hasRole(state, line, project);
  const who = isNamed ? { principal, user, key } : { principal: HIDDEN };
  const common = { v, time, ...who, via, action, object, project, code };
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
    // Clients choose it freely, and its prefix identifies the caller.
    requestId: HIDDEN,
    object: projectsNamed(line).every((one) => one === project) ? object : HIDDEN,
    fields: command === 'collectionApply' ? fields?.filter((step) => projectOfStep(step) === project) : fields,
  };
}
