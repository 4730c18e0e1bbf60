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
import { printable } from '../sdk/texts/printable.ts';
import type { Paint } from '../terminal/terminal.ts';
import { followSummary } from './follow-brief.ts';
import { hostTable } from './host-text.ts';
import { situationFields } from './situation-text.ts';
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
  const fields = renderFields([
    ...situationFields(status.situations, paint, nowMs),
    ['Cluster', `${cluster.name} (${cluster.id}), ${formatAge(cluster.createdAtMs, nowMs)} old`],
    ['Leader', status.leader === null ? paint('bad', 'none') : status.leader.name],
    ['Relay', local.relay && `${local.name} follows ${local.relay}`],
    ['Quorum', quorumText(status.quorum, status.leader !== null, paint)],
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
    ['Reads', status.leader === null ? undefined : readsText(local)],
    ['Note', status.leader === null ? undefined : (status.quorum.note ?? undefined)],
    ['VMs', total === 0 ? 'none' : `${total}: ${detail}`],
    ['Index', String(status.index)],
    ['Answered by', `${local.name} (${local.role}, term ${local.term}, n3xd ${printable(local.version)})`],
  ]);
  return `${fields}\n${hostTable(status.hosts, paint, nowMs, wide)}`;
}
