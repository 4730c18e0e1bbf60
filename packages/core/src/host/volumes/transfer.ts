/** Transfers the data of a guest from its places into volumes (`adopt`), or back (`release`). Pure. */
import type { VolumeCommand } from '../../machine/volume/commands.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { TRANSFERRING, type VmVolume, type VolumeTransfer } from '../../model/volume/volume.ts';
import type { ObservedVolume, VolumeAction } from '../../ports/volumes.ts';
import type { ActionFailure } from '../attempts.ts';
import { type CopyInput, copyToAccept, hostVolume } from './copies.ts';
import { volumeProblem } from './start-blocker.ts';

/** Input of a reconciliation. */
export interface TransferInput extends CopyInput {
  readonly observed: ReadonlyMap<string, ObservedVolume>;
  /** Why exactly this action has failed. */
  readonly failureOf?: (action: VolumeAction) => ActionFailure | undefined;
}

/** The next action of a transfer, or the report of its end. */
export type TransferStep =
  { readonly action: VolumeAction } | { readonly report: VolumeCommand<'vmVolumesTransferred'> };

function isTransferred({ observed }: TransferInput, { type, index }: VolumeTransfer, { uid }: VmVolume): boolean {
  return type === 'adopt' ? observed.has(uid) : observed.get(uid)?.released === index;
}

function sizesOf({ observed }: TransferInput, { volumes }: VolumeTransfer) {
  return volumes.map((uid) => ({ uid, mib: Math.max(1, observed.get(uid)?.sizeMib ?? 1) }));
}

/**
 * Returns the next step of a VM's transfer. One volume is transferred at a time, and the first failure ends the
 * transfer, because the guest is waiting. Unless the data stays in place, it is undefined until the log has the
 * host's report that the guest is stopped for this transfer.
 */
export function transferStep(input: TransferInput, vm: Vm): TransferStep | undefined {
  const { hostId, observed, copies } = input;
  const { name, status, volumeTransfer: transfer } = vm;
  if (transfer === undefined || vm.deleting) return undefined;
  const { isInPlace, isExclusive } = transfer;
  if (!isInPlace && (status.reason !== TRANSFERRING || status.observedGeneration !== vm.generation)) return undefined;
  const report = { type: 'vmVolumesTransferred', hostId, name, index: transfer.index } as const;
  const next = vmVolumes(vm).find((one) => transfer.volumes.includes(one.uid) && !isTransferred(input, transfer, one));
  if (next === undefined) return { report: isInPlace ? { ...report, sizes: sizesOf(input, transfer) } : report };
  // A copy from another host must first be put in place as the volume.
  if (copyToAccept(next, hostId, copies) !== undefined) return undefined;
  const subject = { volume: hostVolume(next), vm: name };
  const action: VolumeAction =
    transfer.type === 'adopt'
      ? { type: 'adopt', ...subject, ...(isInPlace && { isInPlace }), ...(isExclusive && { isExclusive }) }
      : { type: 'release', ...subject, transfer: transfer.index };
  const unusable = next.created ? volumeProblem(name, next, observed.get(next.uid), next.place?.host ?? '') : undefined;
  const failure = unusable ?? input.failureOf?.(action);
  if (failure === undefined) return { action };
  return { report: { ...report, failure: failure.message.slice(0, 512), ...(isInPlace && { refused: next.uid }) } };
}
