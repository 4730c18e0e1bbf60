/** Devices, and the hardware of hosts, as text for people. */
import type { DeviceView, HardwareView, HostDevices } from '@n3x/core/api/device-routes';
import { mappingText } from '@n3x/core/model/device/device-uses';
import { deviceUseText } from '../sdk/texts/device-use.ts';
import { printable } from '../sdk/texts/printable.ts';
import { type Column, renderFields, renderTable } from './table.ts';

function usersText(users: DeviceView['users']): string {
  return users.map((one) => `${one.usedBy}${deviceUseText(one)}`).join(', ') || '-';
}

/** The table of `device list`. */
export function deviceTable(devices: readonly DeviceView[]): string {
  const columns: Column<DeviceView>[] = [
    { head: 'NAME', cell: ({ name }) => name },
    { head: 'TYPE', cell: ({ type }) => type },
    { head: 'HOSTS', cell: ({ mappings }) => mappings.map(({ host }) => host).join(',') },
    { head: 'PROJECTS', cell: ({ projects }) => projects.join(',') || '-' },
    { head: 'USED BY', cell: ({ users }) => usersText(users) },
  ];
  return renderTable(columns, devices, false);
}

/** The text of `device show`. */
export function deviceDetails({ name, projects, mappings, users, collection }: DeviceView): string {
  return renderFields([
    ['Name', name],
    ...mappings.map((one) => [`On ${one.host}`, mappingText(one)] as const),
    ['Projects', projects.join(', ') || '-'],
    ['Used by', usersText(users)],
    ['Collection', collection?.name],
  ]);
}

/** The text of `host devices`. Descriptions are made printable, because a USB device supplies its own. */
export function hardwareText({ items, shareRoots, problems }: HostDevices): string {
  const columns: Column<HardwareView>[] = [
    { head: 'TYPE', cell: ({ type }) => type },
    { head: 'ADDRESS', cell: ({ address }) => address },
    { head: 'ID', cell: ({ id }) => id },
    { head: 'GROUP', cell: ({ group }) => String(group ?? '-') },
    { head: 'DRIVER', cell: ({ driver }) => driver ?? '-' },
    {
      head: 'DESCRIPTION',
      cell: ({ description, serial }) => printable(serial === null ? description : `${description}, serial ${serial}`),
    },
    { head: 'STATE', cell: ({ device, refusal }) => (device === null ? (refusal ?? 'free') : `device ${device}`) },
  ];
  const below = renderFields([
    ['Folders', printable(shareRoots.join(', ')) || 'none; shares.roots in its configuration names them'],
    ...problems.map(({ device, message }) => [`Device ${device}`, printable(message)] as const),
  ]);
  return `${renderTable(columns, items, false)}\n${below}`;
}
