/** Implements `role list` and `role show`, and the top-level commands `grant`, `revoke` and `can`. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { grantText } from '@n3x/core/model/user/role';
import type { Context } from '../../invocation/context.ts';
import { EXIT_CODES, ExitWith } from '../../output/exit-codes.ts';
import { type Column, renderFields, renderTable } from '../../output/table.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';
import { grantOf, namedProject, type ScopeFlags } from './scope.ts';
import { showUserChange } from './verbs.ts';

export async function list(context: Context): Promise<void> {
  const { roles: items } = await context.call('listRoles');
  const columns: Column<(typeof items)[number]>[] = [
    { head: 'NAME', cell: ({ name }) => name },
    { head: 'SUMMARY', cell: ({ summary }) => summary },
  ];
  await context.show(
    { items },
    { names: items.map(({ name }) => name), text: () => renderTable(columns, items, false) },
  );
}

/** `role show ROLE`. */
export async function show(context: Context, [name = '']: readonly string[]): Promise<void> {
  const { roles } = await context.call('listRoles');
  const role = roles.find((one) => one.name === name);
  if (role === undefined) throw new N3xError(ERROR_CODES.notFound, `there is no role ${name}: see "n3xctl role list"`);
  const actions = role.actions.toSorted().map((action) => `  ${action}\n`);
  const fields = renderFields([
    ['Name', name],
    ['Summary', role.summary],
  ]);
  await context.show(role, { names: [name], text: () => `${fields}Actions:\n${actions.join('')}` });
}

/** `grant USER ROLE`. */
export async function grant(
  context: Context,
  [name = '', role = '']: readonly string[],
  flags: ScopeFlags,
): Promise<void> {
  context.refuseStale();
  const body = grantOf(context, role, flags);
  const answer = await context.call('grantRole', { params: { name }, body });
  await showUserChange(context, name, answer, `now ${grantText(body)}`, `unchanged, already ${grantText(body)}`);
}

/** `revoke USER ROLE`. */
export async function revoke(
  context: Context,
  [name = '', role = '']: readonly string[],
  flags: ScopeFlags,
): Promise<void> {
  context.refuseStale();
  const body = grantOf(context, role, flags);
  const answer = await context.call('revokeRole', { params: { name }, body });
  await showUserChange(context, name, answer, `no longer ${grantText(body)}`, `unchanged, was not ${grantText(body)}`);
}

/** `can [USER] ACTION [NAME]`. It resolves the project and the object as the real command would. */
export async function can(
  context: Context,
  args: readonly string[],
  flags: ScopeFlags & { readonly ip?: string },
): Promise<void> {
  // The user is optional, so check whether the first argument is an action. Actions have a dot. Users have none, and
  // keys begin with `key:`.
  const [principal, action, object, ...rest] = /^[^:]*\./.test(args[0] ?? '') ? [undefined, ...args] : args;
  if (action === undefined || rest.length > 0) {
    throw new UsageError('name one action, such as vm.create', 'usage: n3xctl can [user] <action> [name]');
  }
  const project = namedProject(context, flags) ?? (flags.cluster === true ? undefined : context.project);
  const name = object !== undefined && /^(vm|vmset|secret)\./.test(action) ? vmNameIn(context.project, object) : object;
  const query = { principal, action, name, project, ip: flags.ip };
  const answer = await context.call('can', { query });
  await context.show(answer, { names: [], text: () => `${answer.allowed ? 'yes' : 'no'}: ${answer.message}\n` });
  if (!answer.allowed) throw new ExitWith(EXIT_CODES.failed);
}
