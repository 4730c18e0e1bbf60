/**
 * Decides the steps that grow a mirror. Pure. With DRBD, both hosts first `enlarge` their images. Then the owner (the
 * host of the volume) must `grow` the device, and `announce` the new size to the guest.
 *
 * `known` is what the log says about a mirror, and `found` is what this host has observed.
 */
import type { Mirrored } from '../../machine/mirror/mirrored.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { drbdImageMib } from '../../model/mirror/mirror.ts';
import type { ObservedMirror } from '../../ports/mirrors.ts';
import { hasSmallerPending } from '../volumes/changes.ts';
import { isRecorded, type MirrorStep } from './step.ts';

/** What a host remembers of the growth of one open mirror. */
export interface Growth {
  /** The size in MiB of the last `grow` that it has begun. */
  readonly begunMib?: number;
  /** The size in MiB that the last `announce` has shown to the guest. */
  readonly shownMib?: number;
}

/**
 * Returns why the peer delays the growth, if it does. `isCopying` means that the peer is behind only because the new
 * space is being copied.
 */
function peerProblem(
  state: ClusterState,
  { mirror, link: { peer } }: Mirrored,
  isCopying: boolean,
): string | undefined {
  if (peer === undefined) return undefined;
  const problem = mirror.members.find(({ hostId }) => hostId === peer.hostId)?.problem;
  if (problem !== undefined) return `on ${peer.host}, ${problem}`;
  return (peer.inSync || isCopying) && state.host(peer.hostId)?.reachable === true
    ? undefined
    : `it waits for its peer ${peer.host}`;
}

/**
 * Returns the next step of the growth. Call it only when the host has no other step for the mirror. `failure` is why
 * its last action failed.
 */
export function growthStep(
  state: ClusterState,
  known: Mirrored,
  found: ObservedMirror | undefined,
  hostId: number,
  { begunMib, shownMib = 0, failure }: Growth & { readonly failure: string | undefined },
): MirrorStep {
  const { volume, vm, place } = known;
  const { uid, sizeMib } = volume;
  const isSmall = (found?.drbd?.imageMib ?? Number.POSITIVE_INFINITY) < drbdImageMib(sizeMib);
  // Do nothing if no growth is due, or while a snapshot at the old size is still to be taken.
  if (found === undefined || (!isSmall && volume.growing !== true) || hasSmallerPending(state, volume)) return {};
  const enlarge = isSmall ? ({ work: { type: 'enlarge' } } as const) : undefined;
  // Only the owner of a VM's growing volume does more than enlarge its image, and only once the log records that it has
  // the mirror open.
  if (volume.growing !== true || place.hostId !== hostId || vm === undefined || !isRecorded(known, found))
    return { ...enlarge };
  const report = { type: 'volumeGrown', hostId, uid, sizeMib } as const;
  if (shownMib >= sizeMib) return { command: report };
  if ((found.sizeMib ?? 0) >= sizeMib) return enlarge ?? { work: { type: 'announce', vm: vm.name } };
  const isCopying = begunMib === sizeMib && (found.drbd?.link === 'unequal' || found.drbd?.link === 'equal');
  const problem = (failure ?? peerProblem(state, known, isCopying))?.slice(0, 256);
  const problemReport = problem !== undefined && problem !== volume.problem && { command: { ...report, problem } };
  // Ceph may always grow. DRBD needs equal images and no running comparison.
  const mayGrow = (found.drbd?.link ?? 'equal') === 'equal' && found.drbd?.isComparing !== true;
  return { ...problemReport, ...(enlarge ?? (mayGrow && { work: { type: 'grow' } })) };
}
