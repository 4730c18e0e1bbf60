/**
 * Adopts microVMs that existed on a host before n3x managed it, and hands VMs back to their hosts as unmanaged ones.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { usedDevices } from '../../model/device/device-uses.ts';
import { UNKNOWN_PLACE } from '../../model/volume/data-place.ts';
import { declaredVolumes } from '../../model/volume/vm-data.ts';
import { busyProblem } from '../activity/busy.ts';
import type { Entry } from '../kind.ts';
import { applyAddressDraft } from '../network/address-allocation.ts';
import { decision, unfit } from '../placement/assign.ts';
import { misfits } from '../placement/fit.ts';
import { secretsOwner } from '../secret/carried.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, staleRequestRefusal, unchanged, type Verdict } from '../verdict.ts';
import { releaseDeclared } from '../volume/transfer.ts';
import { placeVolumes } from '../volume/volumes.ts';
import type { VmCommand } from './commands.ts';
import { draftVm, keepingVolumes } from './vm.ts';

/** `vmAdopt`. Creates the VM and assigns it to its host in the same entry, so that no other host can get it. */
export function applyVmAdopt(tx: Transaction, command: VmCommand<'vmAdopt'>, { cluster }: Entry): Verdict {
  const { name, hostId } = command;
  const host = tx.state.host(hostId);
  if (host === undefined) return notFound('host', String(hostId));
  const existing = tx.state.vm(name);
  // This is a repeated request: the VM was adopted on this host, and has had no other assignment since.
  if (
    existing !== undefined &&
    existing.adoptedAt === existing.assignment?.epoch &&
    existing.assignment?.hostId === hostId
  ) {
    if (!existing.deleting) return unchanged({ hostId, epoch: existing.assignment.epoch });
  }
  if (existing !== undefined) {
    const message = `a VM ${name} exists already: the one on ${host.name} cannot be adopted under the same name. It keeps running unchanged`;
    return no(ERROR_CODES.conflict, message, { name, host: host.name });
  }
  const draft = draftVm(tx.state, cluster, { ...command, isAdopted: true }, tx);
  if (draft.type === 'refused') return draft.verdict;
  // The draft type `there` means that the VM already exists with this spec.
  if (draft.type === 'there') return unchanged();
  // Ignores the misfit `taken`: the existing microVM of the same name is the one to adopt.
  const brokenRules = misfits(draft.vm, host, tx.state.indexes).filter(({ rule }) => rule !== 'taken');
  const refusal = unfit(draft.vm, host, brokenRules, 'It keeps running there, unmanaged');
  if (refusal !== undefined) return refusal;
  tx.put({ ...cluster, nextVmOrdinal: draft.nextVmOrdinal });
  applyAddressDraft(tx, draft.addresses);
  const message = `was on ${host.name} before; its host takes it over`;
  for (const volume of draft.taken) tx.delete(volume);
  // n3x does not know where an adopted guest keeps its data.
  const settled = placeVolumes(tx, { ...draft.vm, ...(draft.vm.dataPlaces && { dataPlaces: [UNKNOWN_PLACE] }) }, host);
  const recorded = decision(tx, { maker: 'adoption' }, { hostId });
  const vm = { ...settled, assignment: { hostId, epoch: tx.index }, adoptedAt: tx.index, decision: recorded };
  const phase = command.power === 'running' ? 'starting' : 'stopped';
  tx.put({ ...vm, status: { ...vm.status, phase, reason: 'Adopted', message } });
  tx.event({ kind: 'vm', name }, 'Adopted', `adopted on ${host.name}, ${command.power}`);
  return done({ hostId, epoch: tx.index });
}

/**
 * Applies `vmRelease`, which hands a VM back to its host. The host removes the marks of n3x and leaves everything else
 * as it is. Then the record is deleted. For a VM with declared volumes (those that its own Nix code defines), the
 * command only starts the transfer that the result's `transfer` names, and must be repeated once that has ended.
 */
export function applyVmRelease(tx: Transaction, command: VmCommand<'vmRelease'>): Verdict {
  const { name, ifModifiedIndex } = command;
  const vm = tx.state.vm(name);
  if (vm === undefined) return notFound('vm', name);
  if (vm.releasing === true) return unchanged();
  const conflict = vm.deleting ? undefined : staleRequestRefusal('VM', vm, ifModifiedIndex);
  if (conflict !== undefined) return conflict;
  const busy = busyProblem(tx.state, vm, 'release', `VM ${name}`);
  if (busy !== undefined) return no(vm.deleting ? ERROR_CODES.conflict : ERROR_CODES.refused, busy, { name });
  if (vm.assignment === null) {
    const message = `VM ${name} has no host that it could be handed back on: delete it with \`n3xctl vm delete ${name}\``;
    return no(ERROR_CODES.refused, message, { name });
  }
  if (vm.spec.secrets !== undefined) {
    const message = `VM ${name} has secrets, and cannot start without n3x: first run \`n3xctl vm update ${name} --secret none\``;
    return no(ERROR_CODES.refused, message, { name });
  }
  const owner = vm.carried?.paths.length ? secretsOwner(tx.state, vm) : undefined;
  if (owner !== undefined && owner.id !== vm.assignment.hostId) {
    const message = `VM ${name} gets its secrets from ${owner.name} through n3x: first run \`n3xctl vm migrate ${name} --to ${owner.name}\``;
    return no(ERROR_CODES.refused, message, { name });
  }
  if (usedDevices(vm.spec).length > 0) {
    const message = `VM ${name} gets devices from n3x: first run \`n3xctl vm update ${name} --device none --share none\``;
    return no(ERROR_CODES.refused, message, { name });
  }
  if (declaredVolumes(vm).length > 0) return releaseDeclared(tx, vm);
  // If its host is lost now, the VM ends like a deleted one.
  tx.put({ ...keepingVolumes(vm), deleting: true, releasing: true });
  tx.event({ kind: 'vm', name }, 'ReleaseRequested', 'to be handed back on its host as it is');
  return done({ hostId: vm.assignment.hostId, epoch: vm.assignment.epoch });
}
