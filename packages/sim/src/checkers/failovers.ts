/**
 * Checks the log entry that fails a VM over to a replica. The VM's process must really have ended or be frozen, and the
 * VM must get its newest replica. That replica is within the VM's limit of loss (`maxLossSeconds`), unless a user
 * accepts the loss. A failover that loses writes must first wait for the lost host, and must raise a warning.
 */

import type { Proposal } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { warningsOf } from '@n3x/core/machine/warning/warnings';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { SNAPSHOT_USER } from '../workloads/snapshot-users.ts';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { DataHistory } from './data-history.ts';
import { PLANNED_WORK } from './single-faults.ts';

export const REPLICA_NEWEST = rule('S5 replica-newest', {
  summary: 'a VM fails over to the newest replica that the log knows',
  broken: 'The VM got older data. Look at which replicas were reported before its failover.',
  shows: ['clients', 'applies'],
});

export const REPLICA_LOSS = rule('S5 replica-loss', {
  summary: 'a VM that fails over automatically loses no more than its limit',
  broken: 'The replica was too old. Look at when it was taken, and at how long the guest ran afterwards.',
  shows: ['clients', 'applies'],
});

export const REPLICA_FENCED = rule('S5 replica-fenced', {
  summary: 'a VM fails over with its data only after its process has ended',
  broken: 'The VM still ran on its old host. Look at when that host last renewed its lease.',
  shows: ['clients', 'applies'],
});

export const LOSS_WAITS = rule('S9 loss-waits', {
  summary: 'a failover that loses writes waits for the lost host, and longer after the whole cluster was down',
  promise: 'A VM gives up writes by itself only after its host has had time to come back.',
  broken: 'The VM lost writes too early. Look at when its guest last wrote, and at when the hosts came back.',
  shows: ['applies'],
});

export const LOSS_TOLD = rule('S9 loss-told', {
  summary: 'a failover that has lost writes is a warning at once',
  broken: 'The VM lost writes, and no warning names it. Look at the volumes that the failover has kept.',
  shows: ['applies'],
});

/** A replica that some other host has, as the log knows it. */
export interface UsableReplica {
  readonly id: string;
  /** The wall clock in the entry that asked for it, in ms. */
  readonly askedMs: number;
}

function isByUser({ requestId }: Proposal): boolean {
  return requestId.includes(SNAPSHOT_USER);
}

/** Whether a user has accepted the loss of data. The leader cannot accept it on a user's behalf. */
function isLossAccepted(proposal: Proposal): boolean {
  return isByUser(proposal) && proposal.command.type === 'vmUseReplica' && proposal.command.acceptLoss === true;
}

/** Checks failovers with data, and counts the refused requests that a faulty cluster would have carried out. */
export class FailoverChecker implements WorldObserver {
  readonly counts = {
    failoversByThemselves: 0,
    failoversByHand: 0,
    failoversInARow: 0,
    failoversAmongSeveral: 0,
    refusedWhileRunning: 0,
    refusedOlderReplica: 0,
    refusedBeyondLimit: 0,
    failoversAfterStop: 0,
    patientFailovers: 0,
  };
  readonly #history: DataHistory;
  readonly #isLeaseTrusted: boolean;
  /** The hosts on which each VM executes, by its uid. A frozen process does not count. */
  readonly #running = new Map<string, Set<ObservedHost>>();
  /** The present daemon of each host, and when it started. */
  readonly #starts = new Map<ObservedHost, { readonly loop: object; readonly atMs: number }>();
  /** The minimum and maximum error of any wall clock so far, in ms. */
  #clockErrors = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY] as [number, number];

  /** Without `isLeaseTrusted`, clocks are so wrong that a VM may outlive its lease. */
  constructor(history: DataHistory, isLeaseTrusted: boolean) {
    this.#history = history;
    this.#isLeaseTrusted = isLeaseTrusted;
  }

  /** Records daemon starts and clock errors. It runs after every input, because clocks may jump between any two. */
  settled(host: ObservedHost): void {
    const { loop } = host;
    if (loop !== undefined && this.#starts.get(host)?.loop !== loop)
      this.#starts.set(host, { loop, atMs: this.#history.nowMs() });
    const error = host.clock.wallMs - this.#history.nowMs();
    this.#clockErrors = [Math.min(this.#clockErrors[0], error), Math.max(this.#clockErrors[1], error)];
  }

  frozen(host: ObservedHost, uid: string, isFrozen: boolean): void {
    this.vm(host, uid, !isFrozen);
  }

  vm(host: ObservedHost, uid: string, runs: boolean): void {
    const hosts = this.#running.get(uid) ?? new Set();
    if (runs) this.#running.set(uid, hosts.add(host));
    else if (hosts.delete(host) && hosts.size === 0) this.#running.delete(uid);
  }

  /** The VM `before` has become `vm` by a failover. `replicas` are its replicas before that, the newest first. */
  failedOver(state: ClusterState, before: Vm, vm: Vm, replicas: readonly UsableReplica[], proposal: Proposal): void {
    const used = new Set(vmVolumes(vm).map(({ origin }) => (origin?.type === 'snapshot' ? origin.snapshot : 'none')));
    const [newest] = replicas;
    if (newest === undefined || used.size > 1 || !used.has(newest.id)) {
      const message = `VM ${vm.name} fails over to ${[...used].join(' and ')}, but its newest replica is ${newest?.id ?? 'none'}`;
      throw new Violation(REPLICA_NEWEST, message);
    }
    const runningHost = this.#runsOn(state, vm);
    if (runningHost !== undefined && this.#isLeaseTrusted) {
      throw new Violation(
        REPLICA_FENCED,
        `VM ${vm.name} fails over to ${newest.id}, but still runs on ${runningHost.name}`,
      );
    }
    const excess = this.#whyBeyondLimit(before, newest, proposal);
    if (excess !== undefined) throw new Violation(REPLICA_LOSS, `VM ${vm.name} fails over to ${newest.id}, ${excess}`);
    const volumeHost = state.host(vmVolumes(before)[0]?.place?.hostId);
    if (volumeHost?.shutdownIndex !== undefined && !isLossAccepted(proposal) && this.#lacksWrites(before, newest)) {
      throw new Violation(
        PLANNED_WORK,
        `VM ${vm.name} loses its last writes to an orderly shutdown of ${volumeHost.name}`,
      );
    }
    if (this.#lacksWrites(before, newest)) this.#checkLoss(state, before, proposal);
    this.counts[isByUser(proposal) ? 'failoversByHand' : 'failoversByThemselves'] += 1;
    // A volume has a `line` only if an earlier restore or failover has produced it.
    if (vmVolumes(before).some(({ line }) => line !== undefined)) this.counts.failoversInARow += 1;
    if (before.assignment !== null && before.power === 'stopped' && volumeHost?.reachable === false)
      this.counts.failoversAfterStop += 1;
    if (replicas.length > 1) this.counts.failoversAmongSeveral += 1;
  }

  /** Checks that a failover that loses writes raises a warning, and has waited long enough for the lost host. */
  #checkLoss(state: ClusterState, vm: Vm, proposal: Proposal): void {
    const volumes = vmVolumes(vm);
    const hasReplacedVolume = volumes.some(({ uid }) => state.table('volume').get(uid)?.replaced !== undefined);
    if (
      hasReplacedVolume &&
      !warningsOf(state, proposal.atMs).some(({ name, code }) => name === vm.name && code === 'WritesLost')
    )
      throw new Violation(LOSS_TOLD, `VM ${vm.name} has lost writes without a warning`);
    const volumeHost = state.host(volumes[0]?.place?.hostId);
    const isGivenUp = volumeHost === undefined || volumeHost.drain !== undefined || volumeHost.membership === 'leaving';
    // An upgraded cluster lacks the setting, and is promised two minutes.
    const waitMs = (state.cluster?.settings.replicaWaitSeconds ?? 120) * 1_000;
    if (isByUser(proposal) || isGivenUp || waitMs === 0 || !this.#isLeaseTrusted) return;
    const [minError, maxError] = this.#clockErrors;
    // Give the cluster the benefit of the largest difference between its clocks.
    const nowMs = this.#history.nowMs() + (maxError - minError);
    const writtenMs = Math.max(...volumes.map(({ uid }) => this.#history.newest(uid)?.atMs ?? 0));
    const starts = [...this.#starts].flatMap(([{ id }, { atMs }]) => (id === volumeHost.id ? [] : atMs));
    const startMs = Math.min(...starts);
    // All other daemons have started together since the last write, as after a power cut.
    const hadOutage = startMs > writtenMs && Math.max(...starts) - startMs < 500;
    // After such an outage, the cluster must wait twice as long.
    const isEarly = nowMs - writtenMs < waitMs || (hadOutage && nowMs - startMs < 2 * waitMs);
    if (isEarly)
      throw new Violation(LOSS_WAITS, `VM ${vm.name} loses writes before ${volumeHost.name} could come back`);
    this.counts.patientFailovers += 1;
  }

  /**
   * Counts a refused request to use the replica `named`, if the VM's host is unreachable and exactly one rule forbids
   * the request.
   */
  refused(state: ClusterState, vm: Vm, named: string, replicas: readonly UsableReplica[], proposal: Proposal): void {
    const replica = replicas.find(({ id }) => id === named);
    if (replica === undefined || state.host(vmVolumes(vm)[0]?.place?.hostId)?.reachable === true) return;
    const runs = this.#runsOn(state, vm) !== undefined;
    const isOlder = replica !== replicas[0];
    const isBeyond = this.#whyBeyondLimit(vm, replica, proposal) !== undefined;
    if (runs && !isOlder && !isBeyond) this.counts.refusedWhileRunning += 1;
    if (vm.assignment !== null) return;
    if (isOlder && !isBeyond) this.counts.refusedOlderReplica += 1;
    if (isBeyond && !isOlder) this.counts.refusedBeyondLimit += 1;
  }

  /**
   * Returns a member on which the VM executes. Removed hosts do not count: the user who removes a host is
   * responsible for the VMs on it.
   */
  #runsOn(state: ClusterState, { uid }: Vm): ObservedHost | undefined {
    return [...(this.#running.get(uid) ?? [])].find(({ id }) => state.host(id) !== undefined);
  }

  /** Whether the guest has written to a volume after the replica was taken. */
  #lacksWrites(vm: Vm, { id }: UsableReplica): boolean {
    const takenMs = this.#history.taken(id)?.atMs ?? 0;
    return vmVolumes(vm).some(({ uid }) => (this.#history.newest(uid)?.atMs ?? 0) > takenMs);
  }

  /**
   * Describes how this replica exceeds the VM's limit of loss. Returns undefined if it does not, or if a user has
   * accepted the loss.
   */
  #whyBeyondLimit(vm: Vm, { id, askedMs }: UsableReplica, proposal: Proposal): string | undefined {
    const takenMs = this.#history.taken(id)?.atMs ?? 0;
    const writtenMs = Math.max(...vmVolumes(vm).map(({ uid }) => this.#history.newest(uid)?.atMs ?? 0));
    if (isLossAccepted(proposal) || writtenMs <= takenMs) return undefined;
    // The cluster can judge only by its wall clocks, so use the lowest age that their errors allow.
    const [minError, maxError] = this.#clockErrors;
    const endedMs = Math.min(proposal.atMs, vm.leaseEndedAtMs ?? proposal.atMs);
    const trueMs = Math.max(endedMs - maxError, writtenMs - (maxError - minError)) - takenMs;
    // However wrong the clocks are, the cluster must respect the age that they show.
    const ageMs = Math.max(trueMs, endedMs - askedMs);
    const limit = vm.spec.maxLossSeconds ?? 0;
    if (ageMs <= limit * 1_000 + 1) return undefined;
    return `which is ${(ageMs / 1_000).toFixed(1)} s old, but may lose ${limit} s`;
  }
}
