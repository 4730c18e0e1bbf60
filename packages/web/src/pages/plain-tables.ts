/** The pages that are one table each: sets, locks, projects and join tokens. */
import { formatSpan } from '@n3x/cli/sdk/texts/age';
import type { ProjectView } from '@n3x/core/api/project-routes';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { call, LOCAL } from '../api/client.ts';
import { useRead } from '../live/reading.ts';
import { action } from '../parts/action.ts';
import { ctl } from '../parts/command.ts';
import { age, badge, box, code, dim, link, meter, type View } from '../parts/elements.ts';
import { useListing } from '../parts/listing.ts';
import { objectLink } from '../parts/objects.ts';
import { empty, page } from '../parts/page.ts';
import type { Column } from '../parts/table.ts';
import { formatNumber, some } from '../parts/words.ts';

const SET_STATE_TONES = {
  settled: 'good',
  stopped: 'quiet',
  working: 'busy',
  failed: 'bad',
  deleting: 'busy',
} as const;

/** The sets of VMs. */
export function SetsPage(): View {
  return page(
    { title: 'Sets', command: ctl('vm sets list') },
    useListing(useRead('listSets', { query: LOCAL }, ['vmset', 'vm', 'host']), {
      label: 'Sets',
      id: (set) => set.name,
      text: (set) => set.state,
      empty: empty('No sets yet', 'A set keeps a number of identical VMs running.', ctl('vm create web --count 3')),
      columns: [
        { head: 'Name', cell: ({ name }) => link(`/vms?q=set=${name}`, name) },
        { head: 'State', cell: ({ state }) => badge(SET_STATE_TONES[state], state) },
        { head: 'Ready', cell: (set) => meter(set.ready, set.replicas, formatNumber, 'good') },
        { head: 'Up to date', classes: 'number', cell: (set) => set.updated },
        { head: 'Revision', classes: 'number', cell: (set) => set.current },
        { head: 'Waits for', classes: 'prose said', cell: (set) => set.waitsFor },
      ],
    }),
  );
}

/** The locks in use. */
export function LocksPage(): View {
  return page(
    { title: 'Locks', command: ctl('lock list') },
    useListing(useRead('listLocks', { query: LOCAL }, ['lock']), {
      label: 'Locks',
      long: false,
      id: (lock) => lock.name,
      text: (lock) => lock.holders.map(({ holder }) => holder).join(' '),
      empty: empty(
        'No lock is in use',
        'A lock exists while somebody holds it.',
        ctl('lock run deploy -- ./deploy.sh'),
      ),
      columns: [
        { head: 'Name', cell: (lock) => lock.name },
        { head: 'Slots taken', cell: (lock) => meter(lock.holders.length, lock.slots, formatNumber, 'busy') },
        {
          head: 'Holders',
          classes: 'prose',
          cell: (lock) =>
            lock.holders.map((one) =>
              box(
                '',
                one.holder,
                dim(' for ', age(one.acquiredAtMs), `, token ${one.token}`, one.reason && `: ${one.reason}`),
              ),
            ),
        },
        {
          head: 'Waiting',
          cell: (lock) =>
            some(
              lock.waiters.map(({ holder }) => holder),
              2,
            ),
        },
      ],
    }),
  );
}

/** A column for what a project uses of one resource, with its maximum and its guarantee if it has them. */
function quotaColumn(
  head: string,
  key: keyof ProjectView['used'],
  format: (amount: number) => string,
): Column<ProjectView> {
  const cell = ({ used, quotas }: ProjectView) => {
    const { maximum, guaranteed } = quotas[key] ?? {};
    const amount = used[key] ?? 0;
    return [
      maximum === undefined ? format(amount) : meter(amount, maximum, format),
      guaranteed !== undefined && dim(`, ${format(guaranteed)} guaranteed`),
    ];
  };
  return { head, cell, sort: ({ used }) => used[key] ?? 0 };
}

/** The projects with their quotas. */
export function ProjectsPage(): View {
  return page(
    { title: 'Projects', command: ctl('project list') },
    useListing(useRead('listProjects', { query: LOCAL }, ['project', 'vm', 'volume', 'snapshot']), {
      label: 'Projects',
      id: (project) => project.name,
      empty: empty('You have no role in any project'),
      columns: [
        { head: 'Name', cell: ({ name }) => link(`/vms?q=project=${name}`, name) },
        quotaColumn('VMs', 'vms', formatNumber),
        quotaColumn('vCPU', 'vcpu', formatNumber),
        quotaColumn('Memory', 'memoryMib', roughSizeMib),
        quotaColumn('Disk', 'diskMib', roughSizeMib),
        quotaColumn('Snapshots', 'snapshotMib', roughSizeMib),
      ],
    }),
  );
}

/** The join tokens, without their secrets. */
export function TokensPage(): View {
  const revokeButton = (id: string) =>
    action({
      label: 'Revoke',
      needs: 'token.revoke',
      names: [id],
      confirm: { verb: 'token revoke', effect: 'No host can join with this token any more.', danger: true },
      run: () => call('revokeToken', { params: { id } }),
    });
  return page(
    { title: 'Tokens', command: ctl('token list') },
    useListing(useRead('listTokens', { query: LOCAL }, ['token', 'clock']), {
      label: 'Tokens',
      id: (token) => token.id,
      text: (token) => token.state,
      empty: empty('No tokens', 'A token lets one host join the cluster.', ctl('token create')),
      columns: [
        { head: 'Id', cell: (token) => code(token.id) },
        { head: 'State', cell: ({ state }) => badge(state === 'open' ? 'good' : 'quiet', state) },
        { head: 'Role', cell: (token) => token.role },
        { head: 'Age', cell: (token) => age(token.createdAtMs) },
        {
          head: 'Expires',
          cell: (token) => token.state === 'open' && `in ${formatSpan(token.expiresAtMs - Date.now())}`,
        },
        { head: 'Used by', cell: (token) => objectLink('host', token.usedBy?.hostName) },
        { head: 'Action', cell: (token) => token.state === 'open' && revokeButton(token.id) },
      ],
    }),
  );
}
