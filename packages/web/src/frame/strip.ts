/** The status bar at the bottom of every page. It shows the work that runs in the cluster. */
import { type Work, workOf } from '@n3x/cli/sdk/texts/work';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import { h } from 'preact';
import { LOCAL } from '../api/client.ts';
import { session } from '../api/session.ts';
import { caller } from '../live/caller.ts';
import { useCell } from '../live/cell.ts';
import { cluster, follows, rollouts } from '../live/cluster.ts';
import { outage } from '../live/connection.ts';
import { useRead } from '../live/reading.ts';
import { vms } from '../live/vms.ts';
import { badge, dim, link, type View } from '../parts/elements.ts';
import { objectLink, PHASE_TONES } from '../parts/objects.ts';
import { count } from '../parts/words.ts';

/** If more objects than this have the same work, only their number is shown. */
const NAMES_MAX = 3;
const NOUNS: Partial<Record<Work['kind'], string>> = { vm: 'VM', vmset: 'set', backup: 'job' };

/** Renders a volume by its name and its VM, because users do not know uids. */
function volumeName(uid: string, volumes: readonly VolumeView[]): View {
  const { name = uid, vm } = volumes.find((one) => one.uid === uid) ?? {};
  return [`disk ${name}`, vm && [' of ', objectLink('vm', vm)]];
}

/**
 * Renders the objects of one kind that have the same work. Details of VMs and sets are left to their own pages, except
 * for the progress of a move.
 */
function groupView(kind: Work['kind'], work: string, group: readonly Work[], volumes: readonly VolumeView[]): View[] {
  if (group.length <= NAMES_MAX) {
    return group.flatMap(({ name, detail }) => [
      kind === 'volume' ? volumeName(name, volumes) : objectLink(kind, name),
      (kind !== 'vm' || work === 'moving') && kind !== 'vmset' && detail && dim(detail),
    ]);
  }
  const counted = count(group.length, NOUNS[kind] ?? kind);
  return [kind === 'vm' ? link(work in PHASE_TONES ? `/vms?state=${work}` : '/vms', counted) : counted];
}

export function StatusBar(): View {
  const volumes = useRead('listVolumes', { query: LOCAL }, ['volume']).data?.items ?? [];
  const all = workOf({
    follow: useCell(follows).data?.items,
    rollout: useCell(rollouts).data?.items,
    host: useCell(cluster).data?.hosts,
    vm: useCell(vms).data,
    vmset: useRead('listSets', { query: LOCAL }, ['vmset', 'vm']).data?.items,
    volume: volumes,
    image: useRead('listImages', { query: LOCAL }, ['image']).data?.items,
    snapshot: useRead('listSnapshots', { query: LOCAL }, ['snapshot']).data?.items,
    backup: useRead('listBackupJobs', { query: LOCAL }, ['backup']).data?.items,
  });
  const items = [...Map.groupBy(all, ({ kind }) => kind)].flatMap(([kind, ofKind]) =>
    [...Map.groupBy(ofKind, ({ work }) => work)].map(([work, group]) =>
      h(
        'li',
        null,
        badge('busy', work),
        groupView(kind, work, group, volumes).map((one) => one && [' ', one]),
      ),
    ),
  );
  return h(
    'footer',
    { class: 'strip' },
    h('ul', { 'aria-label': 'Running work' }, items.length > 0 ? items : h('li', null, dim('No work is running'))),
    caller?.key && h('span', { class: 'dim roomy' }, caller.principal),
    session.readOnly && badge('quiet', 'read-only'),
    useCell(outage) === undefined ? badge('good', 'live') : badge('bad', 'offline'),
  );
}
