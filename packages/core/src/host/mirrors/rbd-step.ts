/**
 * Decides one host's next step for a mirror that Ceph holds (an RBD image). Pure.
 *
 * `known` is what the log says about a mirror, and `found` is what this host has observed.
 */
import { incomingEpoch, type Mirrored } from '../../machine/mirror/mirrored.ts';
import type { MirrorWork, ObservedMirror } from '../../ports/mirrors.ts';
import { stepOfReceiver } from './receiver.ts';
import { assignedEpoch, isKeptOpen, type MirrorStep, stepWhenOpen } from './step.ts';

function open(
  { volume }: Mirrored,
  epoch: number,
  ...formerClientsOrNone: readonly (string | undefined)[]
): MirrorWork {
  return {
    type: 'open',
    epoch,
    isNew: !volume.created,
    formerClients: formerClientsOrNone.filter((one) => one !== undefined),
  };
}

/**
 * Maps the image for the assigned epoch, and for no other. Only the Ceph clients that the log names can have written,
 * so they are blocklisted ("shut out") first. The image's current watchers are ignored, because they may include the
 * new host.
 */
export function rbdStep(
  known: Mirrored,
  found: ObservedMirror | undefined,
  hostId: number,
  failures: number,
): MirrorStep {
  const { opened, formerClient } = known.mirror;
  const incoming = incomingEpoch(known, hostId);
  // This host is the target of a live migration. `formerClient` is the Ceph client of the host that handed the VM over
  // last time. The next hand-over overwrites that field, so this is the last chance to shut the client out.
  if (incoming !== undefined)
    return stepOfReceiver(known, found, hostId, open(known, incoming, formerClient), failures);
  const epoch = assignedEpoch(known, hostId);
  if (epoch === undefined) {
    const needsNoClose = found === undefined || isKeptOpen(known, found, hostId);
    return needsNoClose ? {} : { work: { type: 'close', isTakenOver: known.place.hostId !== hostId } };
  }
  if (found?.isOpen !== true || found.epoch !== epoch)
    return { work: open(known, epoch, opened?.client, formerClient) };
  if (formerClient !== undefined && found.shutOut !== formerClient)
    return { work: { type: 'shutOut', client: formerClient } };
  return stepWhenOpen(known, found, hostId);
}
