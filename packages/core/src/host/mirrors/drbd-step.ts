/**
 * Decides the next step for one of the two hosts of a DRBD mirror. Pure. The "owner" is the host in the volume's
 * `place`, and the other host is its "peer". An image's "stamp" (`found.epoch`) is the last epoch whose data it is
 * known to hold. A host "opens" a mirror by becoming its DRBD primary.
 *
 * `known` is what the log says about a mirror, and `found` is what this host has observed. `drbd.link` is the
 * connection: `alone` (not looking for the peer), `searching`, `blank` (neither image is complete), `unequal` (one is
 * behind) or `equal`.
 *
 * docs/internals/decisions/mirrors.md explains why these rules lose no acknowledged write.
 */

import { incomingEpoch, type Mirrored } from '../../machine/mirror/mirrored.ts';
import { same } from '../../machine/state/difference.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { Mirror } from '../../model/mirror/mirror.ts';
import { moveOf } from '../../model/move/move.ts';
import type { DrbdSetup, MirrorWork, ObservedDrbd, ObservedMirror } from '../../ports/mirrors.ts';
import { isLostOrUnapplied } from '../lost-future.ts';
import { refuseStream, stepOfReceiver } from './receiver.ts';
import { assignedEpoch, isKeptOpen, isRecorded, type MirrorStep, stepWhenOpen } from './step.ts';

/** After this many failed promotions, the new owner stops waiting for the former owner to become secondary. */
const OPENS_BEFORE_DISCONNECT = 3;

/** A resource that is up, and what the log says about it. */
interface Resource extends Mirrored {
  readonly hostId: number;
  readonly found: ObservedMirror;
  readonly drbd: ObservedDrbd;
}

/** Returns this host's DRBD configuration, or undefined while it is incomplete. */
function setupOf({ members, drbd }: Mirror, hostId: number): DrbdSetup | undefined {
  const node = members.findIndex((one) => one.hostId === hostId);
  const address = members[node]?.address;
  const peerAddress = members[1 - node]?.address;
  if (drbd === undefined || address === undefined || peerAddress === undefined) return undefined;
  return { ...drbd, node, address, peerAddress, compares: true };
}

/** Returns the last epoch for which, according to the log, this host has opened the mirror, or 0. */
function recordedEpoch({ mirror, hostId }: Resource): number {
  return mirror.members.find((one) => one.hostId === hostId)?.epoch ?? 0;
}

/** Whether this host's image can serve as the only copy: it is complete, and does not come from an outdated disk. */
function isTrusted(resource: Resource): boolean {
  const { found, drbd } = resource;
  return drbd.disk === 'good' && (found.epoch >= recordedEpoch(resource) || drbd.link === 'equal');
}

/** Whether this host's image has all data, even if the peer's image is lost. */
export function hasGoodImage(known: Mirrored, found: ObservedMirror | undefined, hostId: number): boolean {
  return found?.drbd !== undefined && isTrusted({ ...known, hostId, found, drbd: found.drbd });
}

/**
 * Answers DRBD's request (`ask`) to continue without the peer. Only the owner may continue, and only once the log has
 * recorded that the peer is behind.
 */
export function answerStep(known: Mirrored, found: ObservedMirror | undefined, hostId: number): MirrorStep {
  const ask = found?.drbd?.ask;
  if (ask === undefined) return {};
  const answer = (isGranted: boolean): MirrorStep => ({ work: { type: 'answer', ask, isGranted } });
  if (known.place.hostId !== hostId || !hasGoodImage(known, found, hostId)) return answer(false);
  if (known.mirror.granted === ask) return answer(true);
  return { command: { type: 'mirrorBehind', hostId, name: known.mirror.name, ask } };
}

/** The step of a member without an image. */
function stepWithoutImage(known: Mirrored, hostId: number, setUp: MirrorWork): MirrorStep {
  const { mirror, volume, link, place } = known;
  const inSync = link.peer?.inSync === true;
  if (place.hostId !== hostId) {
    return inSync ? { command: { type: 'mirrorBehind', hostId, name: mirror.name } } : { work: setUp };
  }
  // A blank image would be filled from the peer, which lacks the newest writes.
  if (!volume.created || inSync) return { work: setUp };
  return { problem: `its image is missing, and the one on ${link.peer?.host} is behind: bring the disk back` };
}

/** Whether a live migration to the peer is under way. Only then may there be two primaries. */
function isMovingLive({ vm, link }: Resource): boolean {
  const move = vm && moveOf(vm);
  return move?.live !== undefined && move.targetId === link.peer?.hostId;
}

/**
 * Returns the step that goes back to a single primary, and then forbids a second one again. Undefined if none is due.
 */
function stepToOnePrimary(state: ClusterState, resource: Resource): MirrorStep | undefined {
  const { link, found, drbd } = resource;
  if (drbd.allowsSecond !== true) return undefined;
  if (!found.isOpen || drbd.isPeerOpen !== true)
    return isMovingLive(resource) ? undefined : { work: { type: 'forbidSecond' } };
  // Both hosts are primary. That is temporary during a live migration, or if the other host is reachable: its process
  // is paused, and its n3xd demotes it soon. Otherwise disconnect, because after a takeover it may still have writes in
  // flight.
  const isTemporary = isMovingLive(resource) || state.host(link.peer?.hostId)?.reachable === true;
  return isTemporary && isRecorded(resource, found) ? undefined : { work: { type: 'disconnect' } };
}

/** Returns the step of the host that is not the owner. It opens the mirror only as the target of a live migration. */
function stepOfPeer(state: ClusterState, resource: Resource, failures: number): MirrorStep {
  const { link, hostId, found, drbd } = resource;
  const epoch = incomingEpoch(resource, hostId);
  // Act as the target of a live migration if the mirror is already open for it, or is closed and both images are equal.
  if (epoch !== undefined && (found.isOpen ? found.epoch === epoch : drbd.link === 'equal'))
    return stepOfReceiver(resource, found, hostId, { type: 'open', epoch, isNew: false, isSecond: true }, failures);
  if (found.isOpen) return { work: { type: 'close', isTakenOver: true } };
  // The owner's disk has failed, or is being resynchronised. That can take long, so the live migration fails and a
  // drain continues offline.
  if (epoch !== undefined && drbd.link === 'unequal' && drbd.disk === 'good') {
    const { volume, place } = resource;
    const failure = `the image of its volume ${volume.name} on ${place.host} is not up to date: migrate it offline with --cold`;
    return refuseStream(resource, hostId, epoch, failure);
  }
  const onePrimaryStep = stepToOnePrimary(state, resource);
  if (onePrimaryStep !== undefined) return onePrimaryStep;
  if (drbd.link !== 'alone') return {};
  // After a recovery, the log may have forgotten that this host wrote the newest data.
  const isForgotten = isLostOrUnapplied(state, found.epoch);
  const work = { type: 'connect', discards: link.peer?.inSync === false && !isForgotten } as const;
  if (!isForgotten) return { work };
  return { work, problem: 'it has writes that the recovered cluster does not know: choose a side with drbdadm' };
}

/** Returns the command that records in the log whether the peer is in sync. Undefined if there is nothing to record. */
function stepToRecordSync(resource: Resource, isUsed: boolean): MirrorStep | undefined {
  const { mirror, link, hostId, drbd } = resource;
  const { name, revision } = mirror;
  const isEqual = drbd.link === 'equal';
  const behind = { command: { type: 'mirrorBehind', hostId, name } } as const;
  // A running comparison has found a difference, so record the peer as behind now. The difference itself is reported
  // and repaired when the comparison ends, which may take hours.
  if (drbd.isComparing === true && drbd.differingKib !== undefined && link.peer?.inSync === true) return behind;
  if (isEqual === link.peer?.inSync) return undefined;
  // A peer that is merely disconnected misses no writes while the mirror is unused.
  const isBehind = (isUsed || drbd.link === 'unequal') && isTrusted(resource);
  if (!isEqual) return isBehind ? behind : undefined;
  const hasMarks = drbd.differingKib !== undefined && drbd.setup.compares === true;
  return hasMarks ? undefined : { command: { type: 'mirrorInSync', hostId, name, revision } };
}

/** Returns the owner's next step towards opening the mirror for `epoch`, which makes this host the primary. */
function stepToOpen(resource: Resource, epoch: number, failures: number): MirrorStep {
  const { volume, link, hostId, found, drbd } = resource;
  if (found.isOpen && found.epoch === epoch) return stepWhenOpen(resource, found, hostId);
  // Without n3xd or a quorum, the former owner stays primary. DRBD allows no second one while they are connected.
  const isBlocked = drbd.isPeerOpen === true && drbd.link === 'equal' && found.epoch === epoch;
  if (isBlocked && failures >= OPENS_BEFORE_DISCONNECT) return { work: { type: 'disconnect' } };
  if (isTrusted(resource)) return { work: { type: 'open', epoch, isNew: !volume.created } };
  if (!volume.created && drbd.link === 'blank') return { work: { type: 'begin' } };
  if (!volume.created || drbd.link === 'unequal') return {};
  return { problem: `its image is not up to date: it needs the one on ${link.peer?.host}` };
}

function stepOfOwner(state: ClusterState, resource: Resource, failures: number): MirrorStep {
  const { hostId, found, drbd } = resource;
  const epoch = assignedEpoch(resource, hostId);
  if (drbd.ask !== undefined) return {};
  const isUnused = epoch === undefined && !isKeptOpen(resource, found, hostId);
  if (found.isOpen && isUnused) return { work: { type: 'close', isTakenOver: false } };
  const known = stepToRecordSync(resource, epoch !== undefined) ?? stepToOnePrimary(state, resource);
  if (known !== undefined) return known;
  const step = epoch === undefined ? {} : stepToOpen(resource, epoch, failures);
  if (step.work !== undefined || drbd.link !== 'alone') return step;
  return { ...step, work: { type: 'connect', discards: false } };
}

/**
 * Closes the mirror after DRBD has lost acknowledged writes. The guest's process must end first: otherwise the guest
 * would retry its flush, succeed, and assume that the lost writes are stored.
 */
function stepAfterLoss({ vm }: Mirrored): MirrorStep {
  const remedy = vm === undefined ? '' : `, run \`n3xctl vm stop ${vm.name} --force --wait\`, and start it again`;
  const problem = `its only good image has failed, and has lost unsynced writes: check the disk${remedy}`;
  return { work: { type: 'close', isTakenOver: false }, problem };
}

/**
 * Returns the next step, apart from {@link answerStep}. `failures` counts how often in a row the last action has
 * failed.
 */
export function drbdStep(
  state: ClusterState,
  known: Mirrored,
  found: ObservedMirror | undefined,
  hostId: number,
  failures: number,
): MirrorStep {
  const setup = setupOf(known.mirror, hostId);
  if (setup === undefined) return { problem: 'one of its hosts has no IP address for DRBD: set network.storage' };
  const setUp = { type: 'setUp', setup } as const;
  if (found === undefined) return stepWithoutImage(known, hostId, setUp);
  const { drbd } = found;
  if (drbd === undefined) return { work: setUp };
  const resource = { ...known, hostId, found, drbd };
  const step =
    known.place.hostId === hostId ? stepOfOwner(state, resource, failures) : stepOfPeer(state, resource, failures);
  if (step.work?.type === 'close' || drbd.ask !== undefined) return step;
  // DRBD 8.4 hangs if only one end has grown its device when they connect. At the next connection both ends are ready.
  if (drbd.isStuck === true) return { work: { type: 'disconnect' } };
  if (drbd.hasLostWrites === true) return stepAfterLoss(known);
  if (drbd.disk === 'failed') {
    // DRBD calls any complete image up to date while its peer has none. So `isSpare` passes on what the log says: the
    // other image has all data, and this one may be filled again.
    const isSpare = known.place.hostId !== hostId || known.link.peer?.inSync === true;
    const problem = 'its image cannot be written: see the kernel log';
    return { work: { ...setUp, ...(isSpare && { isSpare }) }, problem };
  }
  // With another configuration, the connected host may not be the peer that the log means.
  if (!same(drbd.setup, setup)) return { work: setUp };
  if (known.place.hostId === hostId && known.volume.created && drbd.disk !== 'good' && drbd.link === 'unequal')
    return { problem: `its image is being filled from ${known.link.peer?.host}`, ...step };
  // Update the stamp after a resynchronisation. With its old stamp, this image could not take over from the peer that
  // filled it.
  const epoch = recordedEpoch(resource);
  return drbd.link === 'equal' && found.epoch < epoch ? { work: { type: 'stamp', epoch }, ...step } : step;
}
