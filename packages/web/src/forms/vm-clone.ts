/** The forms that clone and rename a VM. */
import { vmNameIn } from '@n3x/cli/sdk/requests/project-name';
import type { VmView } from '@n3x/core/api/schemas';
import { call, LOCAL } from '../api/client.ts';
import { hostField, NAME, QUIESCE } from './common-fields.ts';
import { checked, type Form, lineOf, type Option, step } from './form.ts';

/** `vm clone`. */
export async function cloneVm({ name, project }: VmView): Promise<Form> {
  const { items } = await call('listSnapshots', { query: { ...LOCAL, vm: name } });
  const snapshots = items
    .filter((one) => one.purpose === 'user' && one.state === 'ready')
    .map((one): Option => [one.id, `Snapshot ${one.name}`]);
  return {
    title: `Clone ${name}`,
    submit: 'Clone',
    fields: ({ snapshot }) => [
      NAME,
      snapshots.length > 0 && { name: 'snapshot', label: 'Data', options: [['', 'As it is now'], ...snapshots] },
      hostField('host'),
      !snapshot && QUIESCE,
      { name: 'start', label: 'Start it afterwards', type: 'check', initial: 'true' },
    ],
    steps: ({ name: to = 'NAME', snapshot, host, quiesce, start }) => {
      const flags = { snapshot, host, quiesce: checked(quiesce), start: start ? undefined : false };
      return [
        step(
          lineOf('vm clone', [name, to], flags),
          'cloneVm',
          () => ({ params: { name }, body: { to: vmNameIn(project, to), ...flags } }),
          ({ vm }) => ({ effects: [`${vm.name} is created${vm.hostName ? ` on ${vm.hostName}` : ''}.`] }),
        ),
      ];
    },
    next: ({ name: to = '' }) => `/vms/${vmNameIn(project, to)}`,
  };
}

/** `vm rename`. */
export const renameVm = ({ name, project }: VmView): Form => ({
  title: `Rename ${name}`,
  submit: 'Rename',
  intro: 'A running guest restarts.',
  fields: () => [
    { ...NAME, label: 'New name' },
    { name: 'force', label: 'Also if a collection or a policy has its name', type: 'check' },
  ],
  steps: ({ name: to = 'NAME', ...values }) => {
    const force = checked(values.force);
    return [
      step(
        lineOf('vm rename', [name, to], { force }),
        'renameVm',
        () => ({ params: { name }, body: { to: vmNameIn(project, to), force } }),
        ({ vm }) => ({ effects: [`${name} becomes ${vm.name}.`] }),
      ),
    ];
  },
  next: ({ name: to = '' }) => `/vms/${vmNameIn(project, to)}`,
});
