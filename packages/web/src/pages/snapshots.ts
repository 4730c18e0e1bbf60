/** Snapshots and replicas, as parts of the pages of volumes and VMs. */
import type { ReplicasView } from '@n3x/core/api/replica-schemas';
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import { LOCAL } from '../api/client.ts';
import { useRead } from '../live/reading.ts';
import { age, badge, card, code, dim, type View } from '../parts/elements.ts';
import { objectLink } from '../parts/objects.ts';
import { table } from '../parts/table.ts';

const STATES = { pending: 'busy', ready: 'good', failed: 'bad', unreachable: 'bad', lost: 'bad' } as const;
/** Most snapshots in the table. */
const SHOWN = 50;

/** The problems of the replicas of a VM, in one text. It is empty without any. */
export function replicaProblems(replicas: ReplicasView | undefined): string {
  const ofHosts = (replicas?.hosts ?? []).map(({ host, reachable, problem }) =>
    reachable ? problem && `${host}: ${problem}` : `${host} is unreachable`,
  );
  return [replicas?.problem, ...ofHosts].filter(Boolean).join('; ');
}

/** The age of the newest replica, and its hosts. */
export function replicaState(replicas: ReplicasView | undefined): View {
  if (replicas === undefined) return null;
  const { newest } = replicas;
  if (newest === null) return badge('warn', 'none yet');
  return [newest.lossMs === 0 ? 'current' : age(newest.atMs, ' old'), ` on ${newest.hosts.join(', ')}`];
}

function note({ failure, note, hosts }: SnapshotView): View {
  return failure ?? hosts.find(({ problem }) => problem !== null)?.problem ?? note;
}

/** The newest snapshots that users or schedules took, of one VM or of all. Nothing while there are none. */
export function Snapshots({ vm }: { vm: string | undefined }): View {
  const { data } = useRead('listSnapshots', { query: { ...LOCAL, ...(vm && { vm }) } }, ['snapshot', 'host']);
  const all = data?.items.filter(({ purpose }) => purpose === 'user' || purpose === 'schedule') ?? [];
  if (all.length === 0) return null;
  const ofVm = { head: 'VM', cell: (one: SnapshotView) => objectLink('vm', one.vm) };
  return card(
    'Snapshots',
    all.length > SHOWN && dim(`the newest ${SHOWN} of ${all.length}`),
    table<SnapshotView>({
      label: 'Snapshots',
      rows: all.slice(-SHOWN).reverse(),
      id: (one) => one.id,
      columns: [
        { head: 'Name', cell: (one) => (one.purpose === 'schedule' ? dim('scheduled') : one.name) },
        { head: 'State', look: 'word', cell: (one) => badge(STATES[one.state], one.state) },
        ...(vm === undefined ? [ofVm] : []),
        { head: 'Volumes', cell: (one) => one.volumes.map(({ name }) => name).join(', ') },
        { head: 'Taken', cell: (one) => age(one.atMs, ' ago') },
        { head: 'Guest', look: 'minor', cell: (one) => one.consistency },
        { head: 'Id', look: 'minor', cell: (one) => code(one.id) },
        { head: 'Note', look: 'prose', cell: note },
      ],
    }),
  );
}
