/** Decides whether a VM has the images that it needs on its host. An image counts once the log says that it is there. */

import { poolFor, sourcesOf } from '../../machine/image/places.ts';
import { imageOf, imageTroubleText, mismatchOf } from '../../machine/image/uses.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { copyOn, type Image, type ImageCopy, imageNameFor } from '../../model/image/image.ts';
import { type ImageUse, startImages } from '../../model/image/image-uses.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { bootOf } from '../../model/vm/vm-source.ts';
import type { StartBlocker } from '../volumes/start-blocker.ts';

/** Returns the image's id if this host has a complete copy and the image suits this use. */
function usableImageId(image: Image | undefined, use: ImageUse, hostId: number): string | undefined {
  return image && copyOn(image, hostId)?.isWhole && mismatchOf(image, use) === undefined ? image.id : undefined;
}

/**
 * Returns one value for each CD-ROM drive of a VM: the id of its image, null if it is empty, or undefined while the
 * image is not on this host. A drive also counts as empty if its image was deleted, which can happen after a rollback.
 */
export function cdromsOn(state: ClusterState, vm: Vm, hostId: number): (string | null | undefined)[] {
  return (bootOf(vm.spec.source)?.cdroms ?? []).map((ref) => {
    const image = ref === null ? undefined : imageOf(state, vm.name, ref);
    return ref === null || image === undefined ? null : usableImageId(image, { ref }, hostId);
  });
}

/**
 * Returns the id of the image from which a new volume is created. Null if the volume starts empty, and undefined while
 * the image is not on this host.
 */
export function volumeImageOn(state: ClusterState, vm: Vm, volume: string, hostId: number): string | null | undefined {
  const use = startImages(vm).find((one) => one.volume?.name === volume);
  return use === undefined ? null : usableImageId(imageOf(state, vm.name, use.ref), use, hostId);
}

/** Describes the progress of a host's copy of an image. The percentage is rounded down to a multiple of `stepPercent`. */
export function copyText(state: ClusterState, copy: ImageCopy | undefined, stepPercent = 1): string {
  if (copy === undefined) return 'no host with enough free space has been chosen yet';
  const { progress, problem } = copy;
  const host = state.host(copy.hostId);
  if (host?.reachable !== true) return `${host?.name ?? 'its host'} is unreachable`;
  if (problem !== undefined) return `${host.name} tries again: ${problem}`;
  if (progress === undefined) return `${host.name} is about to get it`;
  const { step, bytes, totalBytes } = progress;
  const percentText = totalBytes
    ? `, ${Math.min(100, stepPercent * Math.floor((100 * bytes) / totalBytes / stepPercent))}%`
    : '';
  return `${step} ${step === 'downloading' || step === 'converting' ? 'on' : 'to'} ${host.name}${percentText}`;
}

function failed(reason: string, message: string): StartBlocker {
  return { phase: 'failed', reason, message };
}

/** Returns why a host cannot get an image now, worded to follow the image's name. Undefined if it only has to wait. */
function obstacleOf(state: ClusterState, image: Image, hostId: number): string | undefined {
  const { content } = image;
  const copy = copyOn(image, hostId);
  const host = state.host(hostId);
  const imageFailure = imageTroubleText(image);
  if (imageFailure !== undefined || content === undefined || host === undefined) return imageFailure;
  if (sourcesOf(state, image).length === 0) return 'is only on hosts that are unreachable: bring one back';
  if (copy?.problem !== undefined) return `does not reach ${host.name}: ${copy.problem}`;
  if (copy !== undefined || poolFor(state, host, image) !== undefined) return undefined;
  return `needs ${formatSizeMib(content.usedMib)}, which no pool of ${host.name} has: free some space, or move the VM`;
}

/** Returns why one image keeps a VM from starting. A deleted image blocks only a volume: a CD-ROM drive stays empty. */
function blockerOf(state: ClusterState, vm: Vm, use: ImageUse, hostId: number): StartBlocker | undefined {
  const { ref, volume } = use;
  const image = imageOf(state, vm.name, ref);
  const name = imageNameFor(vm.name, ref);
  if (image === undefined) {
    return volume && failed('ImageMissing', `its image ${name} does not exist: add it with \`n3xctl image create\``);
  }
  const mismatch = mismatchOf(image, use);
  if (mismatch !== undefined) return failed('ImageUnfit', mismatch);
  if (copyOn(image, hostId)?.isWhole) return undefined;
  const obstacle = obstacleOf(state, image, hostId);
  if (obstacle !== undefined) return failed('ImageMissing', `its ${volume ? 'image' : 'CD-ROM'} ${name} ${obstacle}`);
  // Until an image has its content, show the copy of the host that creates it. Afterwards show this host's copy.
  const copy = image.content === undefined ? image.copies[0] : copyOn(image, hostId);
  // Report progress in steps of 10 %, because each new message is a log entry for every waiting VM.
  const detail = copy === undefined ? '' : `: ${copyText(state, copy, 10)}`;
  return { phase: 'building', reason: 'WaitingForImage', message: `waits for its image ${name}${detail}` };
}

/** Why a VM must wait for an image, or cannot have it; undefined when all are here. */
export function imageBlocker(state: ClusterState, vm: Vm, hostId: number): StartBlocker | undefined {
  const blockers = startImages(vm).flatMap((use) => blockerOf(state, vm, use, hostId) ?? []);
  return blockers.find(({ phase }) => phase === 'failed') ?? blockers[0];
}
