/** Reads, checks and compares configuration files. */

import { hostname } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import { N3xError } from '@n3x/core/base/errors';
import { decodeText, pasteHint } from '@n3x/core/base/text-file';
import { describeIssues, type Issue } from '@n3x/core/model/issues';
import { parse, TomlError } from 'smol-toml';
import { readSmallFile } from '../base/small-file.ts';
import { type AgentConfig, nameFromHostname, toAgentConfig } from './config.ts';
import { locateKey } from './locate.ts';
import { type ConfigFile, configKeys, fileSchema, SOCKET_PATH_BYTES_MAX } from './schema.ts';

/** A configuration file larger than this, in bytes, is refused. */
const FILE_BYTES_MAX = 1_048_576;

/** A configuration as read, with the values that a later one is compared with. */
export interface LoadedConfig {
  readonly config: AgentConfig;
  /** The file's own keys with defaults filled in. */
  readonly values: ConfigFile;
}

/** Result of checking a file. */
export type ConfigCheck =
  | { readonly ok: true; readonly loaded: LoadedConfig }
  /**
   * `problems` has one line each: `file:line:column: key: what is wrong`, and is never empty. `line` is where the first
   * one is. It is undefined for a file that cannot be read.
   */
  | { readonly ok: false; readonly problems: readonly string[]; readonly line?: number | undefined };

/** Which keys differ between two configurations. */
export interface ReloadPlan {
  /** Keys whose new values a running daemon applies at once. */
  readonly applied: readonly string[];
  /** Keys whose new values wait for a restart. */
  readonly needRestart: readonly string[];
}

/** The configuration of a file. Rejects with `N3X_CONFIG` and every problem in `details.problems`. */
export async function loadConfig(path: string): Promise<LoadedConfig> {
  const check = await checkConfig(path);
  if (check.ok) return check.loaded;
  const [first, ...others] = check.problems;
  const more = others.length === 0 ? '' : ` (and ${others.length} more)`;
  throw new N3xError('N3X_CONFIG', `${first}${more}`, { details: { problems: check.problems } });
}

/** Checks a file without starting anything. Never rejects: a file that cannot be read is a problem too. */
export async function checkConfig(path: string): Promise<ConfigCheck> {
  let text: string;
  try {
    text = await readText(path);
  } catch (error) {
    const line = error instanceof N3xError ? Number(error.details?.['line']) || undefined : undefined;
    return {
      ok: false,
      ...(line && { line }),
      problems: [`${path}: cannot be read: ${error instanceof Error ? error.message : error}`],
    };
  }
  return readConfig(text, { file: path, base: process.cwd(), hostname: hostname() });
}

/** Parses and checks the TOML text of a configuration. It has no side effects. */
export function readConfig(
  text: string,
  origin: { readonly file: string | null; readonly base: string; readonly hostname: string },
): ConfigCheck {
  const label = origin.file ?? 'configuration';
  let table: unknown;
  try {
    table = parse(text, { unsafeKeyBehaviour: 'throw', maxDepth: 16 });
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    // The library's message carries an excerpt of the file after its first line.
    const what = (error.message.split('\n')[0] ?? '').replace(/^Invalid TOML document: /, '');
    return {
      ok: false,
      line: error.line,
      problems: [`${label}:${error.line}:${error.column}: not valid TOML: ${what}${tomlHint(text, error.line)}`],
    };
  }
  // Returns `FILE:LINE:COLUMN` for the key at this path of names and array indexes.
  const locationOf = (steps: readonly (string | number)[]): string => {
    const place = locateKey(text, steps);
    return `${label}:${place.line}:${place.column}`;
  };
  const parsed = fileSchema.safeParse(table);
  if (!parsed.success) {
    const issues = describeIssues(parsed.error, fileSchema, table);
    const located = issues.map((issue) => ({ place: locateKey(text, issue.steps), issue }));
    located.sort((a, b) => a.place.line - b.place.line || a.place.column - b.place.column);
    const problems = located.map(({ issue }) => `${locationOf(issue.steps)}: ${keyProblem(issue)}`);
    return { ok: false, problems, line: located[0]?.place.line };
  }
  const config = toAgentConfig(parsed.data, origin);
  const paths = [config.api.socket, ...config.api.sockets.map(({ path }) => path)];
  for (const index of paths.keys()) {
    const problem = socketProblem(paths, index);
    if (problem === undefined) continue;
    const steps = index === 0 ? ['api', 'socket'] : ['api', 'sockets', index - 1, 'path'];
    const key = index === 0 ? 'api.socket' : `api.sockets[${index - 1}].path`;
    return { ok: false, problems: [`${locationOf(steps)}: ${key}: ${problem}`], line: locateKey(text, steps).line };
  }
  return { ok: true, loaded: { config, values: parsed.data } };
}

/** Why the path at `index` cannot be a socket. */
function socketProblem(paths: readonly string[], index: number): string | undefined {
  const path = paths[index] ?? '';
  if (paths.indexOf(path) < index) return `another socket has this path: choose a different one (${path})`;
  const bytes = Buffer.byteLength(path);
  if (bytes <= SOCKET_PATH_BYTES_MAX) return undefined;
  return `the path has ${bytes} bytes and Linux takes at most ${SOCKET_PATH_BYTES_MAX}: choose a shorter one (${path})`;
}

/** What to write instead, for mistakes that the parser does not name. */
function tomlHint(text: string, lineNumber: number): string {
  const line = text.split('\n')[lineNumber - 1] ?? '';
  const pasted = pasteHint(line);
  if (pasted !== undefined) return `: ${pasted}`;
  return /^\s*[\w.-]+\s*=\s*[A-Za-z~./]/.test(line) ? ': write text in quotes, as in name = "n1"' : '';
}

/** Compares the configuration in force with a newly read one. */
export function planReload(old: LoadedConfig, next: LoadedConfig): ReloadPlan {
  const applied: string[] = [];
  const needRestart: string[] = [];
  for (const { key, reloadable: canReload } of configKeys()) {
    if (isDeepStrictEqual(valueAt(old.values, key), valueAt(next.values, key))) continue;
    (canReload ? applied : needRestart).push(key);
  }
  return { applied, needRestart };
}

/**
 * Returns the configuration with the host's name set to `memberName`, its name in the cluster, if it has joined one.
 * That name is fixed at the join, and does not follow the machine's host name. Throws `N3X_CONFIG` when the file asks
 * for a different name.
 */
export function withMemberName(loaded: LoadedConfig, memberName: string | undefined): LoadedConfig {
  const { values } = loaded;
  const { file } = loaded.config;
  if (memberName !== undefined && values.name !== undefined && values.name !== memberName) {
    throw new N3xError(
      'N3X_CONFIG',
      `${file ?? 'the configuration'} names this host "${values.name}", but it joined its cluster as "${memberName}", and a member cannot be renamed: write name = "${memberName}" or remove the key`,
    );
  }
  const name = memberName ?? values.name ?? nameFromHostname(hostname());
  return { values, config: { ...loaded.config, name } };
}

/** The configuration in force after a reload: the old one, with the new values of all keys that need no restart. */
export function applyReload(old: LoadedConfig, next: LoadedConfig): LoadedConfig {
  const { labels, capacity, reserve, overcommit, cost, volumes, nix, log } = next.values;
  const { socket, socket_group, sockets, requests_per_second } = old.values.api;
  const values: ConfigFile = {
    ...old.values,
    api: { ...next.values.api, socket, socket_group, sockets, requests_per_second },
    labels,
    capacity,
    reserve,
    overcommit,
    cost,
    metrics: { ...next.values.metrics, history: old.values.metrics.history },
    volumes,
    nix,
    trace: next.values.trace,
    log: { ...old.values.log, level: log.level },
  };
  const origin = { file: old.config.file, base: process.cwd(), hostname: hostname() };
  return { values, config: { ...toAgentConfig(values, origin), name: old.config.name } };
}

function valueAt(values: ConfigFile, key: string): unknown {
  let value: unknown = values;
  for (const step of key.split('.')) {
    if (typeof value !== 'object' || value === null) return undefined;
    value = Reflect.get(value, step);
  }
  return value;
}

/** Formats a problem of a key, with a hint for common mistakes. */
function keyProblem({ path, message, unknownField, mistyped }: Issue): string {
  if (mistyped?.expected === 'array' && ['pools', 'api.sockets'].includes(path)) {
    return `${path}: ${message}: begin each entry with the line [[${path}]]`;
  }
  if (unknownField === undefined) return `${path}: ${message}`;
  const { near } = unknownField;
  return `${path}: unknown key${near === undefined ? ' (docs/reference/configuration.md lists all)' : `, did you mean "${near}"?`}`;
}

async function readText(path: string): Promise<string> {
  return decodeText(await readSmallFile(path, FILE_BYTES_MAX), parse);
}
