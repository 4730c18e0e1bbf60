/** Applies changes to the settings of the whole cluster. */

import { ERROR_CODES } from '../../base/errors.ts';
import type { ClusterSettings } from '../../model/cluster/cluster.ts';
import { outageWaitSeconds } from '../../model/cluster/outage.ts';
import { replicaWaitSeconds } from '../../model/cluster/replica-wait.ts';
import { type LeaseTiming, leaderLimitMs, leaseTimingOf, leaseTimingProblem } from '../../model/host/lease-timing.ts';
import { restartLeaseProblem, restartLeaseSeconds } from '../../model/host/restart-lease.ts';
import { DEFAULT_STRATEGY } from '../../model/placement/placement.ts';
import { inForce } from '../in-force.ts';
import type { Entry } from '../kind.ts';
import { same } from '../state/difference.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import type { ClusterCommand } from './commands.ts';

/** Applies `clusterSet`, and emits an event for each changed setting. */
export function applyClusterSet(tx: Transaction, command: ClusterCommand<'clusterSet'>, { cluster }: Entry): Verdict {
  const voters = command.settings.voters ?? cluster.settings.voters;
  const replaceAfterSeconds = command.settings.replaceAfterSeconds ?? cluster.settings.replaceAfterSeconds;
  const { settings: before } = cluster;
  const strategy = command.settings.strategy ?? before.strategy;
  const after = { ...before, ...command.settings, voters, replaceAfterSeconds };
  if (same(before, after)) return unchanged();
  const timing = leaseTimingOf(after);
  const problem = leaseTimingProblem(timing);
  if (problem !== undefined) return no(ERROR_CODES.invalid, problem, {});
  const restartProblem = restartLeaseProblem(after);
  if (restartProblem !== undefined) return no(ERROR_CODES.invalid, restartProblem, {});
  // Remember the longest lease so far. Leases granted before this change may still be held, and a later leader would
  // not know their length.
  const longestLeaseMs = Math.max(
    ...[leaderLimitMs(timing), leaderLimitMs(leaseTimingOf(before)), cluster.longestLeaseMs ?? 0],
  );
  tx.put({ ...cluster, settings: after, longestLeaseMs });
  const about = { kind: 'cluster', name: cluster.name } as const;
  if (before.voters !== voters)
    tx.event(about, 'VotersWanted', `the number of voters changed from ${before.voters} to ${voters}`);
  if (before.replaceAfterSeconds !== replaceAfterSeconds) {
    const change = `an unreachable voter is replaced after ${replaceAfterSeconds} s (was ${before.replaceAfterSeconds} s)`;
    tx.event(about, 'ReplaceAfterChanged', change);
  }
  if (before.strategy !== strategy) {
    tx.event(
      about,
      'StrategyChanged',
      `the placement strategy is ${strategy} (was ${before.strategy ?? DEFAULT_STRATEGY})`,
    );
  }
  if ((before.address ?? '') !== (after.address ?? '')) {
    tx.event(about, 'AddressChanged', `its virtual IP is ${after.address || 'none'} (was ${before.address || 'none'})`);
  }
  const { vcpuOvercommit } = after;
  if (vcpuOvercommit !== undefined && vcpuOvercommit !== before.vcpuOvercommit) {
    for (const host of [...tx.state.hosts()]) tx.put({ ...host, vcpuOvercommit });
    tx.event(
      about,
      'OvercommitChanged',
      `the overcommit is ${vcpuOvercommit} vcpu per CPU thread (was ${before.vcpuOvercommit ?? 1})`,
    );
  }
  const oldLeaseText = leaseText(leaseTimingOf(before));
  const newLeaseText = leaseText(timing);
  if (oldLeaseText !== newLeaseText)
    tx.event(about, 'LeasesChanged', `leases last ${newLeaseText} (was ${oldLeaseText})`);
  const oldRestartSeconds = restartLeaseSeconds(before);
  const newRestartSeconds = restartLeaseSeconds(after);
  if (oldRestartSeconds !== newRestartSeconds) {
    tx.event(
      about,
      'RestartLeaseChanged',
      `n3xd may take ${newRestartSeconds} s to restart (was ${oldRestartSeconds} s)`,
    );
  }
  const oldOutageSeconds = outageWaitSeconds(before);
  const newOutageSeconds = outageWaitSeconds(after);
  if (oldOutageSeconds !== newOutageSeconds)
    tx.event(
      about,
      'OutageWaitChanged',
      `if most agent hosts are lost, failovers wait ${newOutageSeconds} s (was ${oldOutageSeconds} s)`,
    );
  // The builds of format 8 took an absent setting for 0, and wrote this event accordingly.
  const waitOf = (one: ClusterSettings) =>
    inForce(tx.state, 9) ? replicaWaitSeconds(one) : (one.replicaWaitSeconds ?? 0);
  if (waitOf(after) !== waitOf(before)) {
    const change = `a failover that loses writes waits ${waitOf(after)} s (was ${replicaWaitSeconds(before)} s)`;
    tx.event(about, 'ReplicaWaitChanged', change);
  }
  if (pausedText(before) !== pausedText(after)) tx.event(about, 'PausedChanged', pausedText(after));
  if (stoppedText(before) !== stoppedText(after)) tx.event(about, 'ReserveStoppedChanged', stoppedText(after));
  return done();
}

/** Applies `clusterResumed`: records when the whole cluster came back from an outage. */
export function applyClusterResumed(tx: Transaction, _: ClusterCommand<'clusterResumed'>, { cluster }: Entry): Verdict {
  tx.put({ ...cluster, resumedAtMs: tx.atMs });
  return done();
}

function stoppedText({ reserveStopped = true }: ClusterSettings): string {
  return `stopped VMs keep their vCPUs and memory${reserveStopped ? '' : ' only with --reserve'}`;
}

function pausedText({ paused = false }: ClusterSettings): string {
  return `backup schedules, prunes and notifications ${paused ? 'are paused' : 'go on'}`;
}

function leaseText({ ttlMs, clockError, fenceMarginMs }: LeaseTiming): string {
  return `${ttlMs / 1000} s, clock error up to ${clockError * 100} %, ${fenceMarginMs} ms for fencing`;
}
