/** The page that lists the rollouts, and the detail page of one rollout. */

import { checkText } from '@n3x/cli/sdk/texts/rollout-check';
import { countFinishedHosts } from '@n3x/cli/sdk/texts/work';
import type { RolloutDetail, RolloutHostView, RolloutView } from '@n3x/core/api/rollout-routes';
import { h } from 'preact';
import { call, LOCAL, send } from '../api/client.ts';
import { useParameter } from '../live/address.ts';
import { useCell } from '../live/cell.ts';
import { rollouts } from '../live/cluster.ts';
import { useRead } from '../live/reading.ts';
import { action } from '../parts/action.ts';
import { ctl } from '../parts/command.ts';
import {
  age,
  badge,
  box,
  button,
  card,
  code,
  dim,
  fields,
  meter,
  notice,
  type Tone,
  type View,
} from '../parts/elements.ts';
import { useListing } from '../parts/listing.ts';
import { Log, TAIL } from '../parts/log.ts';
import { objectLink, ROLLOUT_TONES } from '../parts/objects.ts';
import { empty, loaded, page } from '../parts/page.ts';
import { table } from '../parts/table.ts';
import { count } from '../parts/words.ts';
import { LastEvents } from './events/table.ts';
import { formButton } from './form-button.ts';

/** The badge colour for each step of a host. `rolloutStepSchema` explains the steps. */
const STEP_TONES: Readonly<Record<RolloutHostView['step'], Tone>> = {
  building: 'busy',
  ready: 'quiet',
  draining: 'busy',
  switching: 'busy',
  keeping: 'busy',
  updated: 'good',
  unchanged: 'good',
  tried: 'good',
  returned: 'bad',
  failed: 'bad',
  skipped: 'warn',
};

/**
 * Returns the badge colour. A rollout can be done although hosts failed, rolled back or were skipped, so that is a
 * warning.
 */
const toneOf = ({ state, steps }: RolloutView) =>
  state === 'done' && (steps.returned || steps.failed || steps.skipped) ? 'warn' : ROLLOUT_TONES[state];
const stateBadge = (rollout: RolloutView) => badge(toneOf(rollout), rollout.state);
const progress = (rollout: RolloutView) => meter(countFinishedHosts(rollout), rollout.total, String, toneOf(rollout));

/** The list, newest first. */
export function RolloutsPage(): View {
  const { data, problem } = useCell(rollouts);
  // The form proposes the flake of the newest rollout that had one.
  const flake = data?.items.findLast(({ spec }) => spec.flake)?.spec.flake;
  const start = formButton({
    label: 'Start rollout',
    needs: 'rollout.create',
    primary: true,
    form: (forms) => forms.startRollout(flake),
  });
  return page(
    { title: 'Rollouts', command: ctl('rollout list'), actions: start },
    useListing(
      { data: data && { items: data.items.toReversed() }, problem },
      {
        label: 'Rollouts',
        id: (one) => one.name,
        text: (one) => one.state,
        empty: empty(
          'No rollouts yet',
          'A rollout takes hosts to a new NixOS configuration, a few at a time.',
          ctl('rollout plan --flake github:me/infra'),
        ),
        columns: [
          { head: 'Name', cell: (one) => objectLink('rollout', one.name) },
          { head: 'State', cell: stateBadge },
          { head: 'Hosts finished', cell: progress },
          { head: 'Action', cell: (one) => one.spec.action },
          { head: 'Age', cell: (one) => age(one.createdAtMs) },
          { head: 'Why', classes: 'prose said', cell: (one) => one.message || one.waitsFor },
        ],
      },
    ),
  );
}

function actions({ name, state }: RolloutView): View {
  const params = { name };
  // Offers a button only in these states. A button without names is not shown.
  const offeredIn = (...states: RolloutView['state'][]) => ({
    needs: 'rollout.steer',
    names: states.includes(state) ? [name] : [],
  });
  return [
    action({
      ...offeredIn('planned'),
      label: 'Start',
      confirm: { verb: 'rollout start', effect: 'The hosts switch to their new systems, and reboot if they must.' },
      run: () => call('startRollout', { params }),
    }),
    action({ ...offeredIn('running'), label: 'Pause', run: () => call('pauseRollout', { params }) }),
    action({
      ...offeredIn('paused'),
      label: 'Resume',
      confirm: { verb: 'rollout resume', effect: 'This accepts the failures so far, and the next host begins.' },
      run: () => call('resumeRollout', { params }),
    }),
    action({
      ...offeredIn('planned', 'running', 'paused'),
      label: 'Abort',
      confirm: {
        verb: 'rollout abort',
        effect: 'No further host begins. Hosts that are switching finish.',
        option: ['Roll all hosts back to their previous system', '--rollback'],
        danger: true,
      },
      run: (_name, rollback) => call('abortRollout', { params, body: { rollback } }),
    }),
  ];
}

function planCard({ spec, locked, createdAtMs, finishedAtMs }: RolloutDetail): View {
  return card(
    'Plan',
    null,
    fields({
      Flake: code(locked ?? spec.flake),
      Action: spec.action,
      Canary: spec.canary > 0 && count(spec.canary, 'host'),
      'Hosts at a time': spec.maxUnavailable,
      'Soak time': `${spec.soakSeconds}s`,
      'Time limit': `${spec.timeoutSeconds}s for each host`,
      Checks: code(spec.checks.map(checkText).join(', ')),
      Lock: spec.lock,
      Created: age(createdAtMs, ' ago'),
      Finished: finishedAtMs && age(finishedAtMs, ' ago'),
    }),
  );
}

/** One rollout, host by host. */
export function RolloutPage({ name }: { name: string }): View {
  const reading = useRead('getRollout', { params: { name }, query: LOCAL }, ['rollout', 'rollouthost', 'clock']);
  const [host, setHost] = useParameter('log');
  const open = (signal: AbortSignal) => send('getRolloutLog', { params: { name, host }, query: TAIL }, signal);
  const { data } = reading;
  return page(
    {
      title: name,
      parent: ['/rollouts', 'Rollouts'],
      command: ctl('rollout status', name),
      state: data && stateBadge(data),
      actions: data && actions(data),
    },
    loaded(reading, (rollout) => [
      (rollout.message || rollout.waitsFor) &&
        notice(toneOf(rollout), `The rollout is ${rollout.state}`, ...new Set([rollout.message, rollout.waitsFor])),
      card(
        'Hosts',
        box('', progress(rollout), dim(' finished')),
        table({
          label: 'Hosts',
          rows: rollout.hosts,
          long: false,
          id: (one) => one.hostId,
          columns: [
            { head: 'Host', cell: (one) => objectLink('host', one.host) },
            // `ill` is set if the host did not stay healthy after its update.
            {
              head: 'Step',
              cell: (one) => (one.ill ? badge('bad', 'unhealthy') : badge(STEP_TONES[one.step], one.step)),
            },
            { head: 'Since', cell: (one) => age(one.sinceMs) },
            { head: 'Way', cell: (one) => one.way },
            {
              head: 'Details',
              classes: 'prose said',
              cell: (one) => [one.waitsFor || one.message, box('dim', one.changes)],
            },
            { head: 'Log', cell: (one) => one.reachable && button('Show log', () => setHost(one.host), 'inline') },
          ],
        }),
      ),
      host &&
        card(
          `Log of ${host}`,
          button('Close', () => setHost('')),
          // The log starts again whenever the host reaches another step.
          h(Log, { source: `${host} ${rollout.hosts.find((one) => one.host === host)?.step}`, open }),
        ),
      planCard(rollout),
      h(LastEvents, { about: { kind: 'rollout', name } }),
    ]),
  );
}
