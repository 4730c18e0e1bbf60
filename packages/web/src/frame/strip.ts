/** The strip at the bottom of every page: the work that runs in the cluster. */
import type { VmBrief } from '@n3x/core/api/brief';
import { h } from 'preact';
import { session } from '../api/session.ts';
import { caller } from '../live/caller.ts';
import { useCell } from '../live/cell.ts';
import { cluster, rollouts } from '../live/cluster.ts';
import { outage } from '../live/connection.ts';
import { vms } from '../live/vms.ts';
import { badge, dim, link, type View } from '../parts/elements.ts';
import { hostState, hostsThrough, objectLink, PHASES, ROLLOUT_STATES } from '../parts/objects.ts';
import { count } from '../parts/words.ts';

/** More VMs with the same work are only counted. */
const NAMES_MAX = 3;

function workOf({ deleting, movingTo, phase }: VmBrief): string {
  if (deleting) return 'deleting';
  if (movingTo !== undefined) return 'moving';
  return PHASES[phase] === 'busy' ? phase : '';
}

/** The strip. */
export function Strip(): View {
  const item = (work: string, ...what: View[]) =>
    h(
      'li',
      null,
      badge('busy', work),
      what.map((one) => [' ', one]),
    );
  const items = [
    ...(useCell(rollouts).data?.items ?? [])
      .filter(({ state }) => ROLLOUT_STATES[state] === 'busy')
      .map((one) => item('rollout', objectLink('rollout', one.name), dim(`${hostsThrough(one)} of ${one.total}`))),
    ...(useCell(cluster).data?.hosts ?? [])
      .filter((host) => hostState(host)[0] === 'busy')
      .map((host) =>
        item(hostState(host)[1], objectLink('host', host.name), host.drain && dim(`${count(host.vms, 'VM')} left`)),
      ),
    ...[...Map.groupBy(useCell(vms).data?.filter(workOf) ?? [], workOf)].map(([work, group]) =>
      group.length > NAMES_MAX
        ? item(work, link(work in PHASES ? `/vms?state=${work}` : '/vms', count(group.length, 'VM')))
        : item(work, ...group.map(({ name }) => objectLink('vm', name))),
    ),
  ];
  return h(
    'footer',
    { class: 'strip' },
    h('ul', { 'aria-label': 'Running work' }, items.length > 0 ? items : h('li', null, dim('No work is running'))),
    caller?.key && h('span', { class: 'dim roomy' }, caller.principal),
    session.readOnly && badge('quiet', 'read-only'),
    useCell(outage) === undefined ? badge('good', 'live') : badge('bad', 'offline'),
  );
}
