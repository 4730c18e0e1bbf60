/**
 * Parses the settings of a project, such as `vcpu=8 memory=4G..16G strategy=least-available disk-`. A quota is a
 * maximum, or `GUARANTEED..MAXIMUM`. A key with a trailing `-` removes the setting.
 */
import { nearest } from '@n3x/core/base/near-miss';
import type { QuotaChanges, QuotaResource, Quotas } from '@n3x/core/model/project/project';
import { UsageError } from '../errors/usage-error.ts';
import { parseChoice, STRATEGIES } from './choices.ts';
import { parseWholeNumber } from './number.ts';
import { parseSize } from './volume.ts';

/** The resources that a quota can limit, as users write them. */
export const RESOURCES: Readonly<Record<string, QuotaResource>> = {
  vcpu: 'vcpu',
  memory: 'memoryMib',
  disk: 'diskMib',
  vms: 'vms',
  snapshots: 'snapshotMib',
};
/** What can be set. */
export const KEYS = [...Object.keys(RESOURCES), 'strategy'];
const AMOUNT_MAX = 1_000_000_000;

type Strategy = (typeof STRATEGIES)[number];

/** A change of a project's settings, as the API takes it. */
export interface ProjectSettingsChange {
  quotas: QuotaChanges;
  /** Null returns to the cluster's default. */
  strategy?: Strategy | null;
}

function parseAmount(key: string, text: string): number {
  if (text === '0') return 0;
  if (key === 'snapshots' && /^\d+$/.test(text)) {
    throw new UsageError(`snapshots: "${text}" has no unit: give the total size of all snapshots, as in 100G`);
  }
  return key === 'vcpu' || key === 'vms' ? parseWholeNumber(key, text, 0, AMOUNT_MAX) : parseSize(key, text);
}

/** Reads `MAXIMUM`, `GUARANTEED..MAXIMUM`, `GUARANTEED..` or `..MAXIMUM`. */
function parseQuota(key: string, text: string): { guaranteed?: number; maximum?: number } {
  const [first = '', second, ...rest] = text.split('..');
  if (rest.length > 0 || (first === '' && (second ?? '') === '')) {
    throw new UsageError(`${key}: "${text}" is not a quota: write MAXIMUM, GUARANTEED.. or GUARANTEED..MAXIMUM`);
  }
  if (second === undefined) return { maximum: parseAmount(key, first) };
  const guaranteed = first === '' ? undefined : parseAmount(key, first);
  const maximum = second === '' ? undefined : parseAmount(key, second);
  if (guaranteed !== undefined && maximum !== undefined && guaranteed > maximum) {
    throw new UsageError(`${key}: "${text}" guarantees more than its maximum`);
  }
  return { ...(guaranteed === undefined ? {} : { guaranteed }), ...(maximum === undefined ? {} : { maximum }) };
}

/** Reads settings. Throws `UsageError` for an unknown one. */
export function parseProjectSettings(texts: readonly string[]): ProjectSettingsChange {
  const quotas: { [resource in QuotaResource]?: NonNullable<QuotaChanges[QuotaResource]> } = {};
  let strategy: Strategy | null | undefined;
  const seen = new Set<string>();
  for (const text of texts) {
    const equals = text.indexOf('=');
    const isRemoval = equals < 0 && text.endsWith('-');
    const key = isRemoval ? text.slice(0, -1) : equals < 0 ? text : text.slice(0, equals);
    if (!KEYS.includes(key)) {
      const near = nearest(key, KEYS);
      const hint = near === undefined ? `the settings are ${KEYS.join(', ')}` : `did you mean ${near}?`;
      throw new UsageError(`"${key}" is not a project setting: ${hint}`);
    }
    if (equals < 0 && !isRemoval) throw new UsageError(`"${text}" has no value: write ${key}=VALUE or ${key}-`);
    if (seen.has(key)) throw new UsageError(`"${key}" is given twice`);
    seen.add(key);
    const value = text.slice(equals + 1);
    const resource = RESOURCES[key];
    if (resource === undefined) strategy = isRemoval ? null : parseChoice('strategy', value, STRATEGIES);
    else quotas[resource] = isRemoval ? { guaranteed: null, maximum: null } : parseQuota(key, value);
  }
  return { quotas, ...(strategy === undefined ? {} : { strategy }) };
}

/** Settings of a new project. Throws `UsageError`, also for `KEY-`. */
export function parseNewProject(texts: readonly string[]): { quotas: Quotas; strategy?: Strategy } {
  const removal = texts.find((text) => text.endsWith('-') && !text.includes('='));
  const { quotas: changes, strategy } = parseProjectSettings(texts);
  if (removal !== undefined) throw new UsageError(`"${removal}": a new project has no settings to remove`);
  const quotas: { [resource in QuotaResource]?: { guaranteed?: number; maximum?: number } } = {};
  for (const resource of Object.values(RESOURCES)) {
    const { guaranteed, maximum } = changes[resource] ?? {};
    if (typeof guaranteed !== 'number' && typeof maximum !== 'number') continue;
    quotas[resource] = {
      ...(typeof guaranteed === 'number' ? { guaranteed } : {}),
      ...(typeof maximum === 'number' ? { maximum } : {}),
    };
  }
  return { quotas, ...(strategy === undefined || strategy === null ? {} : { strategy }) };
}
