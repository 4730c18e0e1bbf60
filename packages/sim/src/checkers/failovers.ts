/**
 * S5 for the entry that carries out a failover with data. The VM has really ended, and it gets its newest replica. Unless
 * a user accepts the loss, that replica is within the VM's limit.
 */

import type { Proposal } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type Vm, vmVolumes } from '@n3x/core/model/vm';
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

/** A replica that some other host has, as the log knows it. */
export interface Usable {
  readonly id: string;
  /** The wall clock in the entry that asked for it, in ms. */
  readonly askedMs: number;
}

function isOfUser({ requestId }: Proposal): boolean {
  return requestId.includes(SNAPSHOT_USER);
}

/** The leader cannot accept a loss on behalf of a user. */
function isAccepted(proposal: Proposal): boolean {
  return isOfUser(proposal) && proposal.command.type === 'vmUseReplica' && proposal.command.acceptLoss === true;
}

/** Judges failovers with data, and counts the requests that a wrong cluster would have carried out. */
export class FailoverRules implements WorldObserver {
  readonly counts = {
    failoversByThemselves: 0,
    failoversByHand: 0,
    failoversInARow: 0,
    failoversAmongSeveral: 0,
    refusedWhileRunning: 0,
    refusedOlderReplica: 0,
    refusedBeyondLimit: 0,
    failoversAfterStop: 0,
  };
  readonly #history: DataHistory;
  readonly #isLeaseTrusted: boolean;
  /** The hosts on which each VM has a process, by its uid. */
  readonly #running = new Map<string, Set<ObservedHost>>();
  /** The least and the greatest error of any wall clock so far, in ms. */
  #errors = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY] as [number, number];

  /** Without `isLeaseTrusted`, clocks are so wrong that a VM may outlive its lease. */
  constructor(history: DataHistory, isLeaseTrusted: boolean) {
    this.#history = history;
    this.#isLeaseTrusted = isLeaseTrusted;
  }

  /** Clocks may jump between any two inputs. */
  settled(host: ObservedHost): void {
    const error = host.clock.wallMs - this.#history.nowMs();
    this.#errors = [Math.min(this.#errors[0], error), Math.max(this.#errors[1], error)];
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
  failedOver(state: ClusterState, before: Vm, vm: Vm, replicas: readonly Usable[], proposal: Proposal): void {
    const used = new Set(vmVolumes(vm).map(({ origin }) => (origin?.type === 'snapshot' ? origin.snapshot : 'none')));
    const [newest] = replicas;
    if (newest === undefined || used.size > 1 || !used.has(newest.id)) {
      const message = `VM ${vm.name} fails over to ${[...used].join(' and ')}, but its newest replica is ${newest?.id ?? 'none'}`;
      throw new Violation(REPLICA_NEWEST, message);
    }
    const old = this.#runsOn(state, vm);
    if (old !== undefined && this.#isLeaseTrusted) {
      throw new Violation(REPLICA_FENCED, `VM ${vm.name} fails over to ${newest.id}, but still runs on ${old.name}`);
    }
    const excess = this.#excess(before, newest, proposal);
    if (excess !== undefined) throw new Violation(REPLICA_LOSS, `VM ${vm.name} fails over to ${newest.id}, ${excess}`);
    const home = state.host(vmVolumes(before)[0]?.place?.hostId ?? 0);
    if (home?.shutdownIndex !== undefined && !isAccepted(proposal) && this.#lacksWrites(before, newest)) {
      throw new Violation(PLANNED_WORK, `VM ${vm.name} loses its last writes to an orderly shutdown of ${home.name}`);
    }
    this.counts[isOfUser(proposal) ? 'failoversByHand' : 'failoversByThemselves'] += 1;
    if (vmVolumes(before).some(({ line }) => line !== undefined)) this.counts.failoversInARow += 1;
    if (before.assignment !== null && before.power === 'stopped' && home?.reachable === false)
      this.counts.failoversAfterStop += 1;
    if (replicas.length > 1) this.counts.failoversAmongSeveral += 1;
  }

  /** A request to use the replica `named` was refused. It counts if the VM's host is away, and one rule forbids it. */
  refused(state: ClusterState, vm: Vm, named: string, replicas: readonly Usable[], proposal: Proposal): void {
    const replica = replicas.find(({ id }) => id === named);
    if (replica === undefined || state.host(vmVolumes(vm)[0]?.place?.hostId ?? 0)?.reachable === true) return;
    const runs = this.#runsOn(state, vm) !== undefined;
    const isOlder = replica !== replicas[0];
    const isBeyond = this.#excess(vm, replica, proposal) !== undefined;
    if (runs && !isOlder && !isBeyond) this.counts.refusedWhileRunning += 1;
    if (vm.assignment !== null) return;
    if (isOlder && !isBeyond) this.counts.refusedOlderReplica += 1;
    if (isBeyond && !isOlder) this.counts.refusedBeyondLimit += 1;
  }

  /** A member on which the VM has a process. The user who removes a host answers for the VMs on it. */
  #runsOn(state: ClusterState, { uid }: Vm): ObservedHost | undefined {
    return [...(this.#running.get(uid) ?? [])].find(({ id }) => state.host(id) !== undefined);
  }

  #lacksWrites(vm: Vm, { id }: Usable): boolean {
    const takenMs = this.#history.taken(id)?.atMs ?? 0;
    return vmVolumes(vm).some(({ uid }) => (this.#history.newest(uid)?.atMs ?? 0) > takenMs);
  }

  /** Why the VM would lose more than it may with this replica, as text; undefined when it would not. */
  #excess(vm: Vm, { id, askedMs }: Usable, proposal: Proposal): string | undefined {
    const takenMs = this.#history.taken(id)?.atMs ?? 0;
    const writtenMs = Math.max(...vmVolumes(vm).map(({ uid }) => this.#history.newest(uid)?.atMs ?? 0));
    if (isAccepted(proposal) || writtenMs <= takenMs) return undefined;
    // The cluster can judge only by its wall clocks, so each doubt about the true age counts for it.
    const [leastError, mostError] = this.#errors;
    const trueMs = Math.max(proposal.atMs - mostError, writtenMs - (mostError - leastError)) - takenMs;
    // However wrong the clocks are, it must heed the age that they show.
    const ageMs = Math.max(trueMs, proposal.atMs - askedMs);
    const limit = vm.spec.maxLossSeconds ?? 0;
    if (ageMs <= limit * 1_000 + 1) return undefined;
    return `which is ${(ageMs / 1_000).toFixed(1)} s old, but may lose ${limit} s`;
  }
}
