/**
 * Parses the flags of a link profile, which describes the quality of a network link. Its "figures" are its numeric
 * settings: delay, jitter, rate, loss, duplication and reordering.
 */
import { LINK_PROFILES, type LinkFigures } from '@n3x/core/model/host/link-profile';
import { UsageError } from '../errors/usage-error.ts';

/** Flags of `network profile create`. */
export type FigureFlags = {
  readonly [Flag in 'delay' | 'jitter' | 'rate' | 'loss' | 'duplicate' | 'reorder']?: string;
};

/**
 * How one kind of quantity is written. `units` gives the number of base units (such as microseconds) in each unit, and
 * `limits` is in base units.
 */
interface Scale {
  readonly units: Readonly<Record<string, number>>;
  readonly limits: readonly [number, number];
  /** Describes a valid value, for the error message. */
  readonly expected: string;
}

const MICROSECONDS: Scale = { units: { ms: 1e3, s: 1e6 }, limits: [0, 2e6], expected: 'a time from 0ms to 2s' };
const PERMILLE: Scale = { units: { '%': 10 }, limits: [0, 1e3], expected: 'a share from 0% to 100%, in steps of 0.1%' };
const BITS: Scale = {
  units: { kbit: 1e3, mbit: 1e6, gbit: 1e9 },
  limits: [8e3, 1e10],
  expected: 'a rate from 8kbit to 10gbit, such as 20mbit',
};

/** Parses a flag into a whole number of base units. Returns undefined if the flag is absent. Throws `UsageError`. */
function parseQuantity(
  flags: FigureFlags,
  flag: keyof FigureFlags,
  { units, limits, expected }: Scale,
): number | undefined {
  const text = flags[flag];
  if (text === undefined) return undefined;
  const [, number, unit = ''] = /^(\d+(?:\.\d+)?) ?(\D+)$/.exec(text.replace(/b\/s$/, 'bit').toLowerCase()) ?? [];
  const exact = text === '0' ? 0 : Number(number) * Number(units[unit]);
  const rounded = Math.round(exact);
  if (Math.abs(exact - rounded) < 1e-5 && rounded >= limits[0] && rounded <= limits[1]) return rounded;
  throw new UsageError(`--${flag}: "${text}" is not ${expected}${/^[\d.]+$/.test(text) ? ': add the unit' : ''}`);
}

/** Reads the flags. Throws `UsageError`. */
export function linkFigures(flags: FigureFlags): LinkFigures {
  const delayMicros = parseQuantity(flags, 'delay', MICROSECONDS) ?? 0;
  const jitterMicros = parseQuantity(flags, 'jitter', MICROSECONDS) ?? 0;
  const bitsPerSecond = parseQuantity(flags, 'rate', BITS);
  const reorderPermille = parseQuantity(flags, 'reorder', PERMILLE) ?? 0;
  if (Object.keys(flags).length === 0)
    throw new UsageError('name at least one figure, such as --delay 40ms or --rate 20mbit');
  if (jitterMicros > delayMicros)
    throw new UsageError(`--jitter: "${flags.jitter}" is more than the delay: raise --delay`);
  if (reorderPermille > 0 && delayMicros < 1e3) throw new UsageError('--reorder needs a --delay of at least 1ms');
  const maxMs = (delayMicros + jitterMicros) / 1e3;
  return {
    latency: { minMs: (delayMicros - jitterMicros) / 1e3, maxMs, slowPermille: 0, slowMs: maxMs },
    bytesPerSecond: bitsPerSecond === undefined ? LINK_PROFILES.default.bytesPerSecond : Math.round(bitsPerSecond / 8),
    lossPermille: parseQuantity(flags, 'loss', PERMILLE) ?? 0,
    duplicatePermille: parseQuantity(flags, 'duplicate', PERMILLE) ?? 0,
    reorderPermille,
  };
}
