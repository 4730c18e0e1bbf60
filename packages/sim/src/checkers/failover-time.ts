/**
 * Checks that a VM fails over promptly when it has lost its host and has a recent replica. The check runs every virtual
 * second. Only seconds with an idle leader count, because nothing else can delay the failover then.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { replicaWaitSeconds } from '@n3x/core/model/cluster/replica-wait';
import { type Host, hostCapacity } from '@n3x/core/model/host/host';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { isHostBound } from '@n3x/core/model/volume/vm-data';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { LogViews } from './log-views.ts';
import { otherHolders, replicasOf } from './replicas.ts';

export const FAILS_OVER = rule('L1 fails-over', {
  summary: 'a VM that has lost its host continues from a replica within its limit of loss',
  promise: 'A VM that has lost its host continues automatically if its newest replica is within its limit of loss.',
  broken: 'The leader was idle for seconds, and the VM still waited. Look at why the leader found no host for it.',
  shows: ['clients', 'applies'],
});

/** Number of consecutive checks at which a VM may be found waiting. */
const CHECKS_MAX = 4;
/** The longest wait for a lost host, in multiples of the cluster's setting `replicaWaitSeconds`. */
const MAX_WAIT_FACTOR = 5;

function hasMemory(state: ClusterState, host: Host, vm: Vm): boolean {
  const vms = [vm, ...state.vmsOnHost(host.id), ...state.vmsMovingTo(host.id)];
  return vms.reduce((sum, { spec }) => sum + spec.memoryMib, 0) <= hostCapacity(host).memoryMib;
}

/** The name of a host on which the VM could continue automatically; undefined when it must wait. */
function failoverHostOf(state: ClusterState, vm: Vm, wallMs: number): string | undefined {
  const { maxLossSeconds } = vm.spec;
  if (maxLossSeconds === undefined || vm.assignment !== null || vm.power !== 'running' || vm.deleting) return undefined;
  if (isHostBound(vm)) return undefined;
  const volumeHost = state.host(vmVolumes(vm)[0]?.place?.hostId);
  // No failover is due while the host of its volumes is reachable, or has announced a shutdown.
  if (volumeHost?.reachable === true || volumeHost?.shutdownIndex !== undefined) return undefined;
  const [newest] = replicasOf(state, vm);
  // The guest has written nothing since its lease ended. The replica must be within the limit of loss as of then.
  const lastWriteMs = Math.min(wallMs, vm.leaseEndedAtMs ?? wallMs);
  if (newest === undefined || Math.abs(lastWriteMs - newest.atMs) >= maxLossSeconds * 1_000) return undefined;
  const { settings, resumedAtMs } = state.cluster ?? {};
  const longestMs = MAX_WAIT_FACTOR * replicaWaitSeconds(settings) * 1_000;
  // The wait for the lost host may count from the end of the lease, from the cluster's return after an outage, or from
  // the host's last change of reachability.
  const waitStartsMs = [vm.leaseEndedAtMs, resumedAtMs, volumeHost?.reachableSinceMs];
  if (waitStartsMs.some((atMs) => atMs !== undefined && Math.abs(wallMs - atMs) < longestMs)) return undefined;
  return otherHolders(state, vm, newest).find(({ hostId, missing }) => {
    const host = state.host(hostId);
    const isMember = host?.membership === 'voter' || host?.membership === 'learner';
    const stays = host?.restarting === undefined && host?.shutdownIndex === undefined;
    return (
      missing !== true &&
      isMember &&
      stays &&
      host.reachable &&
      host.cordonedSinceMs === undefined &&
      hasMemory(state, host, vm)
    );
  })?.host;
}

/** Watches VMs that could continue from a replica. */
export class FailoverTimeChecker {
  /** Number of consecutive checks that found the VM waiting, by term and VM. */
  #waitCounts = new Map<string, number>();

  /** Runs the check once. Throws a `Violation` if a VM has waited too long. */
  check(leader: SimulatedHost | undefined, views: LogViews): void {
    const before = this.#waitCounts;
    this.#waitCounts = new Map();
    if (leader?.loop === undefined || leader.isStalled) return;
    const { state, status } = leader.loop;
    if (!status.hasQuorum || status.appliedIndex !== views.of(leader).lastIndex) return;
    for (const vm of state.vms()) {
      const failoverHost = failoverHostOf(state, vm, leader.clock.wallMs);
      if (failoverHost === undefined) continue;
      const key = `${status.term}/${vm.uid}`;
      const waitCount = (before.get(key) ?? 0) + 1;
      this.#waitCounts.set(key, waitCount);
      if (waitCount > CHECKS_MAX)
        throw new Violation(FAILS_OVER, `VM ${vm.name} waits, although ${failoverHost} has a young replica`);
    }
  }
}
