/**
 * Checks the comparison of a mirror's two DRBD images, which proceeds in parts. The log may call a part compared only
 * if no difference in it was missed, and a found difference must raise a warning. The checker knows every block in
 * which the images really differ. Such a block is *marked* once a comparison has found it.
 */

import { NONE } from '@n3x/core/base/none';
import { findMirrored } from '@n3x/core/machine/mirror/mirrored';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { warningsOf } from '@n3x/core/machine/warning/warnings';
import type { Mirror } from '@n3x/core/model/mirror/mirror';
import type { ObjectChange } from '@n3x/core/model/object';
import type { Difference } from '../world/mirrors/differences.ts';
import type { DrbdModel } from '../world/mirrors/drbd-model.ts';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const MIRROR_COMPARED = rule('S8 mirror-compared', {
  summary: 'the log calls a part of a mirror compared only if DRBD has read it on both hosts',
  broken: 'A block that differs was missed. Look at the connection during the last `compare`.',
  shows: ['clients', 'applies'],
});

export const MIRROR_DIFFERS = rule('S7 mirror-differs', {
  summary: 'a difference that the log knows is a warning, and its peer is not in sync until it is repaired',
  broken: 'A failover would use that image, or nobody is told. Look at the entries after the last `mirrorCompared`.',
  shows: ['clients', 'applies'],
});

/** Watches the comparisons. */
export class MirrorComparisonChecker {
  readonly counts = { mirrorComparisons: 0, mirrorDifferences: 0 };
  readonly #state: () => ClusterState | undefined;
  readonly #drbd: () => DrbdModel;
  /** By mirror, the differences that existed when the comparison of the current part could begin. */
  readonly #differencesToFind = new Map<string, readonly Difference[]>();
  /** By mirror, the differences that the log knows. */
  readonly #known = new Map<string, readonly Difference[]>();

  constructor(state: () => ClusterState | undefined, drbd: () => DrbdModel) {
    this.#state = state;
    this.#drbd = drbd;
  }

  /** Call this with the changes of each committed entry. */
  applied(changes: readonly ObjectChange[]): void {
    const state = this.#state();
    if (state === undefined) return;
    for (const { before, object } of changes)
      if (before?.kind === 'mirror' && object?.kind === 'mirror') this.#checkChange(state, before, object);
    for (const [name, known] of this.#known) {
      const unrepaired = this.#differences(state, name).filter((one) => known.includes(one));
      if (unrepaired.length === 0) this.#known.delete(name);
      else if (findMirrored(state, name)?.link.peer?.inSync === true)
        throw new Violation(
          MIRROR_DIFFERS,
          `${name} counts as in sync, and still differs at ${unrepaired[0]?.mib} MiB`,
        );
    }
  }

  /** Why a mirror has not been compared and repaired. Undefined when it has. */
  whyNotHealed({ name, engine, comparedAtMs, comparison }: Mirror): string | undefined {
    const state = this.#state();
    if (engine !== 'drbd' || state === undefined) return undefined;
    if (comparedAtMs === undefined || comparison !== undefined) return `mirror ${name} has not been compared`;
    const isUnrepaired = this.#differences(state, name).some(({ isMarked }) => isMarked);
    return isUnrepaired ? `mirror ${name} has not been repaired` : undefined;
  }

  #differences(state: ClusterState, name: string): Difference[] {
    const { place, link } = findMirrored(state, name) ?? {};
    return this.#drbd().differences(name, place?.hostId ?? NONE, link?.peer?.hostId ?? NONE);
  }

  /** Checks that a newly found difference raises a warning, and that a newly finished part has missed no difference. */
  #checkChange(state: ClusterState, before: Mirror, mirror: Mirror): void {
    const { name, difference } = mirror;
    const all = this.#differences(state, name);
    if (difference?.isPending === true && before.difference?.isPending !== true) {
      this.counts.mirrorDifferences++;
      this.#known.set(
        name,
        all.filter(({ isMarked }) => isMarked),
      );
      if (!warningsOf(state, difference.atMs).some(({ code }) => code === 'MirrorDiffered'))
        throw new Violation(MIRROR_DIFFERS, `no warning says that the images of ${name} differ`);
    }
    const fromMib = before.comparison?.doneMib;
    const toMib = mirror.comparison?.doneMib;
    if (fromMib === toMib) return;
    if (toMib === undefined) this.counts.mirrorComparisons++;
    // The part reaches from the old to the new progress. It is empty when the comparison begins, and reaches to the end
    // when the comparison is over.
    const isInPart = ({ mib }: Difference) => mib >= (fromMib ?? Infinity) && mib < (toMib ?? Infinity);
    const missed = this.#differencesToFind
      .get(name)
      ?.find((one) => all.includes(one) && isInPart(one) && !one.isMarked);
    if (missed !== undefined)
      throw new Violation(MIRROR_COMPARED, `${name} counts as compared at ${missed.mib} MiB, where it differs`);
    this.#differencesToFind.set(name, [...all]);
  }
}
