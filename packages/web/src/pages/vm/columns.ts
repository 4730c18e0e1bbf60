/** The columns of every table of VMs. */
import { portText } from '@n3x/cli/sdk/texts/attachment-text';
import type { VmBrief } from '@n3x/core/api/brief';
import type { VmUsage } from '@n3x/core/api/usage-routes';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { h } from 'preact';
import { useMemo } from 'preact/hooks';
import { useRead } from '../../live/reading.ts';
import { age, badge, dim, type View } from '../../parts/elements.ts';
import { objectLink, vmBadge } from '../../parts/objects.ts';
import type { Column } from '../../parts/table.ts';
import { bytes, count } from '../../parts/words.ts';

/**
 * Above this number of VMs, the table shows only their configured sizes. Their usage data would be megabytes every few
 * seconds.
 */
const MEASURED_MAX = 2000;

const addressesAndPorts = ({ addresses = [], ports = [] }: VmBrief) =>
  [...addresses, ...ports.map((port) => portText(port).replaceAll(' ', ''))].join(', ');

/** The labels as `KEY=VALUE`. */
export const labelsText = ({ labels }: VmBrief): string =>
  Object.entries(labels)
    .map((pair) => pair.join('='))
    .join(' ');

function backupCell({ backup }: VmBrief): View {
  if (backup?.problem) return badge('warn', backup.problem);
  if (backup?.atMs == null) return backup && dim(backup.isUnknown ? 'not known' : 'never');
  return [age(backup.atMs, ' ago'), backup.isPartial && [' ', badge('warn', 'partial')]];
}

/** The Why cell: the VM's move if it has one, and otherwise its message or its other work. */
function whyCell({ activity, message }: VmBrief): string {
  const work = [activity?.message, activity?.progress].filter(Boolean).join(': ');
  return activity?.work === 'moving' ? work : message || work;
}

/**
 * Returns the columns for these VMs, without those that would be empty. Pass `host` if all the VMs are on that host.
 */
export function useVmColumns(all: readonly VmBrief[], host?: string): Column<VmBrief>[] {
  const { data, problem } = useRead('getUsage', all.length > MEASURED_MAX ? null : { query: { host } }, ['clock']);
  const usage = useMemo(() => new Map(problem ? [] : data?.items.map((one) => [one.name, one])), [data, problem]);
  const usageOf = (vm: VmBrief): VmUsage | undefined => (vm.phase === 'stopped' ? undefined : usage.get(vm.name));
  const busyCores = (vm: VmBrief) => usageOf(vm)?.perSecond.cpuSeconds ?? undefined;
  const cpu = (vm: VmBrief): View => {
    const cores = busyCores(vm);
    return cores === undefined
      ? dim(count(vm.vcpu, 'vCPU'))
      : [`${Math.round((100 * cores) / vm.vcpu)}%`, dim(` of ${vm.vcpu}`)];
  };
  const memory = (vm: VmBrief): View => {
    const { memoryBytes, guestMemoryBytes } = usageOf(vm) ?? {};
    const size = roughSizeMib(vm.memoryMib);
    if (memoryBytes === undefined) return dim(size);
    const title = `It has ${size}, and takes ${bytes(memoryBytes)} on its host, with its hypervisor`;
    if (guestMemoryBytes === undefined) return h('span', { title }, bytes(memoryBytes), dim(' on host'));
    return h('span', { title }, bytes(guestMemoryBytes), dim(` of ${size}`));
  };
  // Whether any VM has addresses or ports (`reach`), and whether any has labels.
  const has = useMemo(() => ({ reach: all.some(addressesAndPorts), labels: all.some(labelsText) }), [all]);
  const columns: (Column<VmBrief> | false)[] = [
    { head: 'Name', cell: (vm) => objectLink('vm', vm.name), sort: (vm) => vm.name },
    { head: 'State', classes: 'word', cell: vmBadge, sort: (vm) => vm.phase },
    { head: 'Since', classes: 'number brief minor', cell: (vm) => age(vm.sinceMs), sort: (vm) => -vm.sinceMs },
    host === undefined && {
      head: 'Host',
      classes: 'host',
      cell: (vm) => objectLink('host', vm.hostName),
      sort: (vm) => vm.hostName ?? '',
    },
    // The busiest VM sorts first. VMs without usage data sort last, the largest of them first.
    { head: 'CPU', classes: 'number share minor', cell: cpu, sort: (vm) => -(busyCores(vm) ?? -1 / vm.vcpu) },
    {
      head: 'Memory',
      classes: 'number amount minor',
      cell: memory,
      sort: (vm) => -(usageOf(vm)?.guestMemoryBytes ?? usageOf(vm)?.memoryBytes ?? -1 / vm.memoryMib),
    },
    has.reach && { head: 'Addresses, ports', classes: 'address lines minor', cell: addressesAndPorts },
    has.labels && { head: 'Labels', classes: 'lines minor', cell: labelsText },
    {
      head: 'Backup',
      classes: 'backup minor',
      cell: backupCell,
      /** VMs that were never backed up sort first, and those with nothing to back up last. */
      sort: (vm) => vm.backup?.atMs ?? (vm.backup ? 0 : Number.MAX_VALUE),
    },
    { head: 'Why', classes: 'prose said below', cell: whyCell },
  ];
  return columns.filter((one) => one !== false);
}
