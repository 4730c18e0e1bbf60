/** The next step of one host for an image in Ceph. Pure. */
import type { Mirrored } from '../../machine/mirror/mirrored.ts';
import type { ObservedMirror } from '../../ports/mirrors.ts';
import { assignedEpoch, type MirrorStep, stepWhenOpen } from './step.ts';

/**
 * Maps the image for the assigned epoch, and for no other. Only the client in the log can have written, so that one is
 * shut out first. The current watchers of the image play no part: they may include the new host.
 */
export function rbdStep(known: Mirrored, found: ObservedMirror | undefined, hostId: number): MirrorStep {
  const epoch = assignedEpoch(known, hostId);
  if (epoch === undefined) {
    return found === undefined ? {} : { work: { type: 'close', isTakenOver: known.place.hostId !== hostId } };
  }
  if (found?.isOpen === true && found.epoch === epoch) return stepWhenOpen(known, found, hostId);
  const formerClient = known.mirror.opened?.client;
  const former = formerClient === undefined ? {} : { formerClient };
  return { work: { type: 'open', epoch, isNew: !known.volume.created, ...former } };
}
