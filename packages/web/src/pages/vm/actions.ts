/** What a user can do with one VM, or with many. */

import type { VmBrief } from '@n3x/core/api/brief';
import type { VmView } from '@n3x/core/api/schemas';
import { h } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../api/client.ts';
import { useMay } from '../../live/caller.ts';
import { action } from '../../parts/action.ts';
import { box, type View } from '../../parts/elements.ts';
import { formButton } from '../form-button.ts';

type Subject = Pick<VmBrief, 'name' | 'project' | 'power' | 'phase' | 'hostName' | 'movingTo'> &
  Pick<VmView, 'pending'>;

/** The buttons for some VMs. Each acts only on those that it can change. `deleted` is called after a deletion, and `more` stands before Delete. */
export function vmActions(vms: readonly Subject[], deleted: () => void, more?: View): View {
  const [first] = vms;
  if (first === undefined) return null;
  const alone = vms.length === 1;
  const target = { project: first.project, ...(alone ? { name: first.name } : {}) };
  const those = (fits: (vm: Subject) => boolean) => ({
    names: vms.filter(fits).map(({ name }) => name),
    noun: 'VM',
    target,
  });
  const guest = alone ? 'The guest' : 'Each guest';
  const takesPending = alone && first.pending !== undefined && first.pending.problem === undefined;
  const ending = (effect: string) =>
    ({
      effect: `${guest} ${effect}${takesPending ? ' Its pending changes take effect.' : ''}`,
      foretells: takesPending ? 'PendingTaken' : undefined,
    }) as const;
  return [
    action({
      ...those(({ power, phase }) => power === 'stopped' || phase === 'stopped' || phase === 'failed'),
      label: 'Start',
      needs: 'vm.start',
      run: (name) => call('startVm', { params: { name } }),
    }),
    action({
      ...those(({ power, hostName }) => power === 'running' && hostName !== null),
      label: 'Restart',
      needs: 'vm.restart',
      confirm: { verb: 'vm restart', ...ending('shuts down now and boots again.') },
      run: (name) => call('restartVm', { params: { name } }),
    }),
    action({
      ...those(({ power, phase }) => power === 'running' || phase === 'stopping'),
      label: 'Stop',
      needs: 'vm.stop',
      confirm: {
        verb: 'vm stop',
        ...ending('shuts down and stays stopped. Its volumes stay.'),
        option: ['Hard stop: kill it now, as in a power cut', '--force'],
      },
      run: (name, force) => call('stopVm', { params: { name }, query: force ? { force: 'true' } : {} }),
    }),
    action({
      ...those(({ movingTo }) => movingTo !== undefined),
      label: 'Cancel migration',
      needs: 'vm.migrate',
      run: (name) => call('cancelMigration', { params: { name } }),
    }),
    box(
      'rare',
      action({
        ...those(({ power, hostName }) => power === 'running' && hostName !== null),
        label: 'Reset',
        needs: 'vm.restart',
        confirm: {
          verb: 'vm reset',
          ...ending('is killed and boots again. It loses unsaved data, as in a power cut.'),
        },
        run: (name) => call('restartVm', { params: { name }, query: { force: 'true' } }),
      }),
      alone &&
        first.hostName !== null &&
        first.movingTo === undefined &&
        first.phase !== 'lost' &&
        formButton({
          label: 'Migrate',
          needs: 'vm.migrate',
          target,
          form: (forms) => forms.migrate(first.name, first.hostName),
        }),
      more,
      action({
        ...those(() => true),
        label: 'Delete',
        needs: 'vm.delete',
        confirm: {
          verb: 'vm delete',
          effect: `${guest} stops. n3x deletes it, and the data on all volumes that you do not keep. You cannot undo this.`,
          option: ['Keep the volumes', '--keep-volumes'],
          danger: true,
        },
        run: (name, keep) => call('deleteVm', { params: { name }, query: keep ? { keepVolumes: 'true' } : {} }),
        done: deleted,
      }),
    ),
  ];
}

/** The buttons on the page of a VM. On a phone, the rare ones wait behind a button. */
export function VmActionBar({ vm, more, deleted }: { vm: Subject; more: View; deleted(): void }): View {
  const [isOpen, setOpen] = useState(false);
  // Whoever may not even restart it has too few buttons to fold any.
  const folds = useMay('vm.restart', { project: vm.project, name: vm.name });
  const toggle = { type: 'button', class: 'unfold', 'aria-expanded': isOpen, onClick: () => setOpen(!isOpen) } as const;
  return box('actions', vmActions([vm], deleted, more), folds && h('button', toggle, isOpen ? 'Less' : 'More'));
}
