import {
  approvalText,
  type FollowedHost,
  type FollowedObject,
  hostPendingText,
  objectPendingText,
  openingText,
  rollbackText,
  shortCommit,
  signersText,
} from '@n3x/cli/sdk/texts/follow-changes';
import type { FollowDetail, FollowView } from '@n3x/core/api/follow-routes';
import type { NamedCommit, Outcome } from '@n3x/core/model/follow/follow';
import { h } from 'preact';
import { call, LOCAL } from '../../api/client.ts';
import { type Trigger, useRead } from '../../live/reading.ts';
import { action } from '../../parts/action.ts';
import { ctl } from '../../parts/command.ts';
import { age, badge, box, card, code, dim, fields, notice, prose, type Tone, type View } from '../../parts/elements.ts';
import { useListing } from '../../parts/listing.ts';
import { objectLink } from '../../parts/objects.ts';
import { empty, loaded, page } from '../../parts/page.ts';
import { type Column, table } from '../../parts/table.ts';
import { count } from '../../parts/words.ts';
import { LastEvents } from '../events/table.ts';

/**
 * Reload on changes to rollouts and VMs too, because drift and the reason why a commit waits depend on them. The clock
 * covers the maintenance window and the rarer kinds of object.
 */
const TRIGGERS: readonly Trigger[] = ['follow', 'rollout', 'rollouthost', 'vm', 'vmset', 'clock'];

const STATES: Readonly<Record<FollowView['state'], readonly [Tone, title: string]>> = {
  fetching: ['busy', 'The branch is being fetched'],
  current: ['good', 'The head of the branch is deployed'],
  waiting: ['warn', 'A commit waits'],
  deploying: ['busy', 'A commit is being deployed'],
  returning: ['bad', 'A commit is being rolled back'],
  failed: ['bad', 'The head of the branch is not deployed'],
  blocked: ['bad', 'The follow is blocked'],
  paused: ['warn', 'The follow is paused'],
};
/** The badge colour for each result of a commit. All other results are failures. */
const RESULT_TONES: Partial<Record<Outcome['result'], Tone>> = { deployed: 'good', replaced: 'quiet' };

/** Returns the badge colour. A deployed commit has a message only if part of it was left out, so that is a warning. */
const toneOf = ({ state, message }: FollowView): Tone => (state === 'current' && message ? 'warn' : STATES[state][0]);
const stateBadge = (follow: FollowView) => badge(toneOf(follow), follow.state);
const commitId = (commit: string | null | undefined) => commit && h('code', { title: commit }, shortCommit(commit));
const commitWithSubject = ({ commit, subject }: NamedCommit): View => [commitId(commit), ' ', subject];

export function FollowsPage(): View {
  return page(
    { title: 'Follows', command: ctl('follow list') },
    useListing(useRead('listFollows', { query: LOCAL }, TRIGGERS), {
      label: 'Follows',
      id: (one) => one.name,
      text: (one) => `${one.state} ${one.settings.flake}`,
      empty: empty(
        'No follows yet',
        'A follow keeps hosts and VMs at the newest commit of a Git branch.',
        ctl('follow create infra --flake', 'git+ssh://git@HOST/PATH?ref=main'),
      ),
      columns: [
        { head: 'Name', cell: (one) => objectLink('follow', one.name) },
        { head: 'State', cell: stateBadge },
        { head: 'Deployed', cell: (one) => commitId(one.deployed?.commit) },
        { head: 'Pending', cell: (one) => commitId(one.change?.commit) },
        { head: 'Details', classes: 'prose said', cell: (one) => [one.message, box('dim', one.settings.flake)] },
      ],
    }),
  );
}

/** The Approve button. Its dialog sends the commit that it has shown, so it never approves a newer one. */
function approveButton(follow: FollowDetail): View {
  const { name, approval, change, outcomes } = follow;
  if (approval === null) return null;
  const { commit } = approval;
  const { subject = '' } = [change, ...outcomes].find((one) => one?.commit === commit) ?? {};
  const lines = approvalText(follow).map((line) => h('li', null, line));
  return action({
    label: 'Approve',
    needs: 'follow.approve',
    names: [name],
    confirm: {
      verb: `follow approve --commit ${shortCommit(commit)}`,
      effect: [h('p', null, 'Commit ', commitWithSubject({ commit, subject })), h('ul', null, lines)],
      danger: true,
    },
    run: () => call('approveFollow', { params: { name }, body: { commit } }),
  });
}

function actions(follow: FollowDetail): View {
  const { name, state, change } = follow;
  const params = { name };
  // A button without names is not shown.
  const offeredIf = (isOffered: boolean) => ({ needs: 'follow.steer', names: isOffered ? [name] : [] });
  const resumeEffect = change
    ? ['Commit ', commitId(change.commit), change.hasBegun ? ' goes on.' : ' is planned again, and loses any approval.']
    : 'This deploys the head of the branch, also if it has failed before, and undoes changes by hand.';
  return [
    approveButton(follow),
    action({ ...offeredIf(state !== 'paused'), label: 'Pause', run: () => call('pauseFollow', { params }) }),
    action({
      ...offeredIf(state === 'paused' || state === 'failed' || state === 'current'),
      label: 'Resume',
      ...(state !== 'paused' && { caption: 'Deploy again' }),
      confirm: { verb: 'follow resume', effect: h('p', null, resumeEffect) },
      run: () => call('resumeFollow', { params }),
    }),
  ];
}

/** Describes the window for reboots and restarts, and when it next opens or closes. */
function windowText({ settings: { window }, opening }: FollowView): View {
  if (window === undefined) return 'none, so reboots and restarts do not wait';
  const { days, from, until, timeZone } = window;
  const hours = `${days.length === 7 ? 'Every day' : days.join(', ')} from ${from} to ${until} ${timeZone}`;
  return [hours, opening && dim(`, ${openingText(opening, Date.now())}`)];
}

function branchCard(follow: FollowDetail): View {
  const { settings, deployed, change, key, hosts, objects } = follow;
  const driftCount = (rows: readonly { drift: string | null }[], noun: string) => {
    const { length } = rows.filter(({ drift }) => drift !== null);
    return length === 0 ? [] : [count(length, noun)];
  };
  const drift = [...driftCount(hosts, 'host'), ...driftCount(objects, 'object')].join(' and ');
  return card(
    'Branch',
    null,
    fields({
      Flake: code(settings.flake),
      Deployed: deployed ? [commitWithSubject(deployed), ' ', dim(age(deployed.atMs, ' ago'))] : 'no commit yet',
      Pending: change && [commitWithSubject(change), ' ', dim('for ', age(change.sinceMs))],
      Rollout: objectLink('rollout', change?.rollout),
      Drift: drift && badge('warn', drift),
      Window: windowText(follow),
      'A failure': rollbackText(settings),
      Signers: signersText(settings),
      Key: key ?? badge('bad', 'revoked'),
    }),
  );
}

/** The columns that the tables of hosts and of objects share. */
function sharedColumns<Row extends FollowedHost | FollowedObject>(pendingText: (row: Row) => string): Column<Row>[] {
  return [
    { head: 'Commit', cell: (one) => commitId(one.commit) },
    {
      head: 'Pending change or drift',
      classes: 'prose',
      cell: (one) =>
        (one.pending || one.drift || one.behind) && [
          box('', pendingText(one)),
          one.drift && box('', badge('warn', 'drift'), ' ', one.drift),
          one.behind &&
            box('', badge('warn', 'behind'), ' ', dim('for ', age(one.behind.sinceMs)), ' ', prose(one.behind.message)),
        ],
    },
  ];
}

/** The tables of the followed hosts and objects. Rows that are pending, drifted or behind come first. */
function hostAndObjectCards({ hosts, objects }: FollowDetail): View {
  const sortRank = ({ pending, drift, behind }: FollowedHost | FollowedObject) => Number(!pending && !drift && !behind);
  const unsettledFirst = <Row extends FollowedHost | FollowedObject>(rows: readonly Row[]) =>
    rows.toSorted((a, b) => sortRank(a) - sortRank(b));
  return [
    hosts.length > 0 &&
      card(
        'Hosts',
        null,
        table({
          label: 'Hosts',
          rows: unsettledFirst(hosts),
          long: false,
          id: (one) => one.name,
          columns: [{ head: 'Host', cell: (one) => objectLink('host', one.name) }, ...sharedColumns(hostPendingText)],
        }),
      ),
    objects.length > 0 &&
      card(
        'Objects',
        null,
        table({
          label: 'Objects',
          rows: unsettledFirst(objects),
          long: false,
          id: ({ kind, name }) => `${kind}/${name}`,
          columns: [
            {
              head: 'Object',
              cell: ({ kind, name, pending }) => [
                dim(`${kind} `),
                pending?.action === 'create' ? name : objectLink(kind, name),
              ],
            },
            { head: 'Collection', cell: (one) => one.collection },
            ...sharedColumns(objectPendingText),
          ],
        }),
      ),
  ];
}

/**
 * Lists the notes of the pending commit, and of the last commit that had any. A note is a consequence of a commit for
 * one object.
 */
function notes({ notes: rows = [] }: FollowDetail): View {
  if (rows.length === 0) return null;
  return card(
    'Notes',
    null,
    table({
      label: 'Notes',
      rows,
      long: false,
      id: ({ commit, kind, name, message }) => `${commit} ${kind} ${name} ${message}`,
      columns: [
        { head: 'Commit', cell: (one) => commitId(one.commit) },
        { head: 'Object', cell: ({ kind, name }) => [dim(`${kind} `), name] },
        { head: 'Note', classes: 'prose said', cell: (one) => one.message },
      ],
    }),
  );
}

function commitsTable({ outcomes }: FollowView): View {
  return table({
    label: 'Last commits',
    rows: outcomes.toReversed(),
    id: ({ commit, atMs, result }) => `${commit} ${atMs} ${result}`,
    empty: h('p', null, dim('No commit has ended yet.')),
    columns: [
      { head: 'Commit', cell: (one) => commitId(one.commit) },
      { head: 'Result', cell: ({ result }) => badge(RESULT_TONES[result] ?? 'bad', result) },
      { head: 'When', cell: (one) => age(one.atMs, ' ago') },
      {
        head: 'Subject',
        classes: 'prose',
        cell: (one) => [h('span', null, one.subject), box('dim', prose(one.message))],
      },
    ],
  });
}

/** One follow, with the commit of each host and object. */
export function FollowPage({ name }: { name: string }): View {
  const reading = useRead('getFollow', { params: { name }, query: LOCAL }, TRIGGERS);
  const { data } = reading;
  return page(
    {
      title: name,
      parent: ['/follows', 'Follows'],
      command: ctl('follow show', name),
      state: data && stateBadge(data),
      actions: data && actions(data),
    },
    loaded(reading, (follow) => [
      notice(toneOf(follow), STATES[follow.state][1], follow.message),
      branchCard(follow),
      notes(follow),
      hostAndObjectCards(follow),
      card('Last commits', null, commitsTable(follow)),
      h(LastEvents, { about: { kind: 'follow', name } }),
    ]),
  );
}
