/** Draws the random effects of a link profile on one message, and derives slower profiles. */

import type { Random } from '@n3x/core/base/random';
import type { LatencyProfile, LinkFigures, LinkProfile } from '@n3x/core/model/host/link-profile';

export {
  type LatencyProfile,
  LINK_PROFILES,
  type LinkFigures,
  type LinkProfile,
} from '@n3x/core/model/host/link-profile';

/** Resolution of a random delay. */
const STEPS = 1_000_000;

/** A random one-way delay in ms. Draws twice, or three times for a slow one. */
export function drawLatency(profile: LinkProfile, random: Random): number {
  const { minMs, maxMs, slowPermille, slowMs, curve } = profile.latency;
  const slow = random.below(1_000) < slowPermille;
  const share = random.below(STEPS) / STEPS;
  const usualMs = curve === undefined ? minMs + (maxMs - minMs) * share : delayOnCurve(curve, share * 1_000);
  return slow ? usualMs + ((slowMs - minMs) * random.below(STEPS)) / STEPS : usualMs;
}

/** True in `permille` of a thousand cases. Draws only if the chance is neither 0 nor 1000. */
export function drawChance(permille: number, random: Random): boolean {
  return permille > 0 && (permille >= 1_000 || random.below(1_000) < permille);
}

/**
 * Returns the delay at `permille` of a distribution, interpolated between its points. Outside them, returns the delay
 * of the nearest point.
 */
function delayOnCurve(curve: NonNullable<LatencyProfile['curve']>, permille: number): number {
  let belowAt = 0;
  let belowMs = curve[0]?.[1] ?? 0;
  for (const [at, ms] of curve) {
    if (permille <= at) return at === belowAt ? ms : belowMs + ((ms - belowMs) * (permille - belowAt)) / (at - belowAt);
    belowAt = at;
    belowMs = ms;
  }
  return belowMs;
}

/** A link that is `by` times slower: more delay and less bandwidth. */
export function slowed(profile: LinkProfile, by: number): LinkProfile {
  const { minMs, maxMs, slowPermille, slowMs, curve } = profile.latency;
  const latency = {
    minMs: minMs * by,
    maxMs: maxMs * by,
    slowPermille,
    slowMs: slowMs * by,
    ...(curve === undefined ? {} : { curve: curve.map(([at, ms]) => [at, ms * by] as const) }),
  };
  return { ...profile, latency, bytesPerSecond: profile.bytesPerSecond / by };
}

/**
 * Returns the profile of a link whose messages also pass `next`, if given. Delays and chances add up, and the lower
 * bandwidth applies.
 */
export function chained(first: LinkProfile, next: LinkFigures | undefined): LinkProfile {
  if (next === undefined) return first;
  // The chance in permille that at least one of two independent events happens.
  const combinedChance = (one: number, other: number) => Math.round(one + other - (one * other) / 1_000);
  const a = first.latency;
  const b = next.latency;
  return {
    ...first,
    latency: {
      minMs: a.minMs + b.minMs,
      maxMs: a.maxMs + b.maxMs,
      slowPermille: Math.max(a.slowPermille, b.slowPermille),
      slowMs: Math.max(a.slowMs + b.minMs, b.slowMs + a.minMs),
    },
    bytesPerSecond: Math.min(first.bytesPerSecond, next.bytesPerSecond),
    lossPermille: combinedChance(first.lossPermille, next.lossPermille),
    duplicatePermille: combinedChance(first.duplicatePermille, next.duplicatePermille),
    reorderPermille: combinedChance(first.reorderPermille, next.reorderPermille),
  };
}
