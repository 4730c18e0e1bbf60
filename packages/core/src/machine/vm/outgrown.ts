/** Handles VMs whose build turns out to need more than their host has left. */

import type { Host } from '../../model/host/host.ts';
import { hostCapacity } from '../../model/host/host.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import { type Vm, vmResources } from '../../model/vm/vm.ts';
import { isHostBound, needsNoHostData } from '../../model/volume/vm-data.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { lastReady } from './revisions.ts';

/**
 * Describes the resources that a host lacks when a VM on it grows from `before` to `after`; undefined when it has
 * enough.
 */
export function growthShortageText(state: ClusterState, host: Host, before: Vm, after: Vm): string | undefined {
  // A released VM reserves nothing now, and is checked with its new size when it needs its reservation again.
  if (after.room === 'released') return undefined;
  const had = vmResources(before);
  const needs = vmResources(after);
  const capacity = hostCapacity(host);
  const load = state.load(host.id);
  const availableVcpu = capacity.vcpu - load.vcpu + had.vcpu;
  const availableMib = capacity.memoryMib - load.memoryMib + had.memoryMib;
  const lacks: string[] = [];
  if (needs.vcpu > had.vcpu && needs.vcpu > availableVcpu)
    lacks.push(`${needs.vcpu} vcpu, but ${host.name} has only ${availableVcpu}`);
  if (needs.memoryMib > had.memoryMib && needs.memoryMib > availableMib) {
    const free = availableMib <= 0 ? 'none' : formatSizeMib(availableMib);
    lacks.push(`${formatSizeMib(needs.memoryMib)} of memory, but ${host.name} has ${free}`);
  }
  return lacks.length === 0 ? undefined : `its build needs ${lacks.join('; ')}`;
}

/** Whether the VM's host has never started it, as far as its status shows. */
export function isUnstarted({ status }: Vm): boolean {
  return status.pid === undefined && status.bootedRunner === undefined;
}

/** Whether the VM is being updated and can return to its previous build. */
export function canRollBack({ revision, revisions }: Vm): boolean {
  return revision?.state === 'pending' && revision.restores === undefined && lastReady(revisions ?? []) !== undefined;
}

/**
 * Stores `next`, which needs more than its host has. `lack` describes what is missing. The host removes what it has
 * built, and the VM waits for a host with enough capacity. A VM that is running or has data on the host stays there.
 */
export function storeOutgrown(tx: Transaction, next: Vm, host: Host, lack: string): Vm {
  const about = { kind: 'vm', name: next.name } as const;
  // `dataPlaces` still describes the earlier builds, with which a stopped VM may have run and written data.
  const hadData = isHostBound(next);
  const hasNeverRun = isUnstarted(next) && next.status.startedAgain === undefined && !hadData;
  if (!hasNeverRun && (next.status.pid !== undefined || !needsNoHostData(next))) {
    tx.event(about, 'Overcommitted', `stays on ${host.name}, although ${lack}`, 'warning');
    return tx.put(next);
  }
  const { home, ...rest } = next;
  const message = `${lack}: it moves to a host with enough room`;
  tx.event(about, 'Outgrown', message, 'warning');
  // `home` is the host with data of the VM outside its volumes. A VM that never ran on the host has no data there.
  const leaving = hasNeverRun || home === undefined ? rest : next;
  return tx.putVmStatus({ ...leaving, moving: { cause: 'outgrown' } }, { ...next.status, reason: 'Outgrown', message });
}
