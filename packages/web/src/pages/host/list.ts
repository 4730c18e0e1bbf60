/** The list of hosts. */
import type { HostView } from '@n3x/core/api/schemas';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { h } from 'preact';
import { useCell } from '../../live/cell.ts';
import { cluster } from '../../live/cluster.ts';
import { ctl } from '../../parts/command.ts';
import { badge, link, meter, type View } from '../../parts/elements.ts';
import { useListing } from '../../parts/listing.ts';
import { hostState, objectLink } from '../../parts/objects.ts';
import { onDemand } from '../../parts/on-demand.ts';
import { page } from '../../parts/page.ts';

const NewMachines = onDemand<object>(null, async () => (await import('../later/pages.ts')).NewMachines);
/** A label that was set through the API (`ownLabels`) overrides the one from the host's configuration file. */
const zoneOf = (host: HostView) => host.ownLabels?.['zone'] ?? host.settings.labels['zone'] ?? '';

export function HostsPage(): View {
  const { data, problem } = useCell(cluster);
  return page(
    { title: 'Hosts', command: ctl('host list') },
    useListing(
      { data: data && { items: data.hosts }, problem },
      {
        label: 'Hosts',
        id: (host) => host.name,
        text: (host) => `${hostState(host)[1]} ${zoneOf(host)}`,
        columns: [
          { head: 'Name', cell: (host) => objectLink('host', host.name), sort: (host) => host.name },
          { head: 'State', cell: (host) => badge(...hostState(host)), sort: (host) => hostState(host)[1] },
          { head: 'Raft', classes: 'plain', cell: (host) => (host.leader ? 'leader' : host.membership) },
          { head: 'Zone', cell: zoneOf, sort: zoneOf },
          { head: 'VMs', cell: (host) => host.vms, sort: (host) => host.vms },
          {
            head: 'vCPU',
            cell: ({ used, capacity }) => meter(used.vcpu, capacity.vcpu),
            sort: (host) => host.used.vcpu,
          },
          {
            head: 'Memory',
            cell: ({ used, capacity }) => meter(used.memoryMib, capacity.memoryMib, roughSizeMib),
            sort: (host) => host.used.memoryMib,
          },
          { head: 'n3xd', classes: 'minor', cell: (host) => host.facts?.n3xVersion },
          {
            head: 'Forecast',
            classes: 'plain',
            cell: (host) => host.reachable && link(`/whatif?host=${host.name}`, 'What if it died?'),
          },
        ],
      },
    ),
    data?.hosts.some(({ facts }) => facts?.features.includes('netboot')) && h(NewMachines, {}),
  );
}
