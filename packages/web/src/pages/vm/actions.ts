/** What a user can do with one VM, or with many. */

import type { VmBrief } from '@n3x/core/api/brief';
import { call } from '../../api/client.ts';
import { action } from '../../parts/action.ts';
import type { View } from '../../parts/elements.ts';
import { formButton } from '../form-button.ts';

type Subject = Pick<VmBrief, 'name' | 'project' | 'power' | 'phase' | 'hostName' | 'movingTo'>;

/** The buttons for some VMs. Each acts only on those that it can change. `deleted` is called after a deletion. */
export function vmActions(vms: readonly Subject[], deleted: () => void): View {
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
      confirm: { verb: 'vm restart', effect: `${guest} shuts down now and boots again.` },
      run: (name) => call('restartVm', { params: { name } }),
    }),
    action({
      ...those(({ power, hostName }) => power === 'running' && hostName !== null),
      label: 'Reset',
      needs: 'vm.restart',
      confirm: {
        verb: 'vm reset',
        effect: `${guest} is killed and boots again. It loses unsaved data, as in a power cut.`,
      },
      run: (name) => call('restartVm', { params: { name }, query: { force: 'true' } }),
    }),
    action({
      ...those(({ power, phase }) => power === 'running' || phase === 'stopping'),
      label: 'Stop',
      needs: 'vm.stop',
      confirm: {
        verb: 'vm stop',
        effect: `${guest} shuts down and stays stopped. Its volumes stay.`,
        option: ['Hard stop: kill it now, as in a power cut', '--force'],
      },
      run: (name, force) => call('stopVm', { params: { name }, query: force ? { force: 'true' } : {} }),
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
    action({
      ...those(({ movingTo }) => movingTo !== undefined),
      label: 'Cancel migration',
      needs: 'vm.migrate',
      run: (name) => call('cancelMigration', { params: { name } }),
    }),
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
  ];
}
