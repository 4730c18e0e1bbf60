/**
 * Plans the periodic comparison of a DRBD mirror's two images. The mirror's owner (the host of its volume) compares
 * them one part after the other. The log has the progress, so that a restart or a move loses at most one part.
 *
 * `known` is what the log says about a mirror, and `found` is what this host has observed.
 */
import { awaitsContent } from '../../machine/mirror/awaited.ts';
import type { Mirrored } from '../../machine/mirror/mirrored.ts';
import { COMPARE_MS, type Mirror } from '../../model/mirror/mirror.ts';
import type { MirrorAction, ObservedMirror } from '../../ports/mirrors.ts';
import type { ObservedMirrors } from './content-step.ts';
import type { MirrorStep } from './step.ts';

/** The average rate of all comparisons that one host leads. */
const MIB_PER_SECOND = 50;
/**
 * A part is an eighth of its volume, within these limits in MiB. Growing a volume waits until the current part ends.
 */
const PART_MIB = { minimum: 128, maximum: 1_024 } as const;

type Compare = Extract<MirrorAction, { type: 'compare' }>;

/**
 * A range of a mirror that DRBD was asked to compare. `begunAtMs` identifies the whole comparison that it belongs to.
 */
export interface Part {
  readonly name: string;
  readonly begunAtMs: number | undefined;
  readonly fromMib: number;
  readonly toMib: number;
}

function isComparisonDue({ comparedAtMs, difference }: Mirror, wallMs: number): boolean {
  const everyMs = difference === undefined ? COMPARE_MS.usual : COMPARE_MS.afterDifference;
  return comparedAtMs === undefined || Math.abs(wallMs - comparedAtMs) >= everyMs;
}

/** Whether the part belongs to the running comparison, and starts where its recorded progress ends. */
function isNextPart({ name, comparison }: Mirror, part: Part): boolean {
  return part.name === name && part.begunAtMs === comparison?.begunAtMs && part.fromMib === comparison?.doneMib;
}

/**
 * Returns the next step of a mirror's comparison, for a host where DRBD has nothing else to do. `ended` is the last
 * part that DRBD has finished here.
 */
export function comparisonStep(
  known: Mirrored,
  found: ObservedMirror | undefined,
  hostId: number,
  { wallMs, ended }: { readonly wallMs: number; readonly ended: Part | undefined },
): MirrorStep {
  const { mirror, volume, place, link, vm } = known;
  const { name, revision, sizeMib, comparison } = mirror;
  const { drbd } = found ?? {};
  if (found === undefined || drbd?.setup.compares !== true || place.hostId !== hostId) return {};
  if (drbd.link !== 'equal' || drbd.isComparing === true) return {};
  const fromMib = comparison?.doneMib ?? 0;
  const hasPartEnded = ended !== undefined && isNextPart(mirror, ended);
  const report = {
    type: 'mirrorCompared',
    hostId,
    name,
    revision,
    doneMib: hasPartEnded ? ended.toMib : fromMib,
  } as const;
  const { differingKib } = drbd;
  // Repair only after the log has recorded the difference. From then on the peer counts as behind, and cannot take
  // over.
  if (differingKib !== undefined && mirror.difference?.isPending === true) return { work: { type: 'repair' } };
  // Ignore differences while the volume grows, because DRBD marks the new space as differing too.
  if (volume.growing === true && found.isOpen) return {};
  if (differingKib !== undefined) return { command: { ...report, differingKib } };
  if (link.peer?.inSync !== true || awaitsContent(volume)) return {};
  if (hasPartEnded) return { command: report };
  if (vm?.moving !== undefined || mirror.nextPeer !== undefined) return {};
  // The first report, with no progress yet, begins a comparison.
  if (comparison === undefined) return isComparisonDue(mirror, wallMs) ? { command: report } : {};
  const toMib = fromMib + Math.min(PART_MIB.maximum, Math.max(PART_MIB.minimum, Math.ceil(sizeMib / 8)));
  return { work: { type: 'compare', fromMib, ...(toMib < sizeMib && { toMib }) } };
}

/** Tracks the single part that a host compares at a time, and limits the rate of comparisons. */
export class ComparedPart {
  #part: Part | undefined;
  #stage: 'asked' | 'runs' | 'ended' = 'ended';
  #notBeforeMs = 0;

  /** The last part, if DRBD has finished it without losing its connection. */
  get ended(): Part | undefined {
    return this.#stage === 'ended' ? this.#part : undefined;
  }

  /** Whether the next part may begin. */
  isFree(nowMs: number): boolean {
    return this.#stage === 'ended' && nowMs >= this.#notBeforeMs;
  }

  /** Call this when the action begins. */
  begin({ name, sizeMib, comparison }: Mirror, { fromMib, toMib = sizeMib }: Compare, nowMs: number): void {
    this.#part = { name, begunAtMs: comparison?.begunAtMs, fromMib, toMib };
    this.#stage = 'asked';
    this.#notBeforeMs = nowMs + ((toMib - fromMib) * 1000) / MIB_PER_SECOND;
  }

  /**
   * Call this when the action that starts the comparison has ended. A failed action has read nothing, so another mirror
   * may go next immediately.
   */
  started(isStarted: boolean, observed: ObservedMirrors): void {
    this.#stage = isStarted ? 'runs' : 'ended';
    this.observe(observed);
    if (isStarted) return;
    this.#part = undefined;
    this.#notBeforeMs = 0;
  }

  /** Call this with each observation. */
  observe(observed: ObservedMirrors): void {
    if (this.#stage === 'ended') return;
    const { link, ask, isComparing, hasCompared } = (this.#part && observed?.get(this.#part.name))?.drbd ?? {};
    const hasEnded = this.#stage === 'runs' && isComparing !== true;
    // Discard the part if the connection broke, even briefly between two polls. After a brief break, a primary has a
    // request to continue without its peer (`ask`), and a secondary has read too little (no `hasCompared`).
    if (link !== 'equal' || ask !== undefined || (hasEnded && hasCompared !== true)) this.#part = undefined;
    if (hasEnded) this.#stage = 'ended';
  }
}
