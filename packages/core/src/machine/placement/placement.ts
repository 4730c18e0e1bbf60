/**
 * Applies the placement decisions of users and of the scheduler (the placement controller): assigning a VM to a host,
 * preempting other VMs for it, and recording that no host fits.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { hostZone } from '../../model/host/host.ts';
import { awaitsImages } from '../../model/image/image-uses.ts';
import { type Vm, vmPriority } from '../../model/vm/vm.ts';
import { isDisposable } from '../../model/volume/vm-data.ts';
import { aboutVm } from '../about.ts';
import { busyProblem } from '../activity/busy.ts';
import type { Entry } from '../kind.ts';
import { protectingGuarantee } from '../project/quota.ts';
import { withoutVms } from '../state/occupancy.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, staleRequestRefusal, unchanged, type Verdict } from '../verdict.ts';
import { assign, decision, unfit } from './assign.ts';
import type { PlacementCommand } from './commands.ts';
import { misfits } from './fit.ts';

/** Returns the VM that a placement decision is about, or a refusal if the decision is out of date. */
function findDecisionVm(
  tx: Transaction,
  command: { name: string; uid: string; baseIndex: number },
): { vm: Vm } | { refusal: Verdict } {
  const { name, uid, baseIndex } = command;
  const vm = tx.state.vm(name);
  if (vm === undefined) return { refusal: notFound('vm', name, 'it was deleted during its placement') };
  if (vm.uid !== uid || vm.modifiedIndex !== baseIndex) {
    const message = `VM ${name} has changed since index ${baseIndex}, which the decision was made from: decide again`;
    return { refusal: no(ERROR_CODES.conflict, message, { name, modifiedIndex: vm.modifiedIndex }) };
  }
  const refusal = needsNoHostRefusal(tx, vm);
  return refusal === undefined ? { vm } : { refusal };
}

/** Refuses to place a VM that needs no host: it has one, is stopped or is being deleted. */
function needsNoHostRefusal(tx: Transaction, { name, assignment, deleting, power }: Vm): Verdict | undefined {
  if (assignment === null && !deleting && power === 'running') return undefined;
  const host = assignment === null ? undefined : tx.state.host(assignment.hostId)?.name;
  const state = deleting ? 'is being deleted' : assignment !== null ? `has a host, ${host}` : 'is stopped';
  return no(ERROR_CODES.refused, `VM ${name} ${state}: it needs no host`, { name });
}

/** Applies `vmAssign`, the scheduler's choice of a host. */
export function applyVmAssign(tx: Transaction, command: PlacementCommand<'vmAssign'>, { cluster }: Entry): Verdict {
  const found = findDecisionVm(tx, command);
  if ('refusal' in found) return found.refusal;
  const { vm } = found;
  const host = tx.state.host(command.hostId);
  if (host === undefined) return notFound('host', String(command.hostId), 'it left while the decision was made');
  return assign(tx, cluster, vm, host, '', { maker: 'scheduler', weighing: command.weighing });
}

/** Applies `vmPlace`, a user's choice of a host. The same rules apply as for the scheduler. */
export function applyVmPlace(tx: Transaction, command: PlacementCommand<'vmPlace'>, { cluster }: Entry): Verdict {
  const vm = tx.state.vm(command.name);
  if (vm === undefined) return notFound('vm', command.name);
  const conflict = staleRequestRefusal('VM', vm, command.ifModifiedIndex);
  if (conflict !== undefined) return conflict;
  const host = tx.state.hostByName(command.host);
  if (host === undefined) return notFound('host', command.host);
  if (vm.assignment?.hostId === host.id) return unchanged({ hostId: host.id, epoch: vm.assignment.epoch });
  // A stopped VM normally gets no host. An imported VM is the exception: it must get its volumes without a start,
  // because its original may still run.
  const refusal = vm.assignment === null && awaitsImages(vm) ? undefined : needsNoHostRefusal(tx, vm);
  return refusal ?? assign(tx, cluster, vm, host, ' by hand', { maker: 'user' });
}

/** Why `other` must not be preempted for `vm`, or undefined if it may be. */
function whyNotPreemptible(
  state: ClusterState,
  other: Vm | undefined,
  vm: Vm,
  victim: Victim,
  hostId: number,
): string | undefined {
  if (other === undefined || other.uid !== victim.uid) return 'it is gone';
  if (other.assignment?.hostId !== hostId || other.assignment.epoch !== victim.epoch) return 'it has moved';
  const busy = busyProblem(state, other, 'preemption');
  if (busy !== undefined) return busy;
  if (vmPriority(other) >= vmPriority(vm)) return 'it has the same or a higher priority';
  return isDisposable(other) ? undefined : 'it has its data there';
}

type Victim = PlacementCommand<'vmPreempt'>['victims'][number];

/**
 * Applies `vmPreempt`. The victims are stopped and removed, and only then lose their host. Their capacity stays
 * reserved until then.
 */
export function applyVmPreempt(tx: Transaction, command: PlacementCommand<'vmPreempt'>): Verdict {
  const found = findDecisionVm(tx, command);
  if ('refusal' in found) return found.refusal;
  const { vm } = found;
  const host = tx.state.host(command.hostId);
  if (host === undefined) return notFound('host', String(command.hostId), 'it left while the decision was made');
  const victims = new Map<string, Vm>();
  for (const victim of command.victims) {
    const other = tx.state.vm(victim.name);
    const why = whyNotPreemptible(tx.state, other, vm, victim, host.id);
    if (why !== undefined || other === undefined) {
      const message = `VM ${victim.name} cannot be preempted for ${vm.name}: ${why}. Decide again`;
      return no(ERROR_CODES.conflict, message, { name: vm.name, victim: victim.name });
    }
    victims.set(other.name, other);
  }
  const others = [...victims.values()];
  // A project's guarantee is the part of its quota that preemption must leave it.
  const guarantee = protectingGuarantee(tx.state, vm, others);
  if (guarantee !== undefined) {
    const names = others.map(({ name }) => name).join(', ');
    const message = `VM ${names} cannot be preempted for ${vm.name}: ${guarantee}. Decide again`;
    return no(ERROR_CODES.refused, message, { name: vm.name, rules: ['guarantee'] });
  }
  const refusal = unfit(vm, host, misfits(vm, host, withoutVms(tx.state.indexes, host.id, hostZone(host), others)));
  if (refusal !== undefined) return refusal;
  for (const other of others) {
    const message = `is being preempted for ${vm.name} on ${host.name}: its priority ${vmPriority(other)} is below ${vmPriority(vm)}`;
    tx.putVmStatus(
      { ...other, moving: { cause: 'preempted', for: vm.name } },
      { ...other.status, reason: 'Preempted', message },
    );
    tx.event(aboutVm(other.name), 'Preempted', message, 'warning');
  }
  const names = others.map(({ name }) => name).join(', ');
  // `access/hidden-names.ts` finds the names by these words.
  const message = `waits until ${names} ${others.length === 1 ? 'has' : 'have'} made room on ${host.name}`;
  tx.putVmStatus(vm, { ...vm.status, phase: 'pending', reason: 'WaitsForRoom', message });
  tx.event(aboutVm(vm.name), 'Preempting', message);
  return done({ hostId: host.id });
}

/** Applies `vmUnplaceable`: the VM stays pending, and its status says why no host fits. */
export function applyVmUnplaceable(tx: Transaction, command: PlacementCommand<'vmUnplaceable'>): Verdict {
  const found = findDecisionVm(tx, command);
  if ('refusal' in found) return found.refusal;
  const { vm } = found;
  const { reason, message, weighing } = command;
  if (vm.status.phase === 'pending' && vm.status.reason === reason && vm.status.message === message) {
    return unchanged();
  }
  const recorded = decision(tx, { maker: 'scheduler', weighing }, { message });
  tx.putVmStatus({ ...vm, decision: recorded }, { ...vm.status, phase: 'pending', reason, message });
  tx.event(aboutVm(vm.name), reason, message, 'warning');
  return done();
}
