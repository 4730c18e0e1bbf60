/**
 * Handles what sets a restored VM apart from a new VM: its data may be on a host that cannot run it, and its volumes
 * may be larger than its spec says.
 */

import type { SavedVm } from '../../model/backup/backup-job.ts';
import type { Host } from '../../model/host/host.ts';
import { hasMachine } from '../../model/host/qemu.ts';
import type { BootIdentity } from '../../model/vm/boot.ts';
import { FIRST_HARDWARE } from '../../model/vm/hardware-revision.ts';
import { bootOf, type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { aboutVm } from '../about.ts';
import { CLAIMS_SINCE } from '../claim/collisions.ts';
import { inForce } from '../in-force.ts';
import { unfit } from '../placement/assign.ts';
import { type Misfit, misfits } from '../placement/fit.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, type Verdict } from '../verdict.ts';
import { dataFits, withData } from '../volume/thin.ts';
import { withVolumes } from '../volume/volumes.ts';
import type { BackupCommand } from './commands.ts';
import { putBackups, scheduleProgressOf } from './record.ts';

const RULES_BARRING_DATA: ReadonlySet<Misfit['rule']> = new Set<Misfit['rule']>([
  'pinned',
  'joining',
  'leaving',
  'unreachable',
  'restarting',
  'cordoned',
  'unreported',
  'pool',
  'disk',
]);

/** Whether a rule keeps even the volumes of a VM off a host. */
export function barsData({ rule }: Misfit): boolean {
  return RULES_BARRING_DATA.has(rule);
}

/**
 * Like `misfits`, for a restored VM. With `dataMib`, a pool needs space only for the data in the volumes, not for their
 * full sizes.
 */
export function restoreMisfits(state: ClusterState, vm: Vm, host: Host, dataMib?: readonly number[]): Misfit[] {
  const volumes = withData(vmVolumes(vm), dataMib);
  return misfits(vm, host, state.indexes).filter(
    (one) => one.rule !== 'disk' || !dataFits(state, host, one.pool, volumes),
  );
}

/**
 * Places the volumes of a new VM on a host without assigning the VM to it. Like a preempted VM, it can then start only
 * there.
 */
export function placeVolumes(tx: Transaction, vm: Vm, host: Host, dataMib?: readonly number[]): Verdict {
  const refusal = unfit(vm, host, restoreMisfits(tx.state, vm, host, dataMib).filter(barsData), 'Try again');
  if (refusal !== undefined) return refusal;
  // `since` is the log index at which the volumes came to this host.
  const place = { hostId: host.id, host: host.name, since: tx.index };
  const volumes = vmVolumes(vm).map((volume) => ({ ...volume, place, created: true }));
  tx.put(withVolumes(vm, volumes));
  return done();
}

/**
 * Returns the boot identity of a restored image-based VM, with notes for the user. A machine type that the host lacks
 * is dropped. Undefined for other VMs.
 */
export function restoredMachine(
  { spec, uid, identity }: Pick<SavedVm, 'spec' | 'uid' | 'identity'>,
  { name, facts }: Host,
): { identity: BootIdentity; notes: string[] } | undefined {
  if (bootOf(spec.source) === undefined) return undefined;
  const { instanceId = uid, machineType, ...rest } = identity ?? {};
  if (machineType === undefined || facts?.qemu === undefined || hasMachine(facts.qemu, machineType))
    return { identity: { ...identity, instanceId }, notes: [] };
  return {
    identity: { ...rest, instanceId },
    notes: [`${name} lacks the machine type ${machineType}, so the guest gets another one`],
  };
}

/** The `copyOf` of the VM `name`, which is made from `saved`. That may be a copy itself, or have been restored since. */
export function firstOriginal(state: ClusterState, saved: NonNullable<Vm['copyOf']>, name: string): typeof saved {
  const living = saved.name === name ? undefined : state.vm(saved.name);
  return { name: saved.name, uid: living?.copyOf?.uid ?? living?.uid ?? saved.uid };
}

/**
 * Stores a restored VM with the details from its backup, and emits a warning event for the settings that were left out.
 */
export function putRestored(tx: Transaction, vm: Vm, command: BackupCommand<'backupRestore'>): void {
  const { stateVersion, identity, specSizes, of, savedAtMs, leftOut = [], copyOf, after } = command;
  let { source } = vm.spec;
  if (specSizes !== undefined && source.kind === 'inline') {
    // The quota and the free space were checked with the real sizes, so the spec may only get smaller sizes.
    const volumes = source.volumes.map((one, at) => ({
      ...one,
      sizeMib: Math.min(one.sizeMib, specSizes[at] ?? one.sizeMib),
    }));
    source = { ...source, volumes };
  }
  const restored = tx.put({
    ...vm,
    spec: { ...vm.spec, source },
    ...(stateVersion === undefined ? {} : { stateVersion }),
    ...(identity && { identity }),
    ...(vm.hardware && { hardware: command.hardware ?? FIRST_HARDWARE }),
    ...(of !== undefined ? { restoredFrom: of.backup } : {}),
    ...(of && savedAtMs !== undefined && { restoredBackup: { target: of.target, atMs: savedAtMs } }),
    ...(copyOf && { copyOf: firstOriginal(tx.state, copyOf, vm.name) }),
    ...(after === 'test' && inForce(tx.state, CLAIMS_SINCE) && { isolated: true as const }),
  });
  // The backups of the original VM's schedules keep their retention, so the new VM gets a record for each of those
  // schedules.
  const schedules = [...tx.state.table('backupschedule').all()]
    .filter(({ name }) => command.schedules?.includes(name) && projectOf(name) === projectOf(vm.name))
    .map(({ name }) => scheduleProgressOf(restored, name));
  if (schedules.length > 0) putBackups(tx, restored, { good: [], schedules });
  for (const { message } of leftOut) tx.event(aboutVm(vm.name), 'RestoredWithout', message, 'warning');
}
