/** The two cards of the start page that sum up the cluster's storage and its backups. */
import type { VmBrief } from '@n3x/core/api/brief';
import type { HostView } from '@n3x/core/api/schemas';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { h } from 'preact';
import { useRead } from '../live/reading.ts';
import { age, badge, card, dim, fields, link, meter, type View } from '../parts/elements.ts';
import { objectLink } from '../parts/objects.ts';
import { table } from '../parts/table.ts';
import { bytes, formatNumber } from '../parts/words.ts';

/** Maximum number of pools and of names of VMs that are shown. */
const POOLS_SHOWN = 8;
const NAMES_SHOWN = 5;
/**
 * With more hosts than this, usage is measured once instead of periodically, because each measurement asks all hosts.
 */
const POLLED_HOSTS_MAX = 20;

/** The fullest pools. The hosts measure their disks, where snapshots and other files count too. */
export function Storage({ hosts }: { hosts: readonly HostView[] }): View {
  const { data } = useRead('getUsage', { query: { pools: true } }, hosts.length > POLLED_HOSTS_MAX ? [] : ['clock']);
  const pools = hosts.flatMap(({ name: host, pools }) =>
    pools.map((pool) => {
      const real = data?.hosts.find(({ name }) => name === host)?.pools?.find(({ name }) => name === pool.name);
      return { ...pool, host, real, share: real ? 1 - real.freeBytes / Math.max(1, real.sizeBytes) : 0 };
    }),
  );
  const isTruncated = pools.length > POOLS_SHOWN;
  // A failed pool ranks above all others, whose used share is at most 1.
  const urgency = ({ failure, share }: (typeof pools)[number]) => (failure ? 2 : share);
  return card(
    isTruncated ? `Storage: the fullest of ${formatNumber(pools.length)} pools` : 'Storage',
    link('/volumes', 'All volumes'),
    table({
      label: 'Pools',
      rows: isTruncated ? pools.toSorted((a, b) => urgency(b) - urgency(a)).slice(0, POOLS_SHOWN) : pools,
      id: ({ host, name }) => `${host} ${name}`,
      empty: h('p', null, dim('No host has reported a pool.')),
      columns: [
        { head: 'Pool', cell: ({ host, name }) => [objectLink('host', host), ` ${name}`] },
        {
          head: 'Used',
          cell: ({ failure, real }) =>
            failure ? badge('bad', 'failed') : real && meter(real.sizeBytes - real.freeBytes, real.sizeBytes, bytes),
        },
        { head: 'Assigned', classes: 'number', cell: ({ usedMib }) => roughSizeMib(usedMib) },
      ],
    }),
  );
}

/** Links to the Backups tab of the first few VMs, and counts the rest. */
function vmLinks(vms: readonly VmBrief[]): View {
  const links = vms
    .slice(0, NAMES_SHOWN)
    .map(({ name }, at) => [at > 0 && ', ', link(`/vms/${name}?tab=backups`, name)]);
  return vms.length > 0 && [links, vms.length > NAMES_SHOWN && ` and ${formatNumber(vms.length - NAMES_SHOWN)} more`];
}

/** Which VMs have a backup, and how old those are. */
export function backupSummary(all: readonly VmBrief[]): View {
  // Only a VM with volumes or backups has the field `backup`.
  const withData = all.filter(({ backup }) => backup);
  const backedUp = withData
    .flatMap(({ name, backup }) => (backup?.atMs ? { name, atMs: backup.atMs } : []))
    .sort((a, b) => a.atMs - b.atMs);
  const ageAndVm = (one?: (typeof backedUp)[number]) =>
    one && [age(one.atMs, ' ago'), dim(' of '), objectLink('vm', one.name)];
  const vmsWithProblem = (problem: string) => vmLinks(withData.filter(({ backup }) => backup?.problem === problem));
  return card(
    'Backups',
    link('/backups', 'All backups'),
    withData.length === 0
      ? h('p', null, dim('No VM has a disk to back up.'))
      : fields({
          'VMs with a backup': meter(backedUp.length, withData.length, formatNumber, 'good'),
          'Last one failed': vmsWithProblem('failed'),
          Overdue: vmsWithProblem('late'),
          Partial: vmLinks(withData.filter(({ backup }) => backup?.isPartial)),
          'Never backed up': vmLinks(withData.filter(({ backup }) => backup?.atMs === null && !backup.isUnknown)),
          'Last backup not known': vmLinks(withData.filter(({ backup }) => backup?.isUnknown)),
          'Newest backup': ageAndVm(backedUp.at(-1)),
          'Oldest last backup': backedUp.length > 1 && ageAndVm(backedUp[0]),
        }),
  );
}
