/** The start page: the health of the cluster, and what needs attention. */
import type { VmBrief } from '@n3x/core/api/brief';
import type { Coverage } from '@n3x/core/api/forecast-routes';
import type { ClusterStatus, HostView } from '@n3x/core/api/schemas';
import type { Situation } from '@n3x/core/api/situation-schemas';
import { roughSizeMib } from '@n3x/core/model/quantity';
import type { Warning } from '@n3x/core/model/warning/warning';
import { h } from 'preact';
import { useMemo } from 'preact/hooks';
import { LOCAL } from '../api/client.ts';
import { seesCluster } from '../live/caller.ts';
import { useCell } from '../live/cell.ts';
import { cluster, situations } from '../live/cluster.ts';
import { outage } from '../live/connection.ts';
import { useRead } from '../live/reading.ts';
import { vms } from '../live/vms.ts';
import { ctl } from '../parts/command.ts';
import { age, badge, box, card, dim, link, notice, prose, type View } from '../parts/elements.ts';
import { hostState, objectLink } from '../parts/objects.ts';
import { loaded, page } from '../parts/page.ts';
import { Situations } from '../parts/situations.ts';
import { table } from '../parts/table.ts';
import { count, formatNumber, sentence } from '../parts/words.ts';
import { backupSummary, Storage } from './data-summary.ts';
import { LastEvents } from './events/table.ts';
import { hostMemoryTable } from './host/rooms.ts';
import { createButton, noVms } from './vm/list.ts';

/** Maximum number of hosts that are drawn. */
const HOSTS_SHOWN = 20;

/** A code in words, without the kind: `VmPending` is `pending`. */
function stateOf({ code }: Warning): string {
  const words = code.replace(/^(Vm|Host|Rollout|Follow|Channel)/, '').split(/(?=[A-Z])/);
  return words.join(' ').toLowerCase();
}

/** Links to the object of a warning. A warning with `count` sums up many others, so it has no single object. */
function objectCell(warning: Warning): View {
  const { kind, name, code, count: more } = warning;
  if (more === undefined) return [dim(`${kind} `), objectLink(kind, name)];
  return code.startsWith('Vm') ? link(`/vms?state=${stateOf(warning)}`, `All ${stateOf(warning)} VMs`) : dim('others');
}

/** `told` are the situations above the table, which it does not repeat. */
function warningsTable(all: readonly Warning[], told: readonly Situation[]): View {
  return table({
    label: 'Needs attention',
    rows: all.filter(({ key }) => !told.some(({ kind, name }) => key === `${kind}/${name}/state`)),
    id: ({ key }) => key,
    empty: h('p', null, dim(`Nothing${told.length > 0 ? ' else' : ''} needs your attention.`)),
    columns: [
      { head: 'Object', cell: objectCell },
      { head: 'State', cell: (one) => badge(one.severity === 'error' ? 'bad' : 'warn', stateOf(one)) },
      { head: 'Why', classes: 'prose', cell: ({ message }) => box('reason', prose(message)) },
      { head: 'For', cell: ({ sinceMs }) => sinceMs !== undefined && age(sinceMs) },
    ],
  });
}

/**
 * Renders the notice that sums up the quorum and `coverage`: the forecast of whether the
 * cluster and its VMs would survive the death of each host.
 */
function healthNotice(
  { hosts, quorum: { voters, needed, reachable, note } }: ClusterStatus,
  coverage: Coverage | undefined,
): View {
  const spareVoters = reachable - needed;
  const tolerates =
    spareVoters > 0 ? `and tolerates ${count(spareVoters, 'more failure')}` : 'but tolerates no more failure';
  const title =
    voters === 1
      ? `The cluster works, but only as long as ${hosts.find(({ leader }) => leader)?.name ?? 'its leader'} does`
      : `The cluster has a quorum with ${reachable} of ${voters} voters, ${tolerates}`;
  const isHealthy =
    hosts.every((host) => hostState(host)[0] !== 'bad') &&
    (spareVoters > 0 || voters === 1) &&
    !coverage?.uncovered.length;
  return notice(
    isHealthy ? (voters === 1 ? 'quiet' : 'good') : 'warn',
    title,
    note && sentence(note),
    coverage && box('actions', `${sentence(coverage.summary)}.`, link('/whatif', 'See the forecast')),
  );
}

/** Renders the tiles with the totals of hosts, VMs, vCPUs and memory. */
function totalsTiles(all: readonly VmBrief[], hosts: readonly HostView[] | undefined): View {
  const tile = (title: string, value: string, total?: string) =>
    box('card', dim(title), box('', h('b', null, value), total && dim(` of ${total}`)));
  const reachableHosts = hosts?.filter((host) => host.reachable);
  // A user who does not see hosts gets the sum over the VMs that run, without a capacity.
  const resourceTile = (title: string, key: 'vcpu' | 'memoryMib', format: (amount: number) => string) => {
    const sum = (amounts: readonly HostView['used'][]) => format(amounts.reduce((total, one) => total + one[key], 0));
    return tile(
      title,
      sum(
        reachableHosts?.map(({ used }) => used) ?? all.filter((vm) => vm.hostName !== null && vm.phase !== 'stopped'),
      ),
      reachableHosts && sum(reachableHosts.map(({ capacity }) => capacity)),
    );
  };
  return box(
    'figures',
    hosts && tile('Hosts up', formatNumber(reachableHosts?.length ?? 0), formatNumber(hosts.length)),
    tile('VMs running', formatNumber(all.filter((vm) => vm.phase === 'running').length), formatNumber(all.length)),
    resourceTile('vCPUs assigned', 'vcpu', formatNumber),
    resourceTile('Memory assigned', 'memoryMib', roughSizeMib),
  );
}

/** The page. A user who has only project roles sees only those projects' VMs and events. */
export function ClusterPage(): View {
  const reading = useCell(cluster);
  const warnings = useRead('listWarnings', { query: LOCAL }, [
    'host',
    'vm',
    'rollout',
    'follow',
    'channel',
    'backuptarget',
    'key',
    'clock',
  ]);
  const isConnected = useCell(outage) === undefined;
  const coverage = useRead('getCoverage', seesCluster() ? { query: LOCAL } : null, ['host', 'clock']);
  const told = useCell(situations).data?.items;
  // The frame around all pages has that of the cluster.
  const items = useMemo(() => told?.filter(({ kind }) => kind !== 'cluster') ?? [], [told]);
  const content = (all: readonly VmBrief[], status?: ClusterStatus) => [
    h(Situations, { items, hasLinks: true }),
    // Show the health only with a connection and a quorum. The frame around all pages reports the loss of either.
    isConnected &&
      status?.leader &&
      status.quorum.reachable >= status.quorum.needed &&
      healthNotice(status, coverage.data),
    totalsTiles(all, status?.hosts),
    all.length === 0 && box('card', noVms()),
    card(
      'Needs attention',
      null,
      loaded(warnings, ({ items }) => warningsTable(items, told ?? [])),
    ),
    status &&
      card(
        'Hosts',
        link('/hosts', status.hosts.length > HOSTS_SHOWN ? `All ${status.hosts.length} hosts` : 'All hosts'),
        hostMemoryTable(status.hosts.slice(0, HOSTS_SHOWN), all),
      ),
    box('columns', status && h(Storage, { hosts: status.hosts }), backupSummary(all)),
    h(LastEvents, { about: undefined }),
  ];
  return page(
    {
      title: 'Cluster',
      command: ctl(seesCluster() ? 'cluster status' : 'vm list --all-projects'),
      actions: createButton(),
    },
    loaded(useCell(vms), (all) =>
      seesCluster() && reading.problem?.code !== 'N3X_FORBIDDEN'
        ? loaded(reading, (status) => content(all, status))
        : content(all),
    ),
  );
}
