/** Hosts as text for people. */

import type { HostView } from '@n3x/core/api/schemas';
import { hardwareFields } from '@n3x/core/model/host/hardware-text';
import { contactSinceMs } from '@n3x/core/model/host/missed';
import { hostShapeText } from '@n3x/core/model/host/shaping-text';
import { blockedText } from '@n3x/core/model/network/bridge-text';
import { networkProblemText } from '@n3x/core/model/network/network-problem';
import { processorFields } from '@n3x/core/model/placement/cpu-text';
import { vcpuFactor } from '@n3x/core/model/placement/vcpu-factor';
import { formatAge, formatPast, formatTime } from '../sdk/texts/age.ts';
import type { Followed } from '../sdk/texts/follow-changes.ts';
import { absenceWord } from '../sdk/texts/host-absence.ts';
import { formatMemory } from '../sdk/texts/memory.ts';
import { printable } from '../sdk/texts/printable.ts';
import { hostWork } from '../sdk/texts/work.ts';
import type { Paint } from '../terminal/terminal.ts';
import { annotationFields } from './annotation-fields.ts';
import { drainCell, drainFields } from './drain-text.ts';
import { followedText } from './follow-brief.ts';
import { abilitiesText } from './pool-text.ts';
import { powerMethodText } from './power-text.ts';
import { hostDataFields } from './replica-text.ts';
import { situationFields } from './situation-text.ts';
import { type Column, renderFields, renderTable } from './table.ts';

/**
 * A host's state, in a word or two. `membership` is its place in the Raft group, where `lost` means that the cluster
 * was recovered without it.
 */
function stateText(host: HostView, paint: Paint): string {
  if (host.membership === 'joining' || host.membership === 'leaving') return paint('busy', host.membership);
  if (host.membership === 'lost') return paint('bad', 'lost');
  const work = hostWork(host);
  if (work !== undefined && work !== 'draining') return paint('busy', work);
  if (!host.reachable) return paint('bad', absenceWord(host));
  const drained = drainCell(host, paint);
  if (drained !== undefined) return drained;
  return host.cordonedSinceMs === undefined ? paint('good', 'up') : paint('busy', 'cordoned');
}

/** A host's state, and how long it has been reachable or unreachable: `drained, up for 5m`. */
function sinceText(host: HostView, paint: Paint, nowMs: number): string {
  const state = stateText(host, paint);
  const reachability = host.reachable ? paint('good', 'up') : paint('bad', 'unreachable');
  return `${state === reachability ? '' : `${state}, `}${reachability} for ${formatAge(contactSinceMs(host), nowMs)}`;
}

/** A host's role in the Raft group. */
function raftText(host: HostView): string {
  return host.leader ? 'leader' : host.membership;
}

function labelsText(host: HostView): string {
  return Object.entries({ ...host.settings.labels, ...host.ownLabels })
    .map(([key, value]) => `${key}=${value}`)
    .join(', ');
}

/** Formats vCPUs and memory for one cell: `6/3.5G`. */
function resourcesCell({ vcpu, memoryMib }: HostView['free']): string {
  return `${vcpu}/${formatMemory(memoryMib)}`;
}

/** Says whether a host's fencing watchdog works. Without it, the host gets no VMs that may fail over. */
function fenceWord({ facts }: HostView, paint: Paint): string {
  if (facts?.fence === undefined) return '-';
  return facts.fence.works ? paint('good', 'works') : paint('bad', 'fails');
}

function fenceText(host: HostView, paint: Paint): string | undefined {
  const fence = host.facts?.fence;
  return fence === undefined ? undefined : `${fenceWord(host, paint)}: ${printable(fence.message)}`;
}

/** Describes the microVMs and volumes that other clusters or hosts have left on this host's disks. */
function leftoversText({ name, facts }: HostView): string | undefined {
  if (facts?.others === undefined) return undefined;
  const { vms, volumes } = facts.others;
  const parts = [
    ...(vms.length === 0 ? [] : [`microVMs ${vms.join(', ')}`]),
    ...(volumes === 0 ? [] : [`${volumes} volumes`]),
  ];
  return `${printable(parts.join(' and '))} of other clusters or hosts: n3xctl host orphans ${name}`;
}

/** Used and total size of all pools together. */
function diskText({ pools }: HostView): string {
  if (pools.some(({ capacityMib }) => capacityMib === null)) return '-';
  const sum = (of: (pool: HostView['pools'][number]) => number) => pools.reduce((total, pool) => total + of(pool), 0);
  return `${formatMemory(sum(({ usedMib }) => usedMib))}/${formatMemory(sum(({ capacityMib }) => capacityMib ?? 0))}`;
}

/** The reasons for a longer lease other than a restart of n3xd. */
const LONGER_LEASE = {
  shutdown: 'its guests shut down',
  switch: 'it activates another system',
  quorum: 'hosts that the quorum needs are going down',
} as const;

/**
 * Explains why a host was promised a longer lease, and until when its fenced VMs may run or must wait. Without a
 * `cause`, the reason is a restart of n3xd. Without a `bootId`, a recovery of the cluster could not know whether it had
 * made the promise.
 */
function restartText({ restarting }: HostView, nowMs: number): string | undefined {
  if (restarting === undefined) return undefined;
  const until = formatTime(restarting.sinceMs + restarting.waitMs);
  if (restarting.cause !== undefined) {
    return `${LONGER_LEASE[restarting.cause]}; its fenced VMs may run on without a leader until ${until} at the latest`;
  }
  const what =
    restarting.bootId === undefined
      ? 'it may have been promised a longer lease before the cluster was recovered; its fenced VMs'
      : `n3xd was stopped ${formatAge(restarting.sinceMs, nowMs)} ago; its fenced VMs may run on, and`;
  return `${what} fail over if it is not back by ${until}`;
}

/** One pool in a line. */
function poolText({ path, capacityMib, usedMib, freeMib, reservedMib }: HostView['pools'][number]): string {
  if (capacityMib === null || freeMib === null) return `${formatMemory(usedMib)} assigned, size not known`;
  const amounts = `${formatMemory(usedMib)} assigned, ${formatMemory(reservedMib)} reserved, ${formatMemory(freeMib)} unassigned of ${formatMemory(capacityMib)}`;
  return `${amounts}, in ${printable(path ?? '')}`;
}

function columns(paint: Paint, nowMs: number): Column<HostView>[] {
  return [
    { head: 'NAME', cell: (host) => host.name },
    { head: 'STATE', cell: (host) => stateText(host, paint) },
    { head: 'ROLE', cell: (host) => host.settings.role },
    { head: 'RAFT', cell: raftText },
    { head: 'VMS', cell: (host) => String(host.vms) },
    { head: 'VCPU', cell: (host) => `${host.used.vcpu}/${host.capacity.vcpu}` },
    {
      head: 'MEMORY',
      cell: (host) => `${formatMemory(host.used.memoryMib)}/${formatMemory(host.capacity.memoryMib)}`,
    },
    { head: 'FREE', cell: (host) => resourcesCell(host.free) },
    { head: 'RESERVED', cell: (host) => resourcesCell(host.reserved) },
    { head: 'DISK', cell: diskText },
    { head: 'AGE', cell: (host) => formatAge(host.createdAtMs, nowMs) },
    { head: 'SINCE', wide: true, cell: (host) => formatAge(contactSinceMs(host), nowMs) },
    { head: 'SYSTEM', wide: true, cell: (host) => host.facts?.system ?? '-' },
    { head: 'FEATURES', wide: true, cell: (host) => printable(host.facts?.features.join(', ') ?? '') || '-' },
    { head: 'FENCE', wide: true, cell: (host) => fenceWord(host, paint) },
    { head: 'VERSION', wide: true, cell: (host) => printable(host.facts?.n3xVersion ?? '-') },
    { head: 'ADDRESSES', wide: true, cell: (host) => printable(host.addresses.join(', ')) },
    { head: 'LABELS', wide: true, cell: (host) => labelsText(host) || '-' },
  ];
}

/** The list of hosts as a table. */
export function hostTable(hosts: readonly HostView[], paint: Paint, nowMs: number, wide: boolean): string {
  return renderTable(columns(paint, nowMs), hosts, wide);
}

/** Everything about one host. */
export function hostDetails(host: HostView & { readonly follow?: Followed }, paint: Paint, nowMs: number): string {
  const { facts, settings } = host;
  const resourcesText = ({ vcpu, memoryMib }: HostView['free']) => `${vcpu} vcpu, ${formatMemory(memoryMib)}`;
  const { overcommit } = settings;
  const blocked = facts?.blockedNetworks?.map(blockedText);
  const broken = facts?.networkProblems?.map(networkProblemText);
  return renderFields([
    ['Name', host.name],
    ['Id', String(host.id)],
    ['State', sinceText(host, paint, nowMs)],
    ...situationFields(host.situations, paint, nowMs),
    [host.restarting?.cause === undefined ? 'Restart' : 'Longer lease', restartText(host, nowMs)],
    ['Role', settings.role],
    ['Raft', raftText(host)],
    ['Follow', host.follow && followedText(host.follow, paint)],
    ['VMs', String(host.vms)],
    ['Capacity', resourcesText(host.capacity)],
    ['Used', resourcesText(host.used)],
    ['Free', resourcesText(host.free)],
    ['Reserved', resourcesText(host.reserved)],
    [
      'Overcommit',
      overcommit === undefined && vcpuFactor(host) === 1
        ? undefined
        : `vcpu ${vcpuFactor(host)} times, memory ${overcommit?.memory ?? 1} times`,
    ],
    ...host.pools.flatMap((pool) => [
      [`Pool ${pool.name}`, poolText(pool)] as const,
      ['  can do', abilitiesText(pool)] as const,
    ]),
    ...hostDataFields(host, paint, nowMs),
    ['Others', leftoversText(host)],
    ['Bridges', printable(facts?.bridges?.join(', ') ?? '') || undefined],
    ['Networks', broken && paint('bad', printable(broken.join('; ')))],
    ['VLANs', blocked && paint('bad', printable(blocked.join('; ')))],
    ['Firewall', facts?.firewall === undefined ? undefined : paint('bad', printable(facts.firewall))],
    ['Shape', host.shape && paint('bad', printable(hostShapeText(host.name, host.shape)))],
    ['  ordered', host.shape && `${formatAge(host.shape.sinceMs, nowMs)} ago`],
    ['Shaping', facts?.shaping && paint('bad', printable(facts.shaping))],
    [
      'Trunk',
      facts?.trunk &&
        `${printable(facts.trunk.name)}, ${paint(facts.trunk.state === 'up' ? 'good' : 'bad', facts.trunk.state)}`,
    ],
    ['Cost', settings.cost === undefined ? undefined : String(settings.cost)],
    [
      'Cordoned',
      host.cordonedSinceMs === undefined
        ? undefined
        : `for ${formatAge(host.cordonedSinceMs, nowMs)}, so it gets no new VMs`,
    ],
    ...drainFields(host, nowMs),
    ['Labels', labelsText(host)],
    ...annotationFields(host.annotations),
    ['System', facts?.system],
    ['Kernel', facts === undefined ? undefined : printable(facts.kernel)],
    ['Features', facts === undefined ? undefined : printable(facts.features.join(', '))],
    ['In doubt', facts?.doubt && printable(facts.doubt.message)],
    ...processorFields(facts?.processor),
    ['GPUs', printable(facts?.gpus?.join(', ') ?? '')],
    ...hardwareFields(facts?.hardware),
    ['Netboot', host.netboot?.toplevel],
    ['Fence', fenceText(host, paint)],
    ['n3x', facts === undefined ? undefined : printable(facts.n3xVersion)],
    ['Addresses', printable(host.addresses.join(', '))],
    [
      'Paths',
      printable(
        facts?.paths?.peers.map(({ address, link, mtu }) => `${address} on ${link} (MTU ${mtu})`).join(', ') ?? '',
      ),
    ],
    ['Power method', host.powerMethod && printable(powerMethodText(host.powerMethod))],
    ['Remote API', facts?.api === undefined ? undefined : printable(facts.api.urls.join(', '))],
    ['Pins', facts?.api?.pins.join(',') || undefined],
    ['Peer id', printable(host.peerId)],
    [
      'Cluster state',
      host.divergence &&
        `differs since index ${host.divergence.index}${host.divergence.resync ? ', and a resync was requested' : ''}`,
    ],
    ['Keys', host.rekeyIndex === undefined ? undefined : 'the host was asked to replace them'],
    ['Modified', `index ${host.modifiedIndex}`],
    ['Joined', formatPast(host.createdAtMs, nowMs)],
    ['UID', host.uid],
  ]);
}
