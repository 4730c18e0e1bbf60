/** The card that explains why a VM is on its host, or why it has none. It has one column per host. */
import type { PlacementView } from '@n3x/core/api/placement-routes';
import type { VmView } from '@n3x/core/api/schemas';
import { h } from 'preact';
import { useState } from 'preact/hooks';
import { call, LOCAL } from '../../api/client.ts';
import { useRead } from '../../live/reading.ts';
import { action } from '../../parts/action.ts';
import { age, badge, box, button, card, choice, dim, prose, type View } from '../../parts/elements.ts';
import { objectLink } from '../../parts/objects.ts';
import { loaded } from '../../parts/page.ts';
import { count, some } from '../../parts/words.ts';

/** Number of hosts shown until the user asks for all. */
const HOSTS_SHOWN = 24;

/** How one host was judged: whether the VM fits, the rules that exclude the host, and its score. */
type HostRating = PlacementView['hosts'][number];

/** The button that places a VM without a host on `host`, or else migrates the VM there. */
function moveButton(host: string, { name, project, hostName }: VmView): View {
  const subject = { names: [name], target: { project, name } };
  const input = { params: { name }, body: { host } };
  if (hostName === null)
    return action({
      ...subject,
      label: 'Place',
      caption: 'Place here',
      needs: 'vm.place',
      run: () => call('placeVm', input),
    });
  const confirm = {
    verb: `vm migrate --to ${host}`,
    effect: `The guest migrates live if it can. Otherwise it shuts down, and boots on ${host}.`,
  };
  return action({
    ...subject,
    label: 'Migrate',
    caption: 'Migrate here',
    needs: 'vm.migrate',
    confirm,
    run: () => call('migrateVm', input),
  });
}

/**
 * Renders the rating of one host. `here` means that the VM is assigned to it, and `parts` are the components of its
 * score.
 */
function hostColumn({ host, here, fits, rules, score, parts }: HostRating, view: PlacementView, vm: VmView): View {
  const isNow = view.asOf === 'now';
  // The view of now marks the VM's host, or else the host that it would get. The view of the decision marks the host
  // that was chosen then.
  const chosen = host === (isNow ? (view.host ?? view.choice) : view.choice);
  const badgeText = !chosen ? 'fits' : isNow && here ? 'is here' : 'chosen';
  return h(
    'li',
    { key: host, class: chosen && fits ? 'chosen' : '' },
    box(
      'between',
      h('h3', null, objectLink('host', host)),
      fits ? badge(chosen ? 'good' : 'quiet', badgeText) : badge('bad', 'ruled out'),
    ),
    rules.map(({ text, remedy }) =>
      box('', h('p', null, prose(text)), remedy && h('p', { class: 'dim' }, prose(`What helps: ${remedy}`))),
    ),
    parts.map(({ part, points }) =>
      box(
        '',
        box('between', dim(part), points.toFixed(1)),
        box(
          'track points',
          h('i', { class: points < 0 ? 'warn' : 'busy', style: { width: `${Math.min(100, Math.abs(points))}%` } }),
        ),
      ),
    ),
    score !== null && box('between', 'Score', h('strong', null, score.toFixed(1))),
    isNow && fits && !here && !vm.situation?.next && moveButton(host, vm),
  );
}

function decisionSummary({ strategy, priority, displaces, decision }: PlacementView): View {
  return [
    `Strategy ${strategy}, priority ${priority}. The highest score wins. `,
    displaces.length > 0 && `It preempts ${some(displaces)}. `,
    decision && [
      'Decided ',
      age(decision.atMs, ' ago'),
      ` by the ${decision.maker}, among ${count(decision.considered, 'host')}. `,
      decision.excluded.map(({ rule, hosts }) => `The rule ${rule} excluded ${count(hosts, 'other host')}. `),
      decision.others > 0 && `${count(decision.others, 'other host')} scored no higher.`,
    ],
  ];
}

/** The explanation, as of now or as of the last decision. */
export function Placement({ vm }: { vm: VmView }): View {
  const [asOf, setAsOf] = useState<PlacementView['asOf']>('now');
  const [limit, setLimit] = useState(HOSTS_SHOWN);
  const reading = useRead('explainVm', { params: { name: vm.name }, query: { ...LOCAL, asOf } }, ['vm', 'host']);
  const timeChoice = choice(
    'Time',
    [
      ['now', 'Now'],
      ['decision', 'As decided'],
    ],
    asOf,
    setAsOf,
  );
  return card(
    vm.hostName === null ? 'Why it has no host' : `Why it is on ${vm.hostName}`,
    timeChoice,
    loaded(reading, (view) => [
      box(
        'stack',
        // Leave out the summary if it repeats the VM's status message.
        !(vm.status.message && view.summary.includes(vm.status.message)) &&
          h('p', null, prose(`${vm.name} ${view.summary}`)),
        h(
          'ul',
          { class: 'opinions', 'aria-label': 'Hosts' },
          view.hosts.slice(0, limit).map((rating) => hostColumn(rating, view, vm)),
        ),
        view.hosts.length > limit && button(`Show all ${view.hosts.length} hosts`, () => setLimit(view.hosts.length)),
        view.notes?.map((note) => dim(prose(note))),
      ),
      box('remark', decisionSummary(view)),
    ]),
  );
}
