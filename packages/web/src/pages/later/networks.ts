/** The networks, with their free and held addresses. */
import type { NetworkView } from '@n3x/core/api/network-schemas';
import { bridgeText } from '@n3x/core/model/network/bridge-text';
import { h } from 'preact';
import { LOCAL } from '../../api/client.ts';
import { useParameter } from '../../live/address.ts';
import { useRead } from '../../live/reading.ts';
import { ctl } from '../../parts/command.ts';
import { age, badge, card, code, dim, link, type View } from '../../parts/elements.ts';
import { useListing } from '../../parts/listing.ts';
import { objectLink } from '../../parts/objects.ts';
import { empty, loaded, page } from '../../parts/page.ts';
import { table } from '../../parts/table.ts';
import { formatNumber } from '../../parts/words.ts';
import { formButton } from '../form-button.ts';

/** Shows the number of free addresses in the address family that has fewer left. */
function freeAddressesCell({ free: { ipv4 = Number.POSITIVE_INFINITY, ipv6 = ipv4 } }: NetworkView): View {
  const fewest = Math.min(ipv4, ipv6);
  return fewest === 0 ? badge('bad', 'full') : fewest > 1e9 ? 'many' : formatNumber(fewest);
}

/** Describes how n3x connects the network: by a bridge, a VLAN or a trunk, and otherwise by a VXLAN. */
function linkText({ spec: { link } }: NetworkView): View {
  if (link === undefined) return undefined;
  if (link.bridge !== undefined) return bridgeText(link.bridge, link);
  return link.vlan ? `VLAN ${link.vlan}` : 'VXLAN';
}

/**
 * Lists the addresses in use, and the released ones that are still held. `uses` counts the VM interfaces on the
 * network, and `users` lists VMs.
 */
function Addresses({ name }: { name: string }): View {
  return loaded(
    useRead('getNetwork', { params: { name }, query: LOCAL }, ['network', 'vm']),
    ({ users, uses, releasedAddresses }) =>
      card(
        `Addresses of ${name}`,
        uses > users.length && dim(`${formatNumber(users.length)} VMs are listed`),
        table({
          label: 'Addresses',
          id: (one) => one.address,
          empty: empty('No address is in use'),
          rows: [
            ...users.map(({ vm, addresses }) => ({
              address: addresses.join(', '),
              state: badge('good', 'in use'),
              vm: objectLink('vm', vm),
            })),
            ...releasedAddresses
              .filter(({ held }) => held)
              .map(({ address, vm, releasedAtMs }) => ({
                address,
                state: badge('quiet', 'held'),
                vm: [vm, dim(' released it ', age(releasedAtMs, ' ago'))],
              })),
          ],
          columns: [
            { head: 'Address', cell: (one) => code(one.address), sort: (one) => one.address },
            { head: 'State', cell: (one) => one.state },
            { head: 'VM', cell: (one) => one.vm },
          ],
        }),
      ),
  );
}

/** The page. It shows the addresses of the chosen network, or of the first one. */
export function NetworksPage(): View {
  const reading = useRead('listNetworks', { query: LOCAL }, ['network', 'vm']);
  const name = useParameter('name')[0] || reading.data?.items[0]?.name;
  const actions = formButton({
    label: 'Create network',
    needs: 'network.create',
    primary: true,
    form: (forms) => forms.createNetwork(),
  });
  const ofBothFamilies = ({ spec }: NetworkView, key: 'subnet' | 'gateway') =>
    [spec.ipv4?.[key], spec.ipv6?.[key]].filter(Boolean).join(', ');
  return page(
    { title: 'Networks', command: ctl('network list'), actions },
    useListing(reading, {
      label: 'Networks',
      id: (one) => one.name,
      text: (one) => ofBothFamilies(one, 'subnet'),
      empty: empty(
        'No networks yet',
        'A network gives addresses to VMs.',
        ctl('network create backend --ipv4 10.0.0.0/24'),
      ),
      columns: [
        { head: 'Name', cell: (one) => link(`/networks?name=${one.name}`, one.name) },
        { head: 'Subnet', cell: (one) => code(ofBothFamilies(one, 'subnet')) },
        { head: 'Gateway', cell: (one) => code(ofBothFamilies(one, 'gateway')) },
        { head: 'Link', cell: linkText },
        { head: 'Used', classes: 'number', cell: (one) => one.uses },
        { head: 'Held', classes: 'number', cell: (one) => one.held },
        { head: 'Free', classes: 'number', cell: freeAddressesCell },
      ],
    }),
    name && h(Addresses, { name }),
  );
}
