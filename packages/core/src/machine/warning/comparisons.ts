/**
 * Warnings about the periodic comparison of a mirror's two images: the images differed, or the comparison is overdue.
 */
import { COMPARE_MS } from '../../model/mirror/mirror.ts';
import { findMirrored } from '../mirror/mirrored.ts';
import type { ClusterState } from '../state/state.ts';
import type { Loss } from './losses.ts';

/**
 * Yields these warnings at the wall-clock time `wallMs`. The warning of a volume without a VM is about the volume's
 * host.
 */
export function* comparisonProblems(state: ClusterState, wallMs: number): Generator<Loss> {
  for (const { name, difference, comparison, comparedAtMs = wallMs } of state.table('mirror').all()) {
    // A comparison is late once it has run for the usual interval, or has been due for that long. One that has not
    // begun can be late too, because a resize or a change of peer that never ends blocks it.
    const isLate = wallMs - (comparison?.begunAtMs ?? comparedAtMs + COMPARE_MS.usual) >= COMPARE_MS.usual;
    const mirroredVolume = difference !== undefined || isLate ? findMirrored(state, name) : undefined;
    if (mirroredVolume === undefined) continue;
    const { vm, volume, place, link } = mirroredVolume;
    const about = vm === undefined ? ({ kind: 'host', name: place.host } as const) : { kind: vm.kind, name: vm.name };
    const label = vm === undefined ? volume.uid : volume.name;
    if (difference !== undefined) {
      const { kib, host, isPending, atMs: sinceMs } = difference;
      const repair = isPending
        ? `${host} cannot take over until it is repaired`
        : `n3x has overwritten them on ${host}`;
      const advice =
        "Check the disks of both hosts, and the guest's file system: see docs/guides/mirrors.md#if-the-images-differ";
      const message = `${kib} KiB of volume ${label} differed between its two images, and ${repair}. ${advice}`;
      yield { ...about, topic: `differs/${volume.uid}`, code: 'MirrorDiffered', message, sinceMs };
    }
    // A peer that is behind or away has its own warning.
    const isPeerHealthy = link.peer?.inSync === true && state.host(link.peer.hostId)?.reachable === true;
    if (!isLate || !isPeerHealthy) continue;
    const message = `the comparison of the two images of volume ${label} has not ended within a week: see the logs of n3xd and the kernel on ${place.host}`;
    yield { ...about, topic: `compare/${volume.uid}`, code: 'MirrorNotCompared', message };
  }
}
