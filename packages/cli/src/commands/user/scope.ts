/**
 * Reads a role's scope, which is one project or the whole cluster. Only the command line decides it, because a default
 * project is easy to forget.
 */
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

/**
 * Builds the grant from `role` and the flags. Throws `UsageError` if the scope is ambiguous: the user has a default
 * project, but gave neither `--project` nor `--cluster`.
 */
export function grantOf(context: Context, role: string, flags: ScopeFlags): Grant {
  const project = namedProject(context, flags);
  // The role admin always applies to the whole cluster, so it needs no scope.
  const lacksScope = project === undefined && flags.cluster !== true && role !== 'admin';
  const defaultProject = lacksScope ? context.chosenProject : undefined;
  if (defaultProject !== undefined) {
    throw new UsageError(
      `say where the role ${role} applies: --project ${defaultProject}, or --cluster for the whole cluster`,
    );
  }
  const parsed = grantSchema.safeParse({ role, ...(project === undefined ? {} : { project }) });
  if (parsed.success) return parsed.data;
  throw new UsageError(parsed.error.issues.map(({ message }) => message).join('; '));
}
