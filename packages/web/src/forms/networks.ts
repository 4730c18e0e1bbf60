/** The form that creates a network. */
import { networkRequest } from '@n3x/cli/sdk/requests/network-request';
import { call, LOCAL } from '../api/client.ts';
import { NAME, optionsOf } from './common-fields.ts';
import { commandLine, type Field, type Form, step } from './form.ts';

const KIND: Field = {
  name: 'kind',
  label: 'Kind',
  type: 'radio',
  options: [
    ['home', 'Your LAN or one of its VLANs, with addresses from your router'],
    ['private', 'Only for VMs, with addresses from n3x'],
    ['trunk', 'Several VLANs on one NIC, for a router in a VM'],
  ],
};

/** `network create`. */
export async function createNetwork(): Promise<Form> {
  const { items } = await call('listHosts', { query: LOCAL });
  const bridges = [...new Set(items.flatMap(({ facts }) => facts?.bridges ?? []))].sort();
  const bridge: Field = {
    name: 'bridge',
    label: 'Host bridge',
    required: true,
    short: true,
    ...(bridges.length === 0 ? { hint: 'No host has a bridge yet.' } : { options: optionsOf(bridges) }),
  };
  const initial = bridges.length === 0 ? 'private' : 'home';
  return {
    title: 'Create network',
    submit: 'Create',
    fields: ({ kind = initial }) => [
      { ...KIND, initial },
      NAME,
      kind !== 'private' && bridge,
      kind === 'home' && { name: 'vlan', label: 'VLAN', short: true, hint: 'Leave it empty for the untagged network.' },
      kind === 'trunk' && {
        name: 'trunk',
        label: 'VLANs',
        required: true,
        placeholder: 'untagged,20,30',
        hint: 'n3x does not filter the VMs of a trunk.',
      },
      kind === 'private' && { name: 'ipv4', label: 'Subnet', required: true, short: true, placeholder: '10.7.0.0/24' },
    ],
    steps: ({ kind, name = 'NAME', ...values }) => {
      const flags = { ...values, ...(kind === 'private' && { vxlan: 'auto' }) };
      const input = async () => ({ body: await networkRequest(name, flags) });
      return [step(commandLine('network create', [name], flags), 'createNetwork', input)];
    },
    next: ({ name }) => `/networks?name=${name}`,
  };
}
