/** The Devices page: the cluster's devices and shared folders, and the PCI and USB hardware of one host. */

import { deviceUseText } from '@n3x/cli/sdk/texts/device-use';
import type { DeviceView, HardwareView } from '@n3x/core/api/device-routes';
import { mappingText } from '@n3x/core/model/device/device-uses';
import { h } from 'preact';
import { call, LOCAL } from '../../api/client.ts';
import { useParameter } from '../../live/address.ts';
import { useCell } from '../../live/cell.ts';
import { cluster } from '../../live/cluster.ts';
import { useRead } from '../../live/reading.ts';
import { action } from '../../parts/action.ts';
import { ctl } from '../../parts/command.ts';
import { box, card, code, dim, notice, type View } from '../../parts/elements.ts';
import { useListing } from '../../parts/listing.ts';
import { empty, loaded, page } from '../../parts/page.ts';
import { actionColumn, table } from '../../parts/table.ts';
import { formButton } from '../form-button.ts';

/**
 * The card with the hardware of the chosen host. Hardware that cannot be passed through (`refusal` says why) comes
 * last.
 */
function Hardware({ hosts }: { hosts: readonly string[] }): View {
  const [chosen, choose] = useParameter('host');
  const name = chosen || (hosts[0] ?? '');
  const reading = useRead('listHostDevices', { params: { name } }, ['device', 'clock']);
  const { data } = reading;
  const addButton = (label: string, one?: HardwareView) =>
    data && formButton({ label, needs: 'device.create', form: (forms) => forms.addDevice(data, one) });
  const onChange = ({ currentTarget }: { currentTarget: HTMLSelectElement }) => choose(currentTarget.value);
  return [
    data?.problems.map(({ device, message }) => notice('warn', `${device} on ${name}`, message)),
    card(
      'Hardware',
      box(
        'actions',
        h(
          'select',
          { 'aria-label': 'Host', value: name, onChange },
          hosts.map((host) => h('option', { value: host }, host)),
        ),
        addButton('Share a folder'),
      ),
      loaded(reading, ({ items }) =>
        table({
          label: 'Hardware',
          long: false,
          rows: items.toSorted((a, b) => Number(a.refusal !== null) - Number(b.refusal !== null)),
          id: (one) => one.address,
          empty: empty(`${name} has no PCI or USB hardware`),
          columns: [
            { head: 'Address', cell: (one) => [`${one.type.toUpperCase()} `, code(one.address)] },
            { head: 'Id', cell: (one) => code(one.id) },
            { head: 'Device', cell: (one) => one.device },
            { head: 'Description', classes: 'prose', cell: (one) => [one.description, box('dim', one.refusal)] },
            // Offer Add only for hardware that belongs to no device yet, and that can be passed through.
            actionColumn<HardwareView>((one) => (one.device ?? one.refusal) === null && addButton('Add', one)),
          ],
        }),
      ),
    ),
  ];
}

function deleteButton({ name }: DeviceView): View {
  return action({
    label: 'Delete',
    needs: 'device.delete',
    names: [name],
    confirm: { verb: 'device delete', effect: 'No VM can use it any more. The files of a folder stay.', danger: true },
    run: () => call('deleteDevice', { params: { name } }),
  });
}

export function DevicesPage(): View {
  const hosts = useCell(cluster).data?.hosts.map(({ name }) => name);
  return page(
    { title: 'Devices', command: ctl('device list') },
    useListing(useRead('listDevices', { query: LOCAL }, ['device', 'vm']), {
      label: 'Devices',
      long: false,
      id: (one) => one.name,
      text: (one) => [one.type, ...one.users.map(({ usedBy }) => usedBy)].join(' '),
      empty: empty(
        'No devices yet',
        'An admin names a PCI or USB device for passthrough, or a folder to share. A VM gets it in its tab Hardware.',
      ),
      columns: [
        { head: 'Name', cell: (one) => one.name, sort: (one) => one.name },
        { head: 'Projects', cell: (one) => one.projects.join(', ') },
        {
          head: 'VMs',
          cell: ({ users }) => users.length > 0 && users.map((one) => box('', one.usedBy, dim(deviceUseText(one)))),
        },
        {
          head: 'Hosts',
          classes: 'prose',
          cell: ({ mappings }) => mappings.map((one) => box('', `${one.host}: ${mappingText(one)}`)),
        },
        actionColumn(deleteButton),
      ],
    }),
    hosts && h(Hardware, { hosts }),
  );
}
