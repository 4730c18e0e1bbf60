/**
 * Applies the commands that work on stored backups: restore, test, verify, prune and delete. An import is a restore
 * from a file.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import { applyAnnotate } from '../annotate.ts';
import type { Entry } from '../kind.ts';
import { assign } from '../placement/assign.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { applyVmCreate, withKeptReservation } from '../vm/vm.ts';
import { volumeSpecs, withVolumes } from '../volume/volumes.ts';
import type { BackupCommand } from './commands.ts';
import { addJob, queueRefusal } from './queue.ts';
import { placeVolumes, putRestored } from './restored-vm.ts';

/**
 * Returns the error message for a restore whose VM name is taken. `isBackup` says that the data is a backup of that
 * same VM.
 */
export function takenText(name: string, isBackup: boolean): string {
  const other = isBackup ? 'replace its data with --in-place' : 'delete it first';
  return `VM ${name} exists: choose another name with --as, or ${other}`;
}

/**
 * Returns the VM with its volumes marked as waiting for their data. Volumes that the backup excludes are marked to
 * start empty.
 */
function withPendingVolumes(vm: Vm, { labels, dataMib, excluded }: BackupCommand<'backupRestore'>): Vm {
  const volumes = vmVolumes(vm).map((volume, position): VmVolume => {
    // `madeAs` is the name in the label of the volume's file system.
    const madeAs = labels[position] ?? volume.name;
    return {
      ...volume,
      created: true,
      origin: { type: 'outside', ...(dataMib?.[position] !== undefined && { dataMib: dataMib[position] }) },
      ...(excluded?.includes(volume.name) && {
        origin: { type: 'empty' },
        usedBytes: 0,
        protection: { backup: false },
      }),
      ...(madeAs === volume.name ? {} : { madeAs }),
    };
  });
  return withVolumes(vm, volumes);
}

/**
 * Applies `backupRestore`: creates a stopped VM on a host, and the job that fills its volumes. With `schedule`, it is a
 * test by that schedule.
 */
export function applyBackupRestore(
  tx: Transaction,
  command: BackupCommand<'backupRestore'> & { readonly schedule?: string },
  entry: Entry,
): Verdict {
  const { name, uid, spec, of, after, leftOut, schedule, declared, annotations, protect } = command;
  const { state } = tx;
  if (state.vm(name) !== undefined) return no(ERROR_CODES.conflict, takenText(name, of?.vm === name), { name });
  if (of !== undefined && state.table('backuptarget').get(of.target) === undefined)
    return notFound('backuptarget', of.target);
  if (volumeSpecs(spec).some(({ from }) => from !== undefined)) {
    return no(ERROR_CODES.invalid, 'a restored VM gets new volumes, so its spec must not name existing ones');
  }
  const host = state.host(command.on);
  const refusal = queueRefusal(state, name, host);
  if (refusal !== undefined || host === undefined) return refusal ?? unchanged();
  return tx.allOrNothing(() => {
    const created = applyVmCreate(
      tx,
      { type: 'vmCreate', name, uid, spec, power: 'stopped', isRestored: true, declared },
      entry,
    );
    const vm = state.vm(name);
    if (!created.ok || vm === undefined) return created;
    // Volumes that are already placed on the host do not count against its free space when the VM is assigned.
    const volumesPlaced = (command.dataOnly ?? command.dataMib) ? placeVolumes(tx, vm, host, command.dataMib) : done();
    const assigned =
      command.dataOnly || !volumesPlaced.ok
        ? volumesPlaced
        : assign(tx, state.cluster ?? entry.cluster, state.vm(name) ?? vm, host, ' for its restore', { maker: 'user' });
    const placed = state.vm(name);
    if (!assigned.ok || placed === undefined) return assigned.ok ? notFound('vm', name) : assigned;
    const restored = withPendingVolumes(after === 'stay' ? placed : withKeptReservation(state, placed), command);
    putRestored(tx, restored, command);
    const annotated = annotations && applyAnnotate(tx, { type: 'annotate', kind: 'vm', name, set: annotations });
    if (annotated?.ok === false) return annotated;
    const empty = vmVolumes(restored).flatMap((one) => (one.origin?.type === 'empty' ? one.uid : []));
    const creates = { name, uid, start: after === 'start', ...(leftOut && { leftOut }), ...(protect && { protect }) };
    const jobFields = { creates, ...(empty.length > 0 && { empty }) };
    const type = after === 'test' ? 'test' : 'restore';
    const scheduledFields = { ...jobFields, ...(schedule !== undefined && { schedule }) };
    const job = addJob(
      tx,
      host,
      of === undefined ? { type: 'import', vm: name, ...jobFields } : { type, ...of, ...scheduledFields },
    );
    return done({ job: job.name });
  });
}

const JOBS = {
  backupVerify: { type: 'verify' },
  backupTargetVerify: { type: 'verify' },
  backupTargetPrune: { type: 'prune', full: true },
  backupDelete: { type: 'delete' },
} as const;

/** Creates the job that checks or prunes a target, or checks or deletes one backup. */
export function applyRepositoryJob(
  tx: Transaction,
  command: BackupCommand<'backupVerify' | 'backupTargetVerify' | 'backupTargetPrune' | 'backupDelete'>,
): Verdict {
  const of = 'of' in command ? command.of : { target: command.name };
  if (tx.state.table('backuptarget').get(of.target) === undefined) return notFound('backuptarget', of.target);
  const host = tx.state.host(command.on);
  const refusal = queueRefusal(tx.state, 'vm' in of ? of.vm : of.target, host);
  if (refusal !== undefined || host === undefined) return refusal ?? unchanged();
  return done({ job: addJob(tx, host, { ...JOBS[command.type], ...of }).name });
}
