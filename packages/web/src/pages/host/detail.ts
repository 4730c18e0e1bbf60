/** The page of one host. */

import type { HostView } from '@n3x/core/api/schemas';
import { contactSinceMs } from '@n3x/core/model/host/missed';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { h } from 'preact';
import { useMemo } from 'preact/hooks';
import { call, LOCAL } from '../../api/client.ts';
import { useCell } from '../../live/cell.ts';
import { useRead } from '../../live/reading.ts';
import { vms } from '../../live/vms.ts';
import { action } from '../../parts/action.ts';
import { ctl } from '../../parts/command.ts';
import { age, badge, box, card, code, dim, fields, link, meter, tags, type View } from '../../parts/elements.ts';
import { hostState, objectLink } from '../../parts/objects.ts';
import { empty, loaded, page } from '../../parts/page.ts';
import { Situations } from '../../parts/situations.ts';
import { table } from '../../parts/table.ts';
import { useTabs } from '../../parts/tabs.ts';
import { count } from '../../parts/words.ts';
import { LastEvents } from '../events/table.ts';
import { formButton } from '../form-button.ts';
import { Usage } from '../usage.ts';
import { useVmColumns } from '../vm/columns.ts';
import { Doctor, Leftovers } from './findings.ts';

/** The badge colour for each state of a VM during a drain. */
const MOVE_TONES = { moving: 'busy', waiting: 'quiet', stuck: 'warn' } as const;

function actions({ name, drain, cordonedSinceMs, reachable }: HostView): View {
  const names = [name];
  const params = { name };
  // The value that the button sets: the opposite of the host's present state.
  const cordoned = cordonedSinceMs === undefined;
  return [
    reachable && h('a', { class: 'button', href: `/whatif?host=${name}` }, 'What if it died now?'),
    drain === undefined
      ? [
          action({
            label: cordoned ? 'Cordon' : 'Uncordon',
            needs: 'host.set',
            names,
            run: () => call('setHost', { params, body: { cordoned } }),
          }),
          formButton({ label: 'Drain', needs: 'host.drain', form: (forms) => forms.drain(name) }),
        ]
      : action({ label: 'Undrain', needs: 'host.drain', names, run: () => call('undrainHost', { params }) }),
  ];
}

function DrainCard({ name }: { name: string }): View {
  return loaded(
    useRead('getDrain', { params: { name }, query: LOCAL }, ['vm', 'host']),
    ({ drain, moved, vms: rows, volumes }) =>
      card(
        'Drain',
        box('', meter(moved, drain?.total ?? 0, String, 'good'), dim(' VMs have moved')),
        table({
          label: 'Drain',
          rows,
          id: (one) => one.name,
          empty: h('p', null, 'No VM is left on this host.'),
          columns: [
            { head: 'VM', cell: (one) => objectLink('vm', one.name) },
            { head: 'State', cell: (one) => badge(MOVE_TONES[one.state], one.state) },
            { head: 'To', cell: (one) => objectLink('host', one.to) },
            { head: 'Why', classes: 'prose said', cell: (one) => one.text },
          ],
        }),
        volumes.length > 0 && box('remark', `The drain leaves ${count(volumes.length, 'volume')} without a VM here.`),
      ),
  );
}

function HostVmsCard({ name }: { name: string }): View {
  const reading = useCell(vms);
  const rows = useMemo(() => reading.data?.filter((vm) => vm.hostName === name) ?? [], [reading, name]);
  const columns = useVmColumns(rows, name);
  return card(
    'VMs',
    link(`/vms?q=host=${name}`, 'Open in the list'),
    loaded(reading, () =>
      table({ label: 'VMs', long: true, rows, id: (vm) => vm.name, columns, empty: empty('No VMs on this host') }),
    ),
  );
}

function overview(host: HostView): View {
  const { name, facts, used, capacity, reserved } = host;
  // A field for each pool: its failure, or else why it is degraded, or else its usage.
  const poolFields = host.pools.map((pool) => [
    `Pool ${pool.name}`,
    (pool.failure && `failed: ${pool.failure.message}`) ??
      (pool.health?.degraded && `degraded: ${pool.health.degraded}`) ??
      (pool.capacityMib === null ? 'not measured' : meter(pool.usedMib, pool.capacityMib, roughSizeMib)),
  ]);
  return [
    host.situations && h(Situations, { items: host.situations, hasLinks: true }),
    host.reachable && h(Usage, { kind: 'host', name }),
    host.drain && h(DrainCard, { name }),
    box(
      'columns',
      card(
        'Capacity',
        dim('assigned to VMs'),
        fields({
          vCPU: meter(used.vcpu, capacity.vcpu),
          Memory: meter(used.memoryMib, capacity.memoryMib, roughSizeMib),
          ...Object.fromEntries(poolFields),
          Reserved: `${count(reserved.vcpu, 'vCPU')} and ${roughSizeMib(reserved.memoryMib)} for the host itself`,
        }),
      ),
      card(
        'Details',
        null,
        fields({
          Role: `${host.settings.role}, ${host.leader ? 'leader' : host.membership}`,
          System: facts && `${facts.system}, Linux ${facts.kernel}, n3xd ${facts.n3xVersion}`,
          Features: facts?.features.join(', '),
          Processor: facts?.processor?.id,
          Addresses: host.addresses.map((address) => box('', code(address))),
          Labels: tags({ ...host.settings.labels, ...host.ownLabels }),
          Annotations: tags(host.annotations),
        }),
      ),
    ),
    h(HostVmsCard, { name }),
    h(LastEvents, { about: { kind: 'host', name } }),
  ];
}

export function HostPage({ name }: { name: string }): View {
  const reading = useRead('getHost', { params: { name }, query: LOCAL }, ['host', 'vm', 'volume', 'clock']);
  const [tab, tabs] = useTabs<HostView>([
    { title: 'Overview', command: ctl('host show', name), draw: overview },
    { title: 'Doctor', command: ctl('doctor', name), draw: () => h(Doctor, { name }) },
    { title: 'Leftovers', command: ctl('host orphans', name), draw: () => h(Leftovers, { name }) },
  ]);
  const { data } = reading;
  const state = data && [
    badge(...hostState(data)),
    dim(data.reachable ? 'reachable for ' : 'for ', age(contactSinceMs(data))),
  ];
  return page(
    { title: name, parent: ['/hosts', 'Hosts'], command: tab.command, state },
    loaded(reading, (host) => [box('bar', tabs, box('actions', actions(host))), tab.draw(host)]),
  );
}
