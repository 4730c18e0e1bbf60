/**
 * Parses the settings of `volume set`, which protect a volume's data with replicas, snapshots and backups. In the
 * result, null resets a setting to its default.
 */
import { nearest } from '@n3x/core/base/near-miss';
import { parseRetention } from '@n3x/core/model/snapshot/retention';
import { INTERVAL_MIN_SECONDS, type ProtectionChanges, REPLICAS_MAX } from '@n3x/core/model/volume/protection';
import { UsageError } from '../errors/usage-error.ts';
import { VOLUME_KEYS } from './choices.ts';
import { parseSeconds } from './duration.ts';
import { parseWholeNumber } from './number.ts';

function parseInterval(key: string, text: string): number {
  if (/^\d+$/.test(text)) throw new UsageError(`${key}: "${text}" has no unit: write for example ${text}m, or off`);
  const seconds = parseSeconds(key, text);
  if (seconds >= INTERVAL_MIN_SECONDS) return seconds;
  throw new UsageError(`${key}: "${text}" is too short: the minimum is ${INTERVAL_MIN_SECONDS}s`);
}

function parseKeep(text: string): ProtectionChanges {
  if (text === 'default') return { retention: null };
  const parsed = parseRetention(isOff(text) ? '0' : text);
  if (parsed.ok) return { retention: parsed.retention };
  throw new UsageError(`keep: "${text}" does not work: ${parsed.reason}`);
}

function parseBackup(text: string): ProtectionChanges {
  if (isOff(text) || ['no', 'false'].includes(text)) return { backup: false };
  if (['on', '1', 'yes', 'true', 'default'].includes(text)) return { backup: null };
  throw new UsageError(`backup: "${text}" does not work: write on or off`);
}

const isOff = (text: string): boolean => ['off', 'none', '0'].includes(text);

/** The reader of each setting's value. */
const SETTINGS: Readonly<Record<(typeof VOLUME_KEYS)[number], (text: string) => ProtectionChanges>> = {
  replicate: (text) => ({
    replicateSeconds: text === 'default' ? null : isOff(text) ? 0 : parseInterval('replicate', text),
  }),
  replicas: (text) => {
    if (isOff(text)) throw new UsageError(`replicas: the number is 1 to ${REPLICAS_MAX}`, 'for none: replicate=off');
    return { replicas: text === 'default' ? null : parseWholeNumber('replicas', text, 1, REPLICAS_MAX) };
  },
  snapshots: (text) => ({
    snapshotSeconds: text === 'default' || isOff(text) ? null : parseInterval('snapshots', text),
  }),
  keep: parseKeep,
  backup: parseBackup,
};

/** Reads `replicate=`, `replicas=`, `snapshots=`, `keep=` and `backup=`. Throws `UsageError`. */
export function parseProtection(texts: readonly string[]): ProtectionChanges {
  const changes: ProtectionChanges = {};
  const seen = new Set<string>();
  for (const text of texts) {
    const [key = '', value] = text.split(/=(.*)/s);
    const known = VOLUME_KEYS.find((one) => one === key);
    if (known === undefined) {
      const near = nearest(key, VOLUME_KEYS);
      const hint = near === undefined ? `the settings are ${VOLUME_KEYS.join(', ')}` : `did you mean ${near}?`;
      throw new UsageError(`"${key}" is not a setting of volumes: ${key === 'size' ? 'use "volume grow"' : hint}`);
    }
    if (!value) throw new UsageError(`"${text}" has no value: write ${key}=VALUE`);
    if (seen.has(key)) throw new UsageError(`"${key}" is given twice`);
    seen.add(key);
    Object.assign(changes, SETTINGS[known](value));
  }
  return changes;
}
