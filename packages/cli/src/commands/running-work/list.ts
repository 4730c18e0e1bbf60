/**
 * `work list`: lists the work that is under way in the cluster, such as builds, moves and backups. It is derived from
 * the lists of all kinds of objects.
 */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context, StaleMark } from '../../invocation/context.ts';
import { type Column, renderTable } from '../../output/table.ts';
import { formatAge } from '../../sdk/texts/age.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { type ObjectsByKind, type Work, workOf } from '../../sdk/texts/work.ts';
import { followList } from '../../verbs/follow-list.ts';
import { type Rows, showList } from '../../verbs/listing.ts';

const ROWS: Rows<Work> = {
  name: ({ kind, name }) => `${kind}/${name}`,
  table: (items, _paint, nowMs, wide) => {
    const columns: Column<Work>[] = [
      { head: 'OBJECT', cell: ROWS.name },
      { head: 'WORK', cell: ({ work }) => work },
      { head: 'HOST', cell: ({ host }) => host ?? '-' },
      { head: 'AGE', cell: ({ sinceMs }) => (sinceMs === null ? '-' : formatAge(sinceMs, nowMs)) },
      { head: 'DETAIL', cell: ({ detail }) => printable(detail) },
    ];
    return items.length === 0 ? 'no work is under way\n' : renderTable(columns, items, wide);
  },
};

function workLine(item: Work): string {
  const { work, host, detail } = item;
  return `${ROWS.name(item)}: ${work}${host === null ? '' : ` on ${host}`}${detail && `: ${printable(detail)}`}\n`;
}

export async function list(
  context: Context,
  _args: readonly string[],
  flags: { readonly follow?: true },
): Promise<void> {
  const { client } = context;
  /**
   * Kinds that the user may not list, or that this n3xd does not know. They are not requested again, because each
   * refusal is audited.
   */
  const unlistableKinds = new Set<keyof ObjectsByKind>();
  // The kinds that were listed successfully. `--follow` watches them for changes.
  const listedKinds = new Set<keyof ObjectsByKind>();
  const read = async () => {
    const request = { deadline: context.requestDeadline(), query: context.consistency };
    // The log index of each answer, and whether it was a stale read.
    const marks: StaleMark[] = [];
    const listKind = async <Item>(kind: keyof ObjectsByKind, ask: () => Promise<StaleMark & { items: Item[] }>) => {
      try {
        if (unlistableKinds.has(kind)) return [];
        const answer = await ask();
        marks.push(answer);
        listedKinds.add(kind);
        return answer.items;
      } catch (error) {
        const isForbidden = error instanceof N3xError && error.code === ERROR_CODES.forbidden;
        if (kind === 'vm' || !isForbidden) throw error;
        unlistableKinds.add(kind);
        return [];
      }
    };
    // List the VMs first, so that only one request fails if the cluster cannot answer.
    const vms = await listKind('vm', () => client.call('listVms', request));
    const [follow, rollout, host, vmset, volume, snapshot, backup, image] = await Promise.all([
      listKind('follow', () => client.call('listFollows', request)),
      listKind('rollout', () => client.call('listRollouts', request)),
      listKind('host', () => client.call('listHosts', request)),
      listKind('vmset', () => client.call('listSets', request)),
      listKind('volume', () => client.call('listVolumes', request)),
      listKind('snapshot', () => client.call('listSnapshots', request)),
      listKind('backup', () => client.call('listBackupJobs', request)),
      listKind('image', () => client.call('listImages', request)),
    ]);
    // Installs of new machines exist only if a host is a boot server.
    const install = !host.some(({ facts }) => facts?.features.includes('netboot'))
      ? []
      : await listKind('install', () =>
          client.call('getDiscovery', request).then((all) => ({ ...all, items: all.installs })),
        );
    // `workOf` takes a VM in its brief form.
    const vm = vms.map((one) => ({ ...one.status, ...one, activity: one.activities?.find(({ work }) => work) }));
    return {
      items: workOf({ follow, rollout, host, vmset, vm, volume, snapshot, backup, image, install }),
      index: Math.min(...marks.map(({ index }) => index)),
      stale: marks.some(({ stale }) => stale),
    };
  };
  if (!flags.follow) return await showList(context, await read(), ROWS);
  await followList(context, {
    ...ROWS,
    read,
    // The hosts of a rollout are separate objects.
    kinds: () => [...listedKinds, ...(listedKinds.has('rollout') ? ['rollouthost'] : [])],
    line: workLine,
    gone: (item) => [{ ...item, ended: true }, `${ROWS.name(item)}: ${item.work} has ended\n`],
  });
}
