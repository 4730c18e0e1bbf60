/** Parsers for the placement and failover flags of a VM. Each throws `UsageError` that names the flag. */

import { UsageError } from '../errors/usage-error.ts';
import { DOMAINS, parseChoice } from './choices.ts';
import { parseSeconds } from './duration.ts';
import { parseWholeNumber } from './number.ts';

/** Default weight of a preference: half of the strategy's weight. */
const DEFAULT_WEIGHT = 50;
/** The greatest weight of a preference. */
export const WEIGHT_MAX = 1000;

/** Checks that the text is `KEY=VALUE`, and returns it unchanged. */
export function parsePair(flag: string, text: string, example: string): string {
  if (!/^[^=]+=/.test(text)) throw new UsageError(`${flag}: "${text}" is not KEY=VALUE, for example ${example}`);
  return text;
}

/** `KEY=VALUE[:WEIGHT]`. */
export function parsePrefer(flag: string, text: string): { label: string; weight: number } {
  const [label = '', weight, ...more] = text.split(':');
  if (more.length > 0) throw new UsageError(`${flag}: "${text}" is not KEY=VALUE[:WEIGHT], for example ssd=yes:100`);
  return {
    label: parsePair(flag, label, 'ssd=yes'),
    weight: weight === undefined ? DEFAULT_WEIGHT : parseWholeNumber(flag, weight, 1, WEIGHT_MAX),
  };
}

/** `KEY=VALUE[:host|zone][:WEIGHT]`. */
export function parseAffinity(flag: string, text: string): { label: string; per: 'host' | 'zone'; weight: number } {
  const [label = '', ...rest] = text.split(':');
  parsePair(flag, label, 'app=web');
  const [first, second, ...more] = rest;
  const domain = first !== undefined && !/^\d/.test(first) ? parseChoice(flag, first, DOMAINS) : undefined;
  const weight = domain === undefined ? first : second;
  if (more.length > 0 || (domain === undefined && second !== undefined)) {
    throw new UsageError(`${flag}: "${text}" is not KEY=VALUE[:host|zone][:WEIGHT], for example app=web:zone:100`);
  }
  return {
    label,
    per: domain ?? 'host',
    weight: weight === undefined ? DEFAULT_WEIGHT : parseWholeNumber(flag, weight, 1, WEIGHT_MAX),
  };
}

/** `N:KEY=VALUE[:host|zone]`. */
export function parseLimit(flag: string, text: string): { label: string; per: 'host' | 'zone'; max: number } {
  const [count, label, domain, ...more] = text.split(':');
  if (count === undefined || label === undefined || more.length > 0) {
    throw new UsageError(`${flag}: "${text}" is not N:KEY=VALUE[:host|zone], for example 1:app=web:zone`);
  }
  return {
    label: parsePair(flag, label, '1:app=web'),
    per: domain === undefined ? 'host' : parseChoice(flag, domain, DOMAINS),
    max: parseWholeNumber(flag, count, 1, 10_000),
  };
}

/** Reads a priority, which may be below 0. */
export function parsePriority(flag: string, text: string): number {
  const value = /^-?\d{1,4}$/.test(text) ? Number(text) : Number.NaN;
  if (!(value >= -1000 && value <= 1000)) {
    throw new UsageError(`${flag}: "${text}" is not a whole number from -1000 to 1000`);
  }
  return value;
}

/** Reads `--max-loss`: how many seconds of the latest writes a failover may lose. */
export function parseMaxLoss(flag: string, text: string): number {
  const seconds = /^0+[a-z]*$/.test(text) ? 0 : parseSeconds(flag, text);
  if (seconds < 15) throw new UsageError(`${flag}: "${text}" is too short for replicas: the minimum is 15s`);
  return seconds;
}
