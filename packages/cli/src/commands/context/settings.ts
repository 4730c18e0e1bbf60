/** `context create` and `context set`. */

import { resolve } from 'node:path';
import type { Whoami } from '@n3x/core/api/user-schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { nearest } from '@n3x/core/base/near-miss';
import { readContexts } from '../../contexts/file.ts';
import { onlyProject, pinsOf, refreshed } from '../../contexts/refresh.ts';
import type { SavedContext } from '../../contexts/schema.ts';
import { changeContexts, requireFreeName, withContext } from '../../contexts/store.ts';
import type { Context } from '../../invocation/context.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { DEFAULT_PROJECT } from '../../sdk/requests/project-name.ts';
import { isSshUrl, parseKeyText, parsePins, parseUrl, readCaFile } from '../../sdk/requests/remote.ts';
import { readInput } from '../../terminal/text-input.ts';
import { selectedContext, showChange, warnIfOverridden } from './verbs.ts';

/** Time limit in ms for the first connection with ssh, which may ask about the host's key. */
const FIRST_SSH_MS = 120_000;
/** Time limit in ms for checking a project. */
const CHECK_MS = 5_000;
/** The value that removes a setting. */
const NONE = 'none';

/**
 * Flags that say how to reach a cluster. A pin is the hash of a host's TLS key, which n3xctl trusts instead of a CA.
 */
export interface ConnectionFlags {
  readonly url?: string | undefined;
  readonly pin?: string | undefined;
  readonly caFile?: string | undefined;
}

/** The context with the flags and `--project` applied. Throws `UsageError`. */
export function withFlags(context: Context, before: SavedContext, { url, pin, caFile }: ConnectionFlags): SavedContext {
  let saved = before;
  if (url !== undefined) {
    // A first URL inherits the pins of the cluster's known endpoints.
    const pins = before.url === undefined ? pinsOf(before.endpoints) : before.pins;
    saved = url === NONE ? { ...saved, url: undefined, pins: [] } : { ...saved, url: parseUrl('--url', url), pins };
  }
  const isSsh = isSshUrl(saved.url ?? '');
  if (isSsh !== isSshUrl(before.url ?? '')) {
    throw new UsageError(
      `--url: this context needs an ${isSsh ? 'https' : 'ssh'}:// URL: "n3xctl context create" adds another one`,
    );
  }
  if (isSsh && (pin ?? caFile) !== undefined)
    throw new UsageError('--pin and --ca-file are for https://: leave them out');
  if (pin !== undefined) {
    if (saved.url === undefined) throw new UsageError('--pin belongs to a URL: give --url too');
    saved = pin === NONE ? { ...saved, pins: [] } : { ...saved, pins: parsePins('--pin', pin), caFile: undefined };
  }
  if (caFile !== undefined) {
    saved = { ...saved, caFile: caFile === NONE ? undefined : resolve(context.terminal.cwd, caFile) };
    if (saved.caFile !== undefined) readCaFile(saved.caFile);
  }
  if (context.options.project === undefined) return saved;
  return { ...saved, project: context.project === DEFAULT_PROJECT ? undefined : context.project };
}

/**
 * Completes a new context with the cluster's answer to `whoami`: the cluster, the principal and the default project.
 */
export function withWhoami(
  context: Context,
  saved: SavedContext,
  me: Whoami,
  lastUrl: string | undefined,
): SavedContext {
  const project = context.options.project === undefined ? onlyProject(me) : saved.project;
  return { ...refreshed(saved, me.cluster, lastUrl), principal: me.principal, project };
}

async function readKey({ terminal }: Context): Promise<string> {
  if (terminal.env.N3X_TOKEN) return parseKeyText('N3X_TOKEN', terminal.env.N3X_TOKEN);
  return parseKeyText('standard input', await readInput(terminal, '-', 'key'));
}

/** `context create NAME URL`. It stores only a context that works. */
export async function add(
  context: Context,
  [name = '', text = '']: readonly string[],
  flags: ConnectionFlags,
): Promise<void> {
  const { env } = context.terminal;
  requireFreeName(readContexts(env), name);
  const url = parseUrl('the URL', text);
  const isSsh = isSshUrl(url);
  // Take the pin or CA file from the environment, unless a flag names one or ssh needs none.
  const hasTrust = isSsh || (flags.pin ?? flags.caFile) !== undefined;
  const trust = hasTrust ? flags : { pin: env.N3X_PIN || undefined, caFile: env.N3X_CA_FILE || undefined };
  let saved = withFlags(context, { name, url, pins: [], endpoints: [], refreshedAtMs: 0 }, trust);
  if (!isSsh) saved = { ...saved, key: await readKey(context) };
  const client = context.clientFor(saved);
  try {
    const me = await client.call('whoami', {
      deadline: isSsh ? context.deadline(FIRST_SSH_MS) : context.requestDeadline(),
    });
    saved = withWhoami(context, saved, me, client.answeredBy);
  } catch (error) {
    // Accept a host without a cluster, because `cluster init` can be run through the context.
    if (!(error instanceof N3xError) || error.code !== ERROR_CODES.notInitialised) throw error;
  }
  const after = await changeContexts(env, (file) => {
    requireFreeName(file, name);
    return { ...withContext(file, saved), current: file.current ?? name };
  });
  const what = saved.cluster === undefined ? 'a host without a cluster' : `cluster ${saved.cluster.name}`;
  await showChange(context, after, name, `added, for ${what}`);
  if (after.current === name) warnIfOverridden(context, name);
  else context.tell(`the current context is still ${after.current}: n3xctl context use ${name}`);
}

/** Throws `N3X_NOT_FOUND` unless the user sees the project. It only warns if the cluster cannot tell. */
async function checkProject(context: Context, saved: SavedContext): Promise<void> {
  const { project } = saved;
  if (context.options.project === undefined || project === undefined) return;
  let names: string[];
  try {
    const { items } = await context.clientFor(saved).call('listProjects', { deadline: context.deadline(CHECK_MS) });
    names = items.map(({ name }) => name);
  } catch (error) {
    if (!(error instanceof ConnectionError || error instanceof N3xError)) throw error;
    return context.warn([`could not check that project ${project} exists: ${error.message}`]);
  }
  if (names.includes(project)) return;
  const suggestion = nearest(project, names);
  const hint = suggestion === undefined ? '"n3xctl project list" shows yours' : `did you mean ${suggestion}?`;
  throw new N3xError(ERROR_CODES.notFound, `project ${project} does not exist, or you may not see it: ${hint}`);
}

/** `context set [NAME]`. */
export async function set(context: Context, [given]: readonly string[], flags: ConnectionFlags): Promise<void> {
  if ((flags.url ?? flags.pin ?? flags.caFile ?? context.options.project) === undefined) {
    throw new UsageError('nothing to set: give --project, --url, --pin or --ca-file');
  }
  const before = selectedContext(context, readContexts(context.terminal.env), given);
  await checkProject(context, withFlags(context, before, flags));
  const after = await changeContexts(context.terminal.env, (file) =>
    withContext(file, withFlags(context, selectedContext(context, file, given), flags)),
  );
  await showChange(context, after, selectedContext(context, after, given).name, 'set');
}
