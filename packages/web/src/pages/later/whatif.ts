/** The What if page, which forecasts what would happen if a host died or were drained now. */
import { buildsWarning, runnerText } from '@n3x/cli/sdk/texts/standby-text';
import type { HostForecast } from '@n3x/core/api/forecast-routes';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { h } from 'preact';
import { LOCAL } from '../../api/client.ts';
import { useParameter } from '../../live/address.ts';
import { useRead } from '../../live/reading.ts';
import { ctl } from '../../parts/command.ts';
import { age, badge, box, card, choice, dim, link, meter, notice, type View } from '../../parts/elements.ts';
import { objectLink } from '../../parts/objects.ts';
import { empty, loaded, page } from '../../parts/page.ts';
import { table } from '../../parts/table.ts';
import { formatNumber, sentence } from '../../parts/words.ts';

/**
 * The badge colour for the worst consequence of losing a host, worst first. `quorum`: the cluster stops. `uncovered`:
 * no other host has capacity for a VM. `bound`: its data or its spec binds a VM to the host. `covered`: every VM runs
 * again.
 */
const VERDICT_TONES = { quorum: 'bad', uncovered: 'bad', bound: 'warn', covered: 'good' } as const;
const VERDICT_LABELS = { quorum: 'no quorum', uncovered: 'no capacity', bound: 'VMs wait', covered: 'covered' };
const OUTCOME_TONES = { moves: 'good', down: 'bad', stays: 'warn' } as const;

const basisRemark = ({ index, atMs }: { index: number; atMs: number }) =>
  box(
    'remark',
    `This forecast changes nothing. It is about the state at index ${index}, read `,
    age(atMs, ' ago'),
    '.',
  );
const bulletList = (all: readonly View[]) =>
  all.length > 0 &&
  h(
    'ul',
    { class: 'sentences' },
    all.map((one) => h('li', null, one)),
  );

/**
 * Renders the forecast for one host. `tight` are the shortages that would remain, and `assumed` the assumptions, one
 * sentence each.
 */
function forecastView(forecast: HostForecast): View {
  const { verdict, summary, vms, volumes, counts, hosts, tight, assumed } = forecast;
  const buildWarning = buildsWarning(vms);
  return [
    notice(VERDICT_TONES[verdict], sentence(summary)),
    buildWarning && notice('warn', 'A failover would need a build', buildWarning),
    card(
      'VMs',
      counts.total > vms.length && dim(`the first ${formatNumber(vms.length)} of ${formatNumber(counts.total)}`),
      table({
        label: 'Affected VMs',
        rows: vms,
        id: (vm) => vm.name,
        empty: empty('No VM is affected'),
        columns: [
          { head: 'VM', cell: (vm) => objectLink('vm', vm.name) },
          {
            head: 'Outcome',
            cell: (vm) =>
              badge(OUTCOME_TONES[vm.outcome], vm.isStopped && vm.outcome === 'down' ? 'cannot start' : vm.outcome),
          },
          { head: 'To', cell: (vm) => objectLink('host', vm.to) },
          { head: 'Runner', cell: runnerText },
          {
            head: 'Why',
            classes: 'prose said',
            cell: (vm) => [vm.message, vm.remedy && h('span', { class: 'dim next' }, ` What helps: ${vm.remedy}`)],
          },
        ],
      }),
    ),
    volumes.length > 0 &&
      card(
        'Kept volumes that stay',
        null,
        bulletList(volumes.map(({ uid, name, formerVm }) => link(`/volumes?q=${uid}`, `${name} of ${formerVm}`))),
      ),
    hosts.length + tight.length > 0 &&
      card(
        'Afterwards',
        null,
        bulletList(tight),
        table({
          label: 'Hosts afterwards',
          rows: hosts,
          id: (host) => host.name,
          columns: [
            { head: 'Host', cell: (host) => objectLink('host', host.name) },
            { head: 'vCPU', cell: (host) => meter(host.used.vcpu, host.capacity.vcpu) },
            { head: 'Memory', cell: (host) => meter(host.used.memoryMib, host.capacity.memoryMib, roughSizeMib) },
          ],
        }),
      ),
    card('Assumptions', null, bulletList(assumed), basisRemark(forecast)),
  ];
}

function OneHost({ name }: { name: string }): View {
  const [eventParameter, setEvent] = useParameter('event');
  const event = eventParameter === 'drains' ? eventParameter : 'dies';
  const reading = useRead('getHostForecast', { params: { name }, query: { ...LOCAL, event } }, [
    'host',
    'vm',
    'volume',
  ]);
  const state = choice(
    'Event',
    [
      ['dies', 'dies now'],
      ['drains', 'is drained'],
    ],
    event,
    setEvent,
  );
  return page(
    { title: name, parent: ['/whatif', 'What if'], state, command: ctl('whatif host', name, event, '--quick') },
    loaded(reading, forecastView),
  );
}

function AllHosts(): View {
  return page(
    { title: 'What if', command: ctl('cluster status') },
    loaded(useRead('getCoverage', { query: LOCAL }, ['host', 'clock']), (coverage) => [
      notice(
        coverage.hosts.every(({ verdict }) => verdict === 'covered') ? 'good' : 'warn',
        sentence(coverage.summary),
      ),
      card(
        'If one host died now',
        dim('Choose a host to see each VM'),
        table({
          label: 'Forecasts',
          rows: coverage.hosts,
          id: (one) => one.host,
          columns: [
            { head: 'Host', cell: ({ host }) => link(`/whatif?host=${host}`, host), sort: (one) => one.host },
            {
              head: 'Verdict',
              cell: ({ verdict }) => badge(VERDICT_TONES[verdict], VERDICT_LABELS[verdict]),
              sort: (one) => Object.keys(VERDICT_TONES).indexOf(one.verdict),
            },
            {
              head: 'VMs that can run again',
              cell: ({ counts }) => meter(counts.moves, counts.total, formatNumber, 'good'),
            },
            { head: 'Forecast', classes: 'prose said', cell: (one) => one.summary },
          ],
        }),
        basisRemark(coverage),
      ),
    ]),
  );
}

export function WhatIfPage(): View {
  const [name] = useParameter('host');
  return name === '' ? h(AllHosts, null) : h(OneHost, { name });
}
