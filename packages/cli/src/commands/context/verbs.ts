/** The `context` verbs that work without contacting a cluster. */
import { parseKey } from '@n3x/core/api/key-text';
import { addressesOf } from '../../contexts/addresses.ts';
import { findContext, readContexts } from '../../contexts/file.ts';
import type { ContextFile, SavedContext } from '../../contexts/schema.ts';
import { changeContexts, requireFreeName, withContext, withoutContext } from '../../contexts/store.ts';
import { chooseTarget, TARGET_VARIABLES } from '../../contexts/target.ts';
import type { Context } from '../../invocation/context.ts';
import { endpointFields } from '../../output/access-text.ts';
import { type Column, renderFields, renderTable } from '../../output/table.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';

/**
 * Returns the fields of a context that may be shown. They are listed explicitly, so that the secret key is never
 * printed.
 */
function viewOf(file: ContextFile, saved: SavedContext) {
  const { name, cluster, principal, project, url, pins, caFile, endpoints, lastUrl } = saved;
  const keyId = parseKey(saved.key ?? '')?.id;
  const current = file.current === name;
  return { name, current, cluster, principal, keyId, project, url, pins, caFile, endpoints, lastUrl };
}

/** The context that the user names, or else the current one. */
export function selectedContext({ options, terminal }: Context, file: ContextFile, given?: string): SavedContext {
  const name = given ?? options.context ?? (terminal.env.N3X_CONTEXT || file.current);
  if (name === undefined) throw new UsageError('no context is current: name one from "n3xctl context list"');
  return findContext(file, name);
}

/** Shows the result of a change. */
export function showChange(context: Context, file: ContextFile, name: string, outcomeText: string): Promise<void> {
  const text = () => `context ${name}: ${outcomeText}\n`;
  return context.show(viewOf(file, findContext(file, name)), { names: [name], text });
}

/** Warns if an environment variable or a local n3xd will take precedence over the current context. */
export function warnIfOverridden(context: Context, name: string): void {
  const { env, cwd } = context.terminal;
  // Find a variable that chooses the cluster. N3X_CONTEXT does no harm if it names this context.
  const variable = TARGET_VARIABLES.find((one) => env[one] && (one !== 'N3X_CONTEXT' || env[one] !== name));
  if (variable !== undefined) context.tell(`${variable} overrides the current context: unset it`);
  else if (!env.N3X_CONTEXT && chooseTarget({ env: {}, cwd }, {}).type === 'local') {
    context.tell(`the n3xd on this machine takes precedence: use --context ${name}, or set N3X_CONTEXT`);
  }
}

export async function list(context: Context): Promise<void> {
  const file = readContexts(context.terminal.env);
  const items = file.contexts.map((saved) => viewOf(file, saved));
  const columns: Column<(typeof items)[number]>[] = [
    { head: 'NAME', cell: ({ name }) => name },
    { head: 'CURRENT', cell: ({ current }) => (current ? 'yes' : '-') },
    { head: 'CLUSTER', cell: ({ cluster }) => cluster?.name ?? '-' },
    { head: 'PRINCIPAL', cell: ({ principal }) => principal ?? '-' },
    { head: 'PROJECT', cell: ({ project }) => project ?? '-' },
    { head: 'URL', cell: (one) => addressesOf(one)[0]?.url ?? '-' },
  ];
  await context.show(
    { items },
    { names: items.map(({ name }) => name), text: () => renderTable(columns, items, false) },
  );
  if (file.current !== undefined) warnIfOverridden(context, file.current);
}

/** `context show [NAME]`. */
export async function show(context: Context, [name]: readonly string[]): Promise<void> {
  const file = readContexts(context.terminal.env);
  const view = viewOf(file, selectedContext(context, file, name));
  const fields = renderFields([
    ['Name', `${view.name}${view.current ? ' (current)' : ''}`],
    ['Cluster', view.cluster && `${view.cluster.name} (${view.cluster.id})`],
    ['Principal', view.principal],
    ['Key', view.keyId],
    ['Project', view.project],
    ['URL', view.url],
    ['Pins', view.pins.join(',')],
    ['CA file', view.caFile],
    ...endpointFields(view.endpoints),
  ]);
  await context.show(view, { names: [view.name], text: () => fields });
}

/** `context use NAME`. */
export async function use(context: Context, [name = '']: readonly string[]): Promise<void> {
  const after = await changeContexts(context.terminal.env, (file) => ({
    ...file,
    current: findContext(file, name).name,
  }));
  await showChange(context, after, name, 'current');
  warnIfOverridden(context, name);
}

/** `context rename OLD NEW`. */
export async function rename(context: Context, [old = '', name = '']: readonly string[]): Promise<void> {
  const after = await changeContexts(context.terminal.env, (file) => {
    const saved = findContext(file, old);
    requireFreeName(file, name);
    const current = file.current === old ? name : file.current;
    return { ...withContext(withoutContext(file, old), { ...saved, name }), current };
  });
  await showChange(context, after, name, `renamed from ${old}`);
}

/** `context delete NAME`. */
export async function remove(context: Context, [name = '']: readonly string[]): Promise<void> {
  const { env } = context.terminal;
  const id = parseKey(findContext(readContexts(env), name).key ?? '')?.id;
  await changeContexts(env, (file) => withoutContext(file, name));
  await context.show({ name, changed: true }, { names: [name], text: () => `context ${name}: removed\n` });
  if (id !== undefined) context.tell(`this does not revoke its key: n3xctl key revoke ${id}`);
}
