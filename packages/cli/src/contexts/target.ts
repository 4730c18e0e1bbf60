/**
 * Chooses the cluster that a command talks to. In order of precedence: flags, environment variables, a local socket,
 * and the current context.
 */
import { resolve } from 'node:path';
import { discoverSockets, SYSTEM_SOCKET } from '../sdk/client/discovery.ts';
import { ConnectionError } from '../sdk/errors/connection-error.ts';
import { UsageError } from '../sdk/errors/usage-error.ts';
import { isSshUrl, parseKeyText, parsePins, parseUrl } from '../sdk/requests/remote.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { findContext, readContexts } from './file.ts';
import type { Remote, SavedContext } from './schema.ts';

/** Where a command goes. */
export type Target =
  | {
      readonly type: 'local';
      readonly sockets: readonly string[];
      readonly key: string | undefined;
      /** The name of the current context, if a discovered socket took precedence over it. The user is told so. */
      readonly shadowed?: string | undefined;
    }
  | { readonly type: 'remote'; readonly remote: Remote; readonly saved?: SavedContext }
  /** No cluster was found. The error is thrown only by commands that need n3xd. */
  | { readonly type: 'none'; readonly error: ConnectionError };

type ProcessInfo = Pick<Terminal, 'env' | 'cwd'>;

/** The places where n3xctl looks for local sockets. */
export const LOCAL_PLACES = { ownDirectory: import.meta.dirname, systemSocket: SYSTEM_SOCKET };
/** Variables that name a cluster. */
export const TARGET_VARIABLES = ['N3X_SOCKET', 'N3X_URL', 'N3X_CONTEXT'] as const;

/** Returns the API key in `N3X_TOKEN`, if it is set. */
function keyOf({ env }: ProcessInfo): string | undefined {
  return env.N3X_TOKEN ? parseKeyText('N3X_TOKEN', env.N3X_TOKEN) : undefined;
}

/** The path in `N3X_CA_FILE`. */
export function caFileOf({ env, cwd }: ProcessInfo): string | undefined {
  return env.N3X_CA_FILE ? resolve(cwd, env.N3X_CA_FILE) : undefined;
}

/**
 * Builds the target from the comma-separated URLs of `N3X_URL`. `N3X_PIN` has the pins: the hashes of the hosts' TLS
 * public keys.
 */
function targetFromEnv(surroundings: ProcessInfo, urls: string): Target {
  const { N3X_PIN: pin } = surroundings.env;
  const [url = '', ...others] = urls.split(',').map((one) => parseUrl('N3X_URL', one));
  if (others.length > 0 && [url, ...others].some(isSshUrl)) throw new UsageError('N3X_URL: ssh:// must stand alone');
  const key = keyOf(surroundings);
  const caFile = caFileOf(surroundings);
  if (key === undefined && !isSshUrl(url)) {
    throw new UsageError('N3X_URL needs a key in N3X_TOKEN: create one with "n3xctl key create"');
  }
  if (pin && caFile !== undefined) throw new UsageError('N3X_PIN and N3X_CA_FILE are both set: unset one');
  const pins = pin ? parsePins('N3X_PIN', pin) : [];
  const endpoints = others.map((one) => ({ host: one, urls: [one], pins }));
  return { type: 'remote', remote: { url, pins, caFile, key, endpoints } };
}

function targetFromContext(surroundings: ProcessInfo, saved: SavedContext): Target {
  // With N3X_URL set, the other variables belong to that URL. Ignore them, so that its key is not sent to a different
  // cluster.
  if (surroundings.env.N3X_URL) return { type: 'remote', remote: saved, saved };
  if (surroundings.env.N3X_PIN) throw new UsageError('N3X_PIN needs N3X_URL: a context has its own pins');
  const remote = { ...saved, key: keyOf(surroundings) ?? saved.key, caFile: caFileOf(surroundings) ?? saved.caFile };
  return { type: 'remote', remote, saved };
}

/** Returns the name of the current context. Undefined if there is none, or if the file cannot be read. */
function currentName({ env }: ProcessInfo): string | undefined {
  try {
    return readContexts(env).current;
  } catch (error) {
    // Commands through the local socket are needed for repairs, so they must work with a damaged file too.
    if (error instanceof UsageError) return undefined;
    throw error;
  }
}

/**
 * Chooses the target. Throws `UsageError` for invalid or contradictory input, and `N3X_NOT_FOUND` for an unknown
 * context.
 */
export function chooseTarget(
  surroundings: ProcessInfo,
  { socket, context }: { readonly socket?: string; readonly context?: string },
  places = LOCAL_PLACES,
): Target {
  const { env, cwd } = surroundings;
  const contextTarget = (name: string) => targetFromContext(surroundings, findContext(readContexts(env), name));
  if (socket !== undefined && context !== undefined) throw new UsageError('use either --socket or --context');
  if (context !== undefined) return contextTarget(context);
  if (socket === undefined) {
    const setVariables = TARGET_VARIABLES.filter((name) => env[name]);
    if (setVariables.length > 1)
      throw new UsageError(`${setVariables.join(' and ')} each name a cluster: set only one`);
    if (env.N3X_URL) return targetFromEnv(surroundings, env.N3X_URL);
    if (env.N3X_CONTEXT) return contextTarget(env.N3X_CONTEXT);
  }
  try {
    const sockets = discoverSockets({ socket, environment: env.N3X_SOCKET, cwd, ...places });
    const shadowed = socket !== undefined || env.N3X_SOCKET ? undefined : currentName(surroundings);
    return { type: 'local', sockets, key: keyOf(surroundings), shadowed };
  } catch (error) {
    if (!(error instanceof ConnectionError)) throw error;
    const { current, contexts } = readContexts(env);
    if (current !== undefined) return contextTarget(current);
    const hint =
      contexts.length > 0
        ? `choose a context: n3xctl context use ${contexts.map(({ name }) => name).join('|')}`
        : `${error.hint}. For a cluster elsewhere: "n3xctl login" or "n3xctl context create"`;
    return { type: 'none', error: new ConnectionError(error.message, { connected: false, hint }) };
  }
}
