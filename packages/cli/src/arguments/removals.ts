/** How `vm update` removes settings: `--host any`, `--forward none`, `--strategy default`, `--label KEY-`. */
import { parseAnnotations } from './annotations.ts';
import { UsageError } from './usage-error.ts';
import { type VmCreateFlags, written } from './vm-request.ts';

/** Flags of `vm update` about the spec. */
export type VmChangeFlags = Omit<VmCreateFlags, 'start'>;

type Path = readonly [string, ...string[]];

/** For each flag the word that removes its setting, and where that is in a spec. */
const REMOVABLE: Readonly<Partial<Record<keyof VmChangeFlags, readonly [word: string, path: Path]>>> = {
  host: ['any', ['placement', 'host']],
  zone: ['any', ['placement', 'requireLabels', 'zone']],
  system: ['any', ['placement', 'system']],
  label: ['none', ['labels']],
  secret: ['none', ['secrets']],
  require: ['none', ['placement', 'requireLabels']],
  feature: ['none', ['placement', 'features']],
  near: ['none', ['placement', 'near']],
  apart: ['none', ['placement', 'apart']],
  atMost: ['none', ['placement', 'limits']],
  prefer: ['none', ['placement', 'prefer']],
  spread: ['none', ['placement', 'spread']],
  pack: ['none', ['placement', 'pack']],
  volume: ['none', ['source', 'volumes']],
  forward: ['none', ['source', 'forwards']],
  module: ['none', ['source', 'modules']],
  network: ['none', ['source', 'networks']],
  nixpkgs: ['default', ['source', 'nixpkgs']],
  microvm: ['default', ['source', 'microvm']],
  strategy: ['default', ['placement', 'strategy']],
  costWeight: ['default', ['placement', 'costWeight']],
  priority: ['default', ['priority']],
  failover: ['default', ['failover']],
  hostLossGrace: ['default', ['hostLossGraceSeconds']],
  maxLoss: ['none', ['maxLossSeconds']],
  ready: ['default', ['readiness']],
  readyTimeout: ['default', ['readyTimeoutSeconds']],
  health: ['default', ['health', 'probe']],
  healthInterval: ['default', ['health', 'intervalSeconds']],
  healthTimeout: ['default', ['health', 'timeoutSeconds']],
  healthFailures: ['default', ['health', 'failures']],
  healthSuccesses: ['default', ['health', 'successes']],
  restart: ['default', ['restart', 'policy']],
  restartMax: ['default', ['restart', 'maxRestarts']],
  restartWindow: ['default', ['restart', 'windowSeconds']],
  restartUnhealthy: ['default', ['restart', 'unhealthySeconds']],
  stopTimeout: ['default', ['stopTimeoutSeconds']],
};

/** Flags, and the settings that others of them remove. */
export interface Removals {
  /** The flags that set something. */
  readonly flags: VmChangeFlags;
  readonly paths: readonly Path[];
}

/** Separates the flags that remove a setting from those that set one. Throws `UsageError`. */
export function splitRemovals(given: VmChangeFlags): Removals {
  const flags: { -readonly [Flag in keyof VmChangeFlags]: VmChangeFlags[Flag] } = { ...given };
  const paths: Path[] = [];
  for (const [flag, [word, path]] of Object.entries(REMOVABLE) as [keyof VmChangeFlags, readonly [string, Path]][]) {
    const value = given[flag];
    const isList = Array.isArray(value);
    const isOff = flag === 'maxLoss' && (value === 'off' || value === 'default');
    if (!isOff && (isList ? !value.includes(word) : value !== word)) continue;
    if (isList && value.length > 1) throw new UsageError(`${written([flag])}: "${word}" cannot go with other values`);
    delete flags[flag];
    paths.push(path);
  }
  if (given.disposable === false) {
    delete flags.disposable;
    paths.push(['disposable']);
  }
  return { flags, paths };
}

/** `value` without the field at `path`. */
export function without(value: unknown, [field, ...rest]: readonly string[]): unknown {
  if (typeof value !== 'object' || value === null || field === undefined) return value;
  const fields = new Map<string, unknown>(Object.entries(value));
  if (!fields.has(field)) return value;
  if (rest.length === 0) fields.delete(field);
  else fields.set(field, without(fields.get(field), rest));
  return Object.fromEntries(fields);
}

/** `KEY-` among labels removes that one and keeps the others. Without one the texts replace all labels: undefined. */
export function editedLabels(
  flag: string,
  texts: readonly string[] | undefined,
  before: Readonly<Record<string, string>>,
): Record<string, string> | undefined {
  if (texts?.some((text) => text.endsWith('-') && !text.includes('=')) !== true) return undefined;
  const labels = new Map(Object.entries(before));
  for (const [key, value] of Object.entries(parseAnnotations(texts, flag, 'label'))) {
    if (value === null) labels.delete(key);
    else labels.set(key, value);
  }
  return Object.fromEntries(labels);
}
