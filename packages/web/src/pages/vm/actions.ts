/** The buttons that start, stop, migrate or delete one VM or a selection of VMs. */

import type { VmBrief } from '@n3x/core/api/brief';
import type { VmView } from '@n3x/core/api/schemas';
import { h } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../api/client.ts';
import { useMay } from '../../live/caller.ts';
import { action } from '../../parts/action.ts';
import { box, type View } from '../../parts/elements.ts';
import { formButton } from '../form-button.ts';

/** Phases with a process. It can outlast a stop that the guest ignores. */
const WITH_GUEST: readonly VmBrief['phase'][] = ['starting', 'running', 'unhealthy', 'stopping'];

type ActionVm = Pick<VmBrief, 'name' | 'project' | 'power' | 'phase' | 'hostName' | 'movingTo'> &
  Pick<VmView, 'pending'>;

/**
 * Returns the buttons for `vms`. Each button acts only on the VMs that it can change. `deleted` is called after a
 * deletion, and `more` is inserted before Delete.
 */
export function vmActions(vms: readonly ActionVm[], deleted: () => void, more?: View): View {
  const [first] = vms;
  if (first === undefined) return null;
  const isSingleVm = vms.length === 1;
  const target = { project: first.project, ...(isSingleVm ? { name: first.name } : {}) };
  const appliesTo = (fits: (vm: ActionVm) => boolean) => ({
    names: vms.filter(fits).map(({ name }) => name),
    noun: 'VM',
    target,
  });
  const guestPhrase = isSingleVm ? 'The guest' : 'Each guest';
  const appliesPending = isSingleVm && first.pending !== undefined && first.pending.problem === undefined;
  // Builds the confirmation for an action that shuts the guest down, which also applies its pending changes.
  // `foretells` hides the note in the response that would say the same again.
  const shutdownConfirm = (effect: string) =>
    ({
      effect: `${guestPhrase} ${effect}${appliesPending ? ' Its pending changes take effect.' : ''}`,
      foretells: appliesPending ? 'PendingTaken' : undefined,
    }) as const;
  return [
    action({
      ...appliesTo(({ power, phase }) => power === 'stopped' || phase === 'stopped' || phase === 'failed'),
      label: 'Start',
      needs: 'vm.start',
      run: (name) => call('startVm', { params: { name } }),
    }),
    action({
      ...appliesTo(({ power, hostName }) => power === 'running' && hostName !== null),
      label: 'Restart',
      needs: 'vm.restart',
      confirm: { verb: 'vm restart', ...shutdownConfirm('shuts down now and boots again.') },
      run: (name) => call('restartVm', { params: { name } }),
    }),
    action({
      ...appliesTo(({ power, phase }) => power === 'running' || WITH_GUEST.includes(phase)),
      label: 'Stop',
      needs: 'vm.stop',
      confirm: {
        verb: 'vm stop',
        ...shutdownConfirm('shuts down and stays stopped. Its volumes stay.'),
        option: ['Hard stop: kill it now, as in a power cut', '--force'],
      },
      run: (name, force) => call('stopVm', { params: { name }, query: force ? { force: 'true' } : {} }),
    }),
    action({
      ...appliesTo(({ movingTo }) => movingTo !== undefined),
      label: 'Cancel migration',
      needs: 'vm.migrate',
      run: (name) => call('cancelMigration', { params: { name } }),
    }),
    box(
      'rare',
      action({
        ...appliesTo(({ power, hostName }) => power === 'running' && hostName !== null),
        label: 'Reset',
        needs: 'vm.restart',
        confirm: {
          verb: 'vm reset',
          ...shutdownConfirm('is killed and boots again. It loses unsaved data, as in a power cut.'),
        },
        run: (name) => call('restartVm', { params: { name }, query: { force: 'true' } }),
      }),
      isSingleVm &&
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
        ...appliesTo(() => true),
        label: 'Delete',
        needs: 'vm.delete',
        confirm: {
          verb: 'vm delete',
          effect: `${guestPhrase} stops. n3x deletes it, and the data on all volumes that you do not keep. You cannot undo this.`,
          option: ['Keep the volumes', '--keep-volumes'],
          danger: true,
        },
        run: (name, keep) => call('deleteVm', { params: { name }, query: keep ? { keepVolumes: 'true' } : {} }),
        done: deleted,
      }),
    ),
  ];
}

/** The buttons on the page of a VM. On a phone, the rarely used ones are hidden behind a More button. */
export function VmActionBar({ vm, more, deleted }: { vm: ActionVm; more: View; deleted(): void }): View {
  const [isOpen, setOpen] = useState(false);
  // A user who may not restart the VM has too few buttons to need the More button.
  const hasMoreButton = useMay('vm.restart', { project: vm.project, name: vm.name });
  const toggle = { type: 'button', class: 'unfold', 'aria-expanded': isOpen, onClick: () => setOpen(!isOpen) } as const;
  return box('actions', vmActions([vm], deleted, more), hasMoreButton && h('button', toggle, isOpen ? 'Less' : 'More'));
}
