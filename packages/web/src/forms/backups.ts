/** The forms that make and restore backups. */
import { nameInProject } from '@n3x/cli/sdk/requests/project-name';
import type { BackupView } from '@n3x/core/api/vm-backup-routes';
import { vms } from '../live/vms.ts';
import { hostField, NAME, optionsOf, QUIESCE, quiesceFlag } from './common-fields.ts';
import { checked, commandLine, type Field, type Form, step, type Values } from './form.ts';

/** The choice of a backup target. */
export const targetField = (targets: readonly string[]): Field => ({
  name: 'target',
  label: 'Target',
  options: optionsOf(targets),
});

/** `backup create`. */
export const backUp = (name: string, targets: readonly string[]): Form => ({
  title: `Back up ${name}`,
  submit: 'Back up',
  intro: 'A backup has the settings and all volumes. The VM keeps running. No schedule deletes this backup.',
  fields: () => [
    targetField(targets),
    QUIESCE,
    { name: 'full', label: 'Also read the data that has not changed', type: 'check' },
  ],
  steps: ({ target, quiesce, full }) => {
    const body = { target, quiesce: quiesceFlag(quiesce), full: checked(full) };
    return [
      step(
        commandLine('backup create', [name], body),
        'createBackup',
        () => ({ params: { name }, body }),
        ({ job }) => ({ effects: [`${job.host} writes it to ${job.target}.`] }),
      ),
    ];
  },
});

/** `backup restore`. */
export function restoreBackup({ id, vm, target, atMs }: BackupView): Form {
  const localName = nameInProject(vm);
  const backup = id.slice(0, 8);
  const exists = vms.value.data?.some(({ name }) => name === vm);
  // The full name of the restored VM. A new name stays in the project of the original.
  const restoredName = ({ name = 'NAME', inPlace }: Values) => (inPlace ? vm : vm.slice(0, -localName.length) + name);
  return {
    title: `Restore ${vm}`,
    submit: 'Restore',
    intro: `This restores the backup of ${new Date(atMs).toLocaleString()}. It deletes no data.`,
    fields: ({ inPlace }) => [
      ...(exists ? [{ name: 'inPlace', label: `Replace the data of ${vm}`, type: 'check' } as const] : []),
      ...(inPlace ? [] : [{ ...NAME, flag: 'as', initial: exists ? `${localName}-restored` : localName }]),
      hostField('to'),
      { name: 'start', label: 'Start it afterwards', type: 'check', initial: 'true' },
    ],
    steps: (values) => {
      const { to } = values;
      const as = restoredName(values) === vm ? undefined : restoredName(values);
      const start = values.start ? undefined : false;
      const inPlace = checked(values.inPlace);
      const body = { backup, project: 'default', target, as, inPlace, host: to, start };
      const effect = inPlace
        ? 'is stopped, gets the data, and leaves its present data in detached disks'
        : 'comes back';
      return [
        step(
          commandLine('backup restore', [backup], { target, as, inPlace, to, start }),
          'restoreBackup',
          () => ({ body }),
          ({ job }) => ({ effects: [`${restoredName(values)} ${effect} on ${job.host}.`] }),
        ),
      ];
    },
    next: (values) => `/vms/${restoredName(values)}`,
  };
}
