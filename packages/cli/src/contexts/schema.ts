/** The content of `contexts.json`. Every command on a laptop reads it, and loading zod would double the time of a short one. */
import { parseKey } from '@n3x/core/api/key-text';
import { isRecord } from '../sdk/client/answers.ts';
import { isProjectName } from '../sdk/requests/project-name.ts';
import { isHttpsUrl, isPin, isSshUrl } from '../sdk/requests/remote.ts';

/** A host of the remote API, as the cluster announces it. */
export interface KnownHost {
  readonly host: string;
  readonly urls: readonly string[];
  readonly pins: readonly string[];
}

/** How to reach a cluster, and as whom. */
export interface Remote {
  /** The user's own URL. It comes first, and no refresh removes it. */
  readonly url?: string | undefined;
  /** The pins for `url`. */
  readonly pins: readonly string[];
  /** An absolute path. Its certificates replace all pins. */
  readonly caFile?: string | undefined;
  readonly endpoints: readonly KnownHost[];
  /** The URL that answered last. */
  readonly lastUrl?: string | undefined;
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
  readonly refreshedAtMs: number;
}

/** The whole file. */
export interface ContextFile {
  readonly version: 1;
  readonly current?: string | undefined;
  readonly contexts: readonly SavedContext[];
  /** Keys of logins that have no answer yet. */
  readonly pending: readonly { readonly invitation: string; readonly key: string }[];
}

/** Gives the path of the first wrong value. */
type Check = (value: unknown, path: string) => string | undefined;

function where(holds: (value: unknown) => boolean): Check {
  return (value, path) => (holds(value) ? undefined : path);
}

function text(holds: (text: string) => boolean = () => true): Check {
  return where((value) => typeof value === 'string' && holds(value));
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

const key = text((one) => parseKey(one) !== undefined);
const pins = list(text(isPin));
const schema = object<ContextFile>({
  version: where((value) => value === 1),
  current: optional(text()),
  contexts: list(
    object<SavedContext>({
      name: text(isContextName),
      url: optional(text((url) => isHttpsUrl(url) || isSshUrl(url))),
      pins,
      caFile: optional(text()),
      endpoints: list(object<KnownHost>({ host: text(), urls: list(text(isHttpsUrl)), pins })),
      lastUrl: optional(text()),
      key: optional(key),
      cluster: optional(object({ id: text(), name: text() })),
      principal: optional(text()),
      project: optional(text(isProjectName)),
      invitation: optional(text()),
      refreshedAtMs: where(Number.isFinite),
    }),
  ),
  pending: list(object({ invitation: text(), key })),
});

/** Throws the result of `refuse` unless the value fits. Unknown fields stay, because a newer n3xctl may need them. */
export function checkFile(value: unknown, refuse: (problem: string) => Error): asserts value is ContextFile {
  if (!isRecord(value)) throw refuse('it is not a JSON object');
  const path = schema(value, '');
  if (path !== undefined) throw refuse(`${path.slice(1)} is missing or wrong`);
}
