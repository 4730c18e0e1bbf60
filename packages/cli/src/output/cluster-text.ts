/** Formats the cluster's status for `cluster status`. */

import type { FollowView } from '@n3x/core/api/follow-routes';
import type { ClusterStatus } from '@n3x/core/api/schemas';
import { DIRECT_HOSTS, outageWaitSeconds } from '@n3x/core/model/cluster/outage';
import { replicaWaitSeconds } from '@n3x/core/model/cluster/replica-wait';
import { otherSourcesText, pinText } from '@n3x/core/model/cluster/source-text';
import { leaseTimingOf } from '@n3x/core/model/host/lease-timing';
import { restartLeaseSeconds } from '@n3x/core/model/host/restart-lease';
import type { SourceRole } from '@n3x/core/model/vm/built';
import { formatAge, formatSpan } from '../sdk/texts/age.ts';
import { absenceText } from '../sdk/texts/host-absence.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint } from '../terminal/terminal.ts';
import { followSummary } from './follow-brief.ts';
import { hostTable } from './host-text.ts';
import { renderFields } from './table.ts';
import { warningText } from './warning-text.ts';

/** Describes the health of the quorum, and how many more failures it tolerates. */
export function quorumText(quorum: ClusterStatus['quorum'], hasLeader: boolean, paint: Paint): string {
  const { voters, needed, reachable } = quorum;
  const count = `${reachable} of ${voters} voters reachable`;
  if (!hasLeader) return paint('bad', `none: this host knows no leader, and reaches ${reachable} of ${voters} voters`);
  if (reachable < needed) return paint('bad', `lost: ${count}, ${needed} needed`);
  const spare = reachable - needed;
  if (spare === 0) {
    const word = voters === 1 ? 'tolerates no failure' : 'tolerates no more failure';
    return `${paint(voters === 1 ? 'good' : 'busy', 'held')}: ${count}, ${word}`;
  }
  return `${paint('good', 'held')}: ${count}, tolerates ${spare} more failure${spare === 1 ? '' : 's'}`;
}

/**
 * Returns advice for a host that was removed, left out of a recovery or is overloaded, or for a cluster without a
 * leader. Undefined if all is well.
 */
function adviceText({ local, leader }: ClusterStatus): string | undefined {
  if (local.superseded === true) {
    return 'this cluster was recovered without this host: join it again with "n3xctl cluster join TOKEN"';
  }
  if (local.takenOut === true) {
    return 'this host was removed from the cluster: run "n3xctl cluster leave" on it, then it can join again';
  }
  if (local.overloaded === true) return 'this host is overloaded: look for busy programs and for swapping on it';
  if (leader !== null) return undefined;
  return 'bring the missing voters back; if they are lost forever: "n3xd recover --help"';
}

/**
 * Says what happens to the VMs of the answering host while it has no quorum. Undefined if the host is no longer a
 * member.
 */
export function withoutQuorumText({
  name,
  runsAlone,
  takenOut,
  superseded,
}: ClusterStatus['local']): string | undefined {
  if (takenOut === true || superseded === true) return undefined;
  return runsAlone === true
    ? `${name} runs alone: its VMs run without a quorum, until it has one again or n3xd restarts`
    : `fenced VMs on ${name} are frozen when its lease ends; if all other hosts are off, "n3xctl host run-alone" lets them run`;
}

function leasesText(settings: ClusterStatus['cluster']['settings']): string {
  const { ttlMs, clockError, fenceMarginMs } = leaseTimingOf(settings);
  return `${formatSpan(ttlMs)}, for clocks that are up to ${Math.round(clockError * 1000) / 10} % wrong, with ${fenceMarginMs} ms to freeze VMs`;
}

/** How long n3xd of a host may take to restart without harm to its VMs. */
function restartsText(settings: ClusterStatus['cluster']['settings']): string {
  const seconds = restartLeaseSeconds(settings);
  if (seconds === 0) return 'VMs with a lease are frozen if n3xd is down for a few seconds';
  return `n3xd may be down for ${formatSpan(seconds * 1000)} while VMs keep running`;
}

function replicaWaitText(settings: ClusterStatus['cluster']['settings']): string {
  const seconds = replicaWaitSeconds(settings);
  return `a failover that loses writes ${seconds === 0 ? 'does not wait' : `waits ${formatSpan(seconds * 1000)}`} for the lost host`;
}

/**
 * Describes how long failovers wait after many agents are lost at once. Undefined unless the cluster has more than
 * `DIRECT_HOSTS` agents, or a user has set that wait.
 */
function outagesText({ cluster: { settings }, hosts }: ClusterStatus): string | undefined {
  const hasManyAgents = hosts.filter((host) => host.settings.role === 'agent').length > DIRECT_HOSTS;
  if (!hasManyAgents && settings.outageWaitSeconds === undefined) return undefined;
  const seconds = outageWaitSeconds(settings);
  const wait = seconds === 0 ? 'do not wait' : `wait for ${formatSpan(seconds * 1000)}`;
  return `failovers ${wait} if three in four agents are lost${hasManyAgents ? '' : `, with ${DIRECT_HOSTS + 1} or more agents`}`;
}

/** Says how the answering host makes sure that its reads are up to date. */
function readsText({ name, reads }: ClusterStatus['local']): string {
  return reads === 'lease'
    ? `by the lease of ${name}, without messages; this relies on correct clocks`
    : `confirmed by a majority of the voters`;
}

/** Describes the version of a source that new builds use, and names the hosts that have a different version. */
function sourceText({ cluster: { sources }, hosts }: ClusterStatus, role: SourceRole): string | undefined {
  // The pin is the exact version of nixpkgs or microvm.nix that the cluster has chosen.
  const pin = sources?.[role]?.pin;
  if (pin === undefined) {
    // Hosts report their sources once all of them are upgraded.
    return hosts.some(({ facts }) => facts?.sources !== undefined) ? 'not chosen yet: the first build does' : undefined;
  }
  const others = otherSourcesText(sources, role, hosts);
  return printable(others === undefined ? pinText(pin) : `${pinText(pin)}; ${others}`);
}

/** The whole status. */
export function clusterText(
  status: ClusterStatus & { readonly coverage?: string | undefined; readonly follows?: readonly FollowView[] },
  paint: Paint,
  nowMs: number,
  wide: boolean,
): string {
  const phases = Object.entries(status.vmsByPhase).filter(([, count]) => count !== undefined && count > 0);
  const total = phases.reduce((sum, [, count]) => sum + (count ?? 0), 0);
  const detail = phases.map(([phase, count]) => `${count} ${phase}`).join(', ');
  const { cluster, local, warnings } = status;
  const { vcpuOvercommit } = cluster.settings;
  // Hosts whose state already has a warning need no line of their own.
  const hostsWithoutWarning = status.hosts.filter(
    ({ name }) => !warnings.some(({ key }) => key === `host/${name}/state`),
  );
  const fields = renderFields([
    ['Cluster', `${cluster.name} (${cluster.id}), ${formatAge(cluster.createdAtMs, nowMs)} old`],
    ['Leader', status.leader === null ? paint('bad', 'none') : status.leader.name],
    ['Relay', local.relay && `${local.name} follows ${local.relay}`],
    ['Quorum', quorumText(status.quorum, status.leader !== null, paint)],
    ['Meanwhile', status.leader === null ? withoutQuorumText(local) : undefined],
    ...hostsWithoutWarning.map((host) => ['Host', absenceText(host)] as const),
    ...warnings.map((one) => ['Warning', paint(one.severity === 'error' ? 'bad' : 'busy', warningText(one))] as const),
    ...(status.follows ?? []).map((one) => ['Follow', followSummary(one, paint)] as const),
    ['Failover', printable(status.coverage ?? '')],
    [
      'Voters',
      `${cluster.settings.voters} wanted; one that is unreachable is replaced after ${formatSpan(cluster.settings.replaceAfterSeconds * 1000)}`,
    ],
    ['Placement', `${cluster.settings.strategy ?? 'most-available'} by default`],
    ['Overcommit', vcpuOvercommit === undefined ? undefined : `${vcpuOvercommit} vcpu per thread by default`],
    ['Stopped VMs', cluster.settings.reserveStopped ? 'keep their vCPUs and memory' : undefined],
    ['Leases', leasesText(cluster.settings)],
    ['Restarts', restartsText(cluster.settings)],
    ['Replicas', replicaWaitText(cluster.settings)],
    ['Outages', outagesText(status)],
    ['Address', cluster.settings.address || undefined],
    ['nixpkgs', sourceText(status, 'nixpkgs')],
    ['microvm.nix', sourceText(status, 'microvm')],
    ['Reads', readsText(local)],
    ['Note', status.leader === null ? undefined : (status.quorum.note ?? undefined)],
    ['VMs', total === 0 ? 'none' : `${total}: ${detail}`],
    ['Next', adviceText(status)],
    ['Index', String(status.index)],
    ['Answered by', `${local.name} (${local.role}, term ${local.term}, n3xd ${printable(local.version)})`],
  ]);
  return `${fields}\n${hostTable(status.hosts, paint, nowMs, wide)}`;
}
