/**
 * Defines and validates the content of `contexts.json`. The checks are written by hand: every command on a laptop reads
 * the file, and loading zod would double the run time of a short command.
 */
import { parseKey } from '@n3x/core/api/key-text';
import { isRecord } from '../sdk/client/answers.ts';
import { isProjectName } from '../sdk/requests/project-name.ts';
import { isHttpsUrl, isPin, isSshUrl } from '../sdk/requests/remote.ts';

/** A host of the remote API, as the cluster announces it. */
export interface KnownHost {
  readonly host: string;
  readonly urls: readonly string[];
  /** The hashes of the TLS public keys by which n3xctl authenticates the host. */
  readonly pins: readonly string[];
}

/** How to reach a cluster, and as whom. */
export interface Remote {
  /** The URL that the user configured. It is tried first, and a refresh never removes it. */
  readonly url?: string | undefined;
  /** The pins for `url`. */
  readonly pins: readonly string[];
  /** An absolute path. Its certificates replace all pins. */
  readonly caFile?: string | undefined;
  readonly endpoints: readonly KnownHost[];
  /** The URL that answered last. */
  readonly lastUrl?: string | undefined;
  /** The API key. */
  readonly key?: string | undefined;
}

/** A stored context. */
export interface SavedContext extends Remote {
  readonly name: string;
  /** Absent if the host had no cluster yet. */
  readonly cluster?: { readonly id: string; readonly name: string } | undefined;
  readonly principal?: string | undefined;
  readonly project?: string | undefined;
  /** The id of the invitation that led to `key`. */
  readonly invitation?: string | undefined;
  /** When the hosts and pins were last fetched from the cluster. */
  readonly refreshedAtMs: number;
}

/** The whole file. */
export interface ContextFile {
  readonly version: 1;
  readonly current?: string | undefined;
  readonly contexts: readonly SavedContext[];
  /** The API keys of logins that the cluster has not answered yet. */
  readonly pending: readonly { readonly invitation: string; readonly key: string }[];
}

/** Validates a value. Returns the path of the first invalid part, or undefined if all is valid. */
type Check = (value: unknown, path: string) => string | undefined;

function satisfying(holds: (value: unknown) => boolean): Check {
  return (value, path) => (holds(value) ? undefined : path);
}

function stringCheck(holds: (text: string) => boolean = () => true): Check {
  return satisfying((value) => typeof value === 'string' && holds(value));
}

function optional(check: Check): Check {
  return (value, path) => (value === undefined ? undefined : check(value, path));
}

function list(check: Check): Check {
  return (value, path) =>
    Array.isArray(value) ? value.map((one, index) => check(one, `${path}[${index}]`)).find(Boolean) : path;
}

function object<T>(fields: Record<keyof T, Check>): Check {
  const checks = Object.entries<Check>(fields);
  return (value, path) =>
    isRecord(value) ? checks.map(([name, check]) => check(value[name], `${path}.${name}`)).find(Boolean) : path;
}

/** Whether the text can name a context. */
export function isContextName(name: string): boolean {
  return /^[A-Za-z0-9][\w.@-]{0,79}$/.test(name);
}

const key = stringCheck((one) => parseKey(one) !== undefined);
const pins = list(stringCheck(isPin));
const schema = object<ContextFile>({
  version: satisfying((value) => value === 1),
  current: optional(stringCheck()),
  contexts: list(
    object<SavedContext>({
      name: stringCheck(isContextName),
      url: optional(stringCheck((url) => isHttpsUrl(url) || isSshUrl(url))),
      pins,
      caFile: optional(stringCheck()),
      endpoints: list(object<KnownHost>({ host: stringCheck(), urls: list(stringCheck(isHttpsUrl)), pins })),
      lastUrl: optional(stringCheck()),
      key: optional(key),
      cluster: optional(object({ id: stringCheck(), name: stringCheck() })),
      principal: optional(stringCheck()),
      project: optional(stringCheck(isProjectName)),
      invitation: optional(stringCheck()),
      refreshedAtMs: satisfying(Number.isFinite),
    }),
  ),
  pending: list(object({ invitation: stringCheck(), key })),
});

/**
 * Throws the error from `refuse` unless the value is a valid file. Unknown fields are kept, because a newer n3xctl may
 * need them.
 */
export function checkFile(value: unknown, refuse: (problem: string) => Error): asserts value is ContextFile {
  if (!isRecord(value)) throw refuse('it is not a JSON object');
  const path = schema(value, '');
  if (path !== undefined) throw refuse(`${path.slice(1)} is missing or wrong`);
}
