/** The scope of a role. Only the command line decides it, because a default project is easy to forget. */
import { type Grant, grantSchema } from '@n3x/core/model/user/role';
import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';

/** The flag for the whole cluster. `--project` is a global flag. */
export interface ScopeFlags {
  readonly cluster?: true;
}

/** The value of `--project`. Throws `UsageError` if it is empty, or contradicts `--cluster`. */
export function namedProject({ options: { project } }: Context, { cluster }: ScopeFlags): string | undefined {
  if (project === '') throw new UsageError('--project is empty: name a project, or use --cluster');
  if (project !== undefined && cluster === true) throw new UsageError('use either --project or --cluster');
  return project;
}

/** The grant that the command line means. Throws `UsageError` if it could mean two. */
export function grantOf(context: Context, role: string, flags: ScopeFlags): Grant {
  const project = namedProject(context, flags);
  const isOpen = project === undefined && flags.cluster !== true && role !== 'admin';
  const usual = isOpen ? context.chosenProject : undefined;
  if (usual !== undefined) {
    throw new UsageError(`say where the role ${role} applies: --project ${usual}, or --cluster for the whole cluster`);
  }
  const parsed = grantSchema.safeParse({ role, ...(project === undefined ? {} : { project }) });
  if (parsed.success) return parsed.data;
  throw new UsageError(parsed.error.issues.map(({ message }) => message).join('; '));
}
