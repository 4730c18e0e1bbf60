/** Snapshots and replicas, as parts of the pages of volumes and VMs. */

import type { ReplicasView } from '@n3x/core/api/replica-schemas';
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import { h } from 'preact';
import { call, LOCAL } from '../api/client.ts';
import { useRead } from '../live/reading.ts';
import { action } from '../parts/action.ts';
import { age, badge, card, code, dim, type View } from '../parts/elements.ts';
import { objectLink, projectTarget } from '../parts/objects.ts';
import { actionColumn, table } from '../parts/table.ts';
import { filesButton } from './files-button.ts';
import { formButton } from './form-button.ts';

const STATE_TONES = {
  pending: 'busy',
  ready: 'good',
  failed: 'bad',
  unreachable: 'bad',
  lost: 'bad',
  ended: 'good',
} as const;
/** Maximum number of snapshots in the table. */
const SNAPSHOTS_SHOWN = 50;

/** Joins the problems of a VM's replicas into one string, which is empty if there are none. */
export function replicaProblems(replicas: ReplicasView | undefined): string {
  const hostProblems = (replicas?.hosts ?? []).map(({ host, reachable, problem }) =>
    reachable ? problem && `${host}: ${problem}` : `${host} is unreachable`,
  );
  return [replicas?.problem, ...hostProblems].filter(Boolean).join('; ');
}

/** The age of the newest replica, and its hosts. */
export function replicaState(replicas: ReplicasView | undefined): View {
  if (replicas === undefined) return null;
  const { newest } = replicas;
  if (newest === null) return badge('warn', 'none yet');
  return [newest.lossMs === 0 ? 'current' : age(newest.atMs, ' old'), ` on ${newest.hosts.join(', ')}`];
}

/** The Note cell: the snapshot's failure, or else what keeps it from being used, or else its note. */
function note({ failure, note, hosts, isDetached }: SnapshotView): View {
  const problem = failure ?? hosts.find((one) => one.problem !== null)?.problem;
  return problem ?? (isDetached ? 'to restore it, attach its disk to a VM' : note);
}

function actions(one: SnapshotView): View {
  const target = projectTarget(one.vm);
  return [
    one.state === 'ready' &&
      !one.isDetached &&
      formButton({ label: 'Restore', needs: 'volume.restore', target, form: (forms) => forms.restoreSnapshot(one) }),
    one.state === 'ready' && !one.vmDeleted && filesButton(one.vm, { backup: one.vm, snapshot: one.id }),
    action({
      label: 'Delete',
      needs: 'snapshot.delete',
      target,
      names: [one.id],
      confirm: {
        verb: `snapshot delete ${one.vm}`,
        effect: `n3x deletes the snapshot ${one.name} of ${one.vm}. You cannot undo this.`,
        danger: true,
      },
      run: (ref) => call('deleteSnapshot', { params: { ref } }),
    }),
  ];
}

/**
 * Whether the UI lists the snapshot: only if a user or a schedule took it. The others serve replicas, moves, backups,
 * clones and images.
 */
export const isShown = ({ purpose }: SnapshotView): boolean => purpose === 'user' || purpose === 'schedule';

/** The button that takes a snapshot of a VM. */
export const snapshotButton = (vm: string): View =>
  formButton({
    label: 'Take snapshot',
    needs: 'snapshot.create',
    target: projectTarget(vm),
    form: (forms) => forms.snapshot(vm),
  });

/**
 * Lists the newest snapshots that users or schedules took, of `vm` or of all VMs. The list for all VMs is hidden while
 * it is empty.
 */
export function Snapshots({ vm }: { vm: string | undefined }): View {
  const { data, problem } = useRead('listSnapshots', { query: { ...LOCAL, ...(vm && { vm }) } }, [
    'snapshot',
    'volume',
    'host',
  ]);
  const all = data?.items.filter(isShown) ?? [];
  if (all.length === 0 && vm === undefined) return null;
  const vmColumn = {
    head: 'VM',
    cell: (one: SnapshotView) => (one.vmDeleted ? dim(`${one.vm} (deleted)`) : objectLink('vm', one.vm)),
  };
  return card(
    'Snapshots',
    [all.length > SNAPSHOTS_SHOWN && dim(`the newest ${SNAPSHOTS_SHOWN} of ${all.length}`), vm && snapshotButton(vm)],
    table<SnapshotView>({
      label: 'Snapshots',
      rows: all.slice(-SNAPSHOTS_SHOWN).reverse(),
      id: (one) => one.id,
      empty: h('p', { class: 'dim' }, data ? 'No snapshots yet.' : (problem?.message ?? 'Loading…')),
      columns: [
        { head: 'Name', cell: (one) => (one.purpose === 'schedule' ? dim('scheduled') : one.name) },
        { head: 'State', classes: 'word', cell: (one) => badge(STATE_TONES[one.state], one.state) },
        ...(vm === undefined ? [vmColumn] : []),
        { head: 'Volumes', cell: (one) => one.volumes.map(({ name }) => name).join(', ') },
        { head: 'Taken', cell: (one) => age(one.atMs, ' ago') },
        { head: 'Guest', classes: 'minor', cell: (one) => one.consistency },
        { head: 'Id', classes: 'minor', cell: (one) => code(one.id) },
        { head: 'Note', classes: 'prose said', cell: note },
        actionColumn(actions),
      ],
    }),
  );
}
