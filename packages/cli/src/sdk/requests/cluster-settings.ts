/** Parses the `KEY=VALUE` arguments of `cluster set`. */
import { nearest } from '@n3x/core/base/near-miss';
import { formatAddress, parseAddress } from '@n3x/core/model/network/ip';
import { UsageError } from '../errors/usage-error.ts';
import { parseChoice, STRATEGIES } from './choices.ts';
import { parseDuration, parseSeconds } from './duration.ts';

/** The allowed numbers of voters. */
const VOTERS = ['1', '3', '5', '7'] as const;

/** A change of a cluster's settings, as the API takes it. */
export interface ClusterSettingsChange {
  voters?: 1 | 3 | 5 | 7;
  replaceAfterSeconds?: number;
  strategy?: (typeof STRATEGIES)[number];
  vcpuOvercommit?: number;
  leaseTtlSeconds?: number;
  restartLeaseSeconds?: number;
  outageWaitSeconds?: number;
  replicaWaitSeconds?: number;
  reserveStopped?: boolean;
  paused?: boolean;
  clockErrorPercent?: number;
  fenceMarginMs?: number;
  address?: string;
}

function parseVoters(text: string): 1 | 3 | 5 | 7 {
  if (!VOTERS.some((one) => one === text)) {
    throw new UsageError(`voters: "${text}" is not 1, 3, 5 or 7: one more voter would not tolerate one more failure`);
  }
  return Number(text) as 1 | 3 | 5 | 7;
}

function parseOvercommit(text: string): number {
  const factor = /^\d+(\.\d+)?$/.test(text) ? Number(text) : Number.NaN;
  if (!(factor >= 0.1 && factor <= 100))
    throw new UsageError(`overcommit.vcpu: "${text}" is not a number from 0.1 to 100`);
  return factor;
}

/** Parses a wait of up to one hour into seconds. 0 means no wait. */
function parseWait(key: string, text: string): number {
  if (text === '0' || text === '0s') return 0;
  const seconds = parseSeconds(key, text);
  if (seconds > 3_600) throw new UsageError(`${key}: "${text}" is out of range: up to 1h, or 0 for none`);
  return seconds;
}

function parseClockError(text: string): number {
  const percent = /^\d+(\.\d+)?%?$/.test(text) ? Number(text.replace('%', '')) : Number.NaN;
  if (!(percent >= 0.1 && percent <= 20)) throw new UsageError(`clock-error: "${text}" is not 0.1% to 20%`);
  return percent;
}

/**
 * Parses an address, or `none` as the empty string. A prefix length such as `/24` is dropped, because the hosts know it
 * themselves.
 */
function parseClusterAddress(text: string): string {
  if (text === 'none') return '';
  const address = parseAddress(text.replace(/\/\d+$/, ''));
  if (address === undefined) throw new UsageError(`address: "${text}" is not an IP address or none`);
  return formatAddress(address);
}

/** The parser of each setting, by its name on the command line. */
const PARSERS = new Map<string, (text: string) => ClusterSettingsChange>([
  ['voters', (text) => ({ voters: parseVoters(text) })],
  ['replace-after', (text) => ({ replaceAfterSeconds: parseSeconds('replace-after', text, ['5s', '7d']) })],
  ['strategy', (text) => ({ strategy: parseChoice('strategy', text, STRATEGIES) })],
  ['overcommit.vcpu', (text) => ({ vcpuOvercommit: parseOvercommit(text) })],
  ['reserve-stopped', (text) => ({ reserveStopped: parseChoice('reserve-stopped', text, ['on', 'off']) === 'on' })],
  ['paused', (text) => ({ paused: parseChoice('paused', text, ['on', 'off']) === 'on' })],
  ['lease-ttl', (text) => ({ leaseTtlSeconds: parseSeconds('lease-ttl', text, ['2s', '60s']) })],
  ['restart-lease', (text) => ({ restartLeaseSeconds: parseWait('restart-lease', text) })],
  ['outage-wait', (text) => ({ outageWaitSeconds: parseWait('outage-wait', text) })],
  ['replica-wait', (text) => ({ replicaWaitSeconds: parseWait('replica-wait', text) })],
  ['clock-error', (text) => ({ clockErrorPercent: parseClockError(text) })],
  ['fence-margin', (text) => ({ fenceMarginMs: parseDuration('fence-margin', text, ['100ms', '10s']) })],
  ['address', (text) => ({ address: parseClusterAddress(text) })],
]);

/** The names of all settings. */
export const KEYS: readonly string[] = [...PARSERS.keys()];

function unknownSetting(key: string): UsageError {
  const near = nearest(key, KEYS);
  const hint = near === undefined ? `the settings are ${KEYS.join(', ')}` : `did you mean ${near}?`;
  return new UsageError(`"${key}" is not a cluster setting: ${hint}`);
}

/** Reads arguments of the form `KEY=VALUE`. Throws `UsageError` for an unknown or repeated key, or a wrong value. */
export function parseClusterSettings(texts: readonly string[]): ClusterSettingsChange {
  const change: ClusterSettingsChange = {};
  const seen = new Set<string>();
  for (const text of texts) {
    const equals = text.indexOf('=');
    const key = equals < 0 ? text : text.slice(0, equals);
    const parse = PARSERS.get(key);
    if (parse === undefined) throw unknownSetting(key);
    if (equals < 0) throw new UsageError(`"${text}" has no value: write ${key}=VALUE`);
    if (seen.has(key)) throw new UsageError(`"${key}" is given twice`);
    seen.add(key);
    Object.assign(change, parse(text.slice(equals + 1)));
  }
  return change;
}
