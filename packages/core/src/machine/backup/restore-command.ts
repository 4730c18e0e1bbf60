/** Turns the plan of a restore into its command. */
import { allVolumes, type SavedVm } from '../../model/backup/backup-job.ts';
import { volumeSpecs } from '../volume/volumes.ts';
import type { BackupCommand } from './commands.ts';
import type { RestorePlan } from './draft.ts';
import { restoredMachine } from './restored-vm.ts';

type Restore = BackupCommand<'backupRestore'>;

/** The command that creates a VM by this plan. */
export function restoreCommand(
  saved: SavedVm,
  { spec, host, dataOnly, mayStart, leftOut, declared, dataMib }: RestorePlan,
  { name, uid, after, of }: Pick<Restore, 'name' | 'uid' | 'after' | 'of'>,
): Restore {
  const { stateVersion, hardware, excluded = [], annotations } = saved;
  const machine = restoredMachine(saved, host);
  return {
    type: 'backupRestore',
    name,
    uid,
    spec,
    on: host.id,
    after: mayStart ? after : 'stay',
    /** The name in the label of each volume's file system. `madeAs` is set if the volume was renamed. */
    labels: allVolumes(saved).map(({ name: own, madeAs }) => madeAs ?? own),
    specSizes: volumeSpecs(saved.spec).map(({ sizeMib }) => sizeMib),
    copyOf: { name: saved.name, uid: saved.uid },
    ...(of && { of }),
    ...(declared && { declared }),
    ...(stateVersion === undefined ? {} : { stateVersion }),
    ...(machine && { identity: machine.identity }),
    ...(hardware && { hardware }),
    ...(dataMib && { dataMib: [...dataMib] }),
    ...(excluded.length > 0 && { excluded: excluded.map((one) => one.name) }),
    ...(annotations && after !== 'test' && { annotations }),
    ...(dataOnly && { dataOnly }),
    ...(leftOut.length > 0 && { leftOut }),
  };
}
