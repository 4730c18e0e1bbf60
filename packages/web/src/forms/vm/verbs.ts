/** The small forms for one VM: migrating it, taking and restoring a snapshot, and editing its notes. */
import { parseAnnotations } from '@n3x/cli/sdk/requests/annotations';
import type { VmView } from '@n3x/core/api/schemas';
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import { call } from '../../api/client.ts';
import { hostField, QUIESCE, quiesceFlag } from '../common-fields.ts';
import { checked, commandLine, type Form, step } from '../form.ts';
import { changedMeanwhile } from './update.ts';

export const migrate = (name: string, from: string | null): Form => ({
  title: `Migrate ${name}`,
  submit: 'Migrate',
  intro:
    'The guest migrates live if it can. Otherwise it shuts down, and boots on the other host. Its volumes go with it.',
  fields: () => [
    hostField('to', from),
    { name: 'together', label: 'Also move the VMs that must run beside it', type: 'check' },
  ],
  steps: ({ to, ...values }) => {
    const together = checked(values.together);
    return [
      step(commandLine('vm migrate', [name], { to, together }), 'migrateVm', () => ({
        params: { name },
        body: { host: to, together },
      })),
    ];
  },
});

/** `snapshot create`. */
export const snapshot = (vm: string): Form => ({
  title: `Take a snapshot of ${vm}`,
  submit: 'Take snapshot',
  intro: 'A snapshot has all volumes at one moment, without the memory. It stays on their host, so it is no backup.',
  fields: () => [{ name: 'name', label: 'Name', hint: 'Optional, like before-upgrade.' }, QUIESCE],
  steps: ({ name, ...values }) => {
    const quiesce = quiesceFlag(values.quiesce);
    return [
      step(
        commandLine('snapshot create', name ? [vm, name] : [vm], { quiesce }),
        'snapshotVm',
        () => ({ params: { name: vm }, body: { name, quiesce } }),
        (answer) => ({ effects: [`Volumes: ${answer.snapshot.volumes.map((one) => one.name).join(', ')}`] }),
      ),
    ];
  },
});

/** `snapshot restore`. */
export const restoreSnapshot = ({ vm, id, name }: SnapshotView): Form => ({
  title: `Restore ${vm} to ${name}`,
  submit: 'Restore',
  intro:
    'A VM that runs shuts down for this, and starts again. Its disks get the data of the snapshot. What it has written since stays in detached disks.',
  disrupts: true,
  fields: () => [{ name: 'keepBuild', label: 'Restore only the data, and keep its present settings', type: 'check' }],
  steps: ({ keepBuild }) => [
    step(commandLine('snapshot restore', [vm, id], { keepBuild: checked(keepBuild) }), 'restoreVm', () => ({
      params: { name: vm },
      body: { snapshot: id, withBuild: !keepBuild, restart: true },
    })),
  ],
});

/** `vm annotate`, for the annotation `notes`. */
export const editNotes = ({ name, annotations }: VmView): Form => ({
  title: `Notes of ${name}`,
  submit: 'Save',
  fields: () => [
    {
      name: 'notes',
      label: 'Notes',
      type: 'lines',
      rows: 10,
      initial: annotations?.notes,
      hint: 'Plain text. Everybody who sees the VM can read it, so it is no place for passwords.',
    },
  ],
  steps: ({ notes }) => {
    const text = notes === undefined ? 'notes-' : `notes=${notes}`;
    const input = async () => {
      const present = await call('getVmAnnotations', { params: { name } });
      if (present.annotations.notes !== annotations?.notes) throw changedMeanwhile('the notes');
      const query = { ifModifiedIndex: present.modifiedIndex };
      return { params: { name }, query, body: { set: parseAnnotations([text]) } };
    };
    const effects = [notes === undefined ? 'The notes are removed.' : 'The guest is not affected.'];
    return [step(commandLine('vm annotate', [name, text]), 'annotateVm', input, () => ({ effects }))];
  },
});
