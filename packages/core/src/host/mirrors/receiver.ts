/**
 * Opens a VM's mirrors on the target of a live migration, while the source host still has them open. The "receiver" is
 * the VM's paused process on that target. It writes nothing before the hand-over.
 *
 * `known` is what the log says about a mirror, and `found` is what this host has observed.
 */
import { findMirrored, incomingEpoch, type Mirrored } from '../../machine/mirror/mirrored.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import type { MirrorWork, ObservedMirror } from '../../ports/mirrors.ts';
import type { MirrorStep } from './step.ts';

/** The migration fails after this many failed attempts to open a mirror. */
const OPENS_MAX = 3;

function isOpenFor(found: ObservedMirror | undefined, epoch: number | undefined): found is ObservedMirror {
  return found?.isOpen === true && found.epoch === epoch;
}

/** Whether the log records the observed opening (its epoch and Ceph client) as that of the receiver. */
function isRecorded({ mirror: { incoming } }: Mirrored, found: ObservedMirror): boolean {
  return incoming?.epoch === found.epoch && incoming.client === found.client;
}

/**
 * Returns the command that fails the live migration to this host. `index` is the log index that identifies the
 * migration.
 */
export function refuseStream({ vm }: Mirrored, hostId: number, index: number, failure: string): MirrorStep {
  if (vm === undefined) return {};
  return { command: { type: 'vmMoveStreaming', hostId, name: vm.name, uid: vm.uid, index, failure } };
}

/**
 * Returns the step of a live migration's target. `open` is the DRBD or Ceph action that opens the mirror, and has
 * failed `failures` times.
 */
export function stepOfReceiver(
  known: Mirrored,
  found: ObservedMirror | undefined,
  hostId: number,
  open: MirrorWork,
  failures: number,
): MirrorStep {
  const { mirror, volume } = known;
  const epoch = incomingEpoch(known, hostId);
  if (epoch === undefined) return {};
  if (isOpenFor(found, epoch)) {
    if (isRecorded(known, found)) return {};
    const { name, revision } = mirror;
    const client = found.client === undefined ? {} : { client: found.client };
    return { command: { type: 'mirrorOpened', hostId, name, epoch, revision, ...client } };
  }
  if (failures < OPENS_MAX) return { work: open };
  const failure = `its target cannot open the mirror of ${volume.name}: see the log of n3xd there`;
  return refuseStream(known, hostId, epoch, failure);
}

/** Whether the receiver of a VM may start: each of its mirrors is open here, and the log knows that. */
export function hasOpenedMirrors(
  state: ClusterState,
  vm: Vm,
  hostId: number,
  observed: ReadonlyMap<string, ObservedMirror> | undefined,
): boolean {
  return vmVolumes(vm).every(({ mirror }) => {
    if (mirror === undefined) return true;
    const known = findMirrored(state, mirror.name);
    const found = observed?.get(mirror.name);
    return known !== undefined && isOpenFor(found, incomingEpoch(known, hostId)) && isRecorded(known, found);
  });
}
