/**
 * The scheduler turns the state into placement commands. It is pure: `schedule` considers every pending VM, the most
 * important first and then the oldest, and takes into account what it has already placed in the same pass (one call).
 * VMs of one "kind" have the same requirements, and share their ranking of hosts.
 *
 * The hard rules are in `machine/placement/fit.ts`, where `apply` uses them too. `score.ts` computes points,
 * `candidates.ts` ranks hosts, `preemption.ts` chooses victims, `feasible.ts` gives reasons, and `explain.ts` presents
 * all of it to users.
 */

import { rotated } from '../base/in-turn.ts';
import { NONE } from '../base/none.ts';
import { type Steps, stride } from '../base/steps.ts';
import type { Command } from '../machine/command.ts';
import { isLasting, misfits } from '../machine/placement/fit.ts';
import { compareReturnOrder, hasComeBack, misfitsOfReturn } from '../machine/placement/return.ts';
import { findProject } from '../machine/project/find.ts';
import { readyHosts } from '../machine/standby/readiness.ts';
import { vmSlot } from '../machine/state/indexes.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { strategyOf } from '../model/cluster/cluster.ts';
import type { Host } from '../model/host/host.ts';
import type { Strategy } from '../model/placement/placement.ts';
import { MAX_HOSTS_RECORDED, type Weighing } from '../model/placement/weighing.ts';
import { formerEpoch } from '../model/vm/frozen.ts';
import { type Vm, vmPriority } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { bestOf, type Candidates, candidates, type Kind, kindOf } from './candidates.ts';
import { explainUnplaceable, manualPlacementReason, UNPLACEABLE_REASONS, type Unplaceable } from './feasible.ts';
import { type DoubtedPeer, doubtedPeerOf, doubtText } from './held.ts';
import { HostList } from './host-list.ts';
import { PassLoads } from './loads.ts';
import { portionOf } from './portion.ts';
import { planPreemption } from './preemption.ts';
import { type WeighingInput, weighAll, weighBest } from './weighing.ts';

/** A decision about one VM. */
export type PlacementCommand = Extract<Command, { type: 'vmAssign' | 'vmPreempt' | 'vmUnplaceable' }>;

/** Limits of one pass. The rest waits for the next pass. */
export interface ScheduleLimits {
  /** VMs that get a host. */
  readonly assignments: number;
  /** VMs that get a new reason why they are pending, and kinds of VM that are examined for it. */
  readonly explanations: number;
  /** VMs for which others are preempted. */
  readonly preemptions: number;
}

/** Limits that keep the commands of one pass within a few rounds of the log. */
export const SCHEDULE_LIMITS: ScheduleLimits = { assignments: 1024, explanations: 64, preemptions: 16 };

/** The host from which the VM was taken when that host's lease ended, if it is reachable again. */
function formerHost(state: ClusterState, { takenFrom }: Vm): Host | undefined {
  // Without `load`, the record is from an early release, and does not count.
  const host = takenFrom?.load && state.host(takenFrom.hostId);
  return host?.reachable === true ? host : undefined;
}

/** Pending VMs: those that may return to their hosts first, then the most important, then the oldest. */
function pendingQueue(state: ClusterState): Vm[] {
  const waiting: Vm[] = [];
  for (const name of state.waiting) {
    const vm = state.vm(name);
    if (vm !== undefined) waiting.push(vm);
  }
  waiting.sort((a, b) => vmPriority(b) - vmPriority(a) || vmSlot(a) - vmSlot(b));
  const returning = new Set(waiting.filter((vm) => formerHost(state, vm) !== undefined).sort(compareReturnOrder));
  return returning.size === 0 ? waiting : [...returning, ...waiting.filter((vm) => !returning.has(vm))];
}

/** One pass over the pending VMs. */
class Pass {
  readonly #state: ClusterState;
  readonly #limits: ScheduleLimits;
  readonly #hosts: HostList;
  readonly #loads: PassLoads;
  readonly #candidatesByKind = new Map<string, Candidates>();
  /** Kinds of the VMs that were prepared in advance. */
  readonly #kindOf = new Map<Vm, string>();
  /** Reasons by kind of VM. VMs of the same kind get the same reason. */
  readonly #reasons = new Map<string, { readonly why: Unplaceable; readonly weighing: Weighing } | undefined>();
  /**
   * VMs that found no host, with their kinds. They get their reasons at the end, when it is known what the others took.
   */
  readonly #unplaced: { readonly vm: Vm; readonly kind: string }[] = [];
  /** Names of VMs that this pass preempts. */
  readonly #victims = new Set<string>();
  /** Kinds and priorities for which preemption does not help. */
  readonly #preemptionFutile = new Set<string>();
  readonly #commands: PlacementCommand[] = [];
  /** The host that decides. Without one, assignments have no weighing. */
  readonly #deciderId: number | undefined;
  #assignments = 0;
  #explanations = 0;
  #preemptions = 0;

  constructor(state: ClusterState, limits: ScheduleLimits, by: number | undefined) {
    this.#deciderId = by;
    this.#state = state;
    this.#limits = limits;
    this.#hosts = new HostList(state.hosts());
    this.#loads = new PassLoads(state);
  }

  get isFull(): boolean {
    return this.#assignments >= this.#limits.assignments;
  }

  /**
   * Ranks the hosts for VMs that are certain to be considered before any limit is reached, for all their kinds
   * together.
   */
  prepare(vms: readonly Vm[]): void {
    const kinds = new Map<string, Kind>();
    for (const vm of vms) {
      const strategy = this.#strategyOf(vm);
      if (strategy === 'manual' || vm.spec.placement.host !== undefined) continue;
      const kind = kindOf(vm, strategy);
      this.#kindOf.set(vm, kind);
      if (!kinds.has(kind)) kinds.set(kind, { vm, strategy });
    }
    const found = candidates([...kinds.values()], this.#hosts, this.#loads);
    for (const [i, kind] of [...kinds.keys()].entries()) {
      const one = found[i];
      if (one !== undefined) this.#candidatesByKind.set(kind, one);
    }
  }

  /**
   * Decides about one VM: assigns it, returns it to its former host, preempts other VMs for it, or leaves it pending.
   */
  consider(vm: Vm): void {
    const { placement } = vm.spec;
    const strategy = this.#strategyOf(vm);
    const isManual = strategy === 'manual' && placement.host === undefined;
    const returnHost = this.#returnHost(vm);
    // The VM returns at once if it needs manual placement, or if its former host was unreachable and has come back.
    // Otherwise that host is only the fallback.
    if (returnHost !== undefined && (isManual || hasComeBack(vm, returnHost))) {
      this.#sendBack(vm, returnHost);
      return;
    }
    if (isManual) {
      this.#explain(vm, manualPlacementReason(vm));
      return;
    }
    const doubt = doubtedPeerOf(this.#state, vm);
    if (doubt !== undefined) {
      this.#keepWithOwner(vm, doubt, returnHost);
      return;
    }
    const kind = this.#kindOf.get(vm) ?? kindOf(vm, strategy);
    const found = placement.host === undefined ? this.#candidates(vm, strategy, kind) : undefined;
    const host = placement.host === undefined ? this.#best(vm, strategy, found) : this.#pinnedHost(vm, placement.host);
    if (host !== undefined) {
      const weighing = this.#deciderId === undefined ? undefined : this.#weigh(vm, strategy, host, found);
      this.#loads.place(vm, host.id, strategy === 'round-robin');
      this.#commands.push({ type: 'vmAssign', ...commandBase(vm), hostId: host.id, weighing });
      this.#assignments += 1;
      return;
    }
    if (returnHost !== undefined) this.#sendBack(vm, returnHost);
    else if (!this.#waitsForRoom(vm) && !this.#tryPreemption(vm, kind)) this.#unplaced.push({ vm, kind });
  }

  /** Decides about a VM that may go only to the host of its volumes, because their peer may have old data. */
  #keepWithOwner(vm: Vm, doubt: DoubtedPeer, returnHost: Host | undefined): void {
    const host = returnHost ?? this.#pinnedHost(vm, doubt.owner.name);
    if (host !== undefined) {
      this.#sendBack(vm, host);
      return;
    }
    const wayOut = `To continue there anyway: \`n3xctl vm failover ${vm.name} --accept-loss\``;
    const message = `waits for ${doubt.owner.name}, because ${doubtText(this.#state, doubt)}. ${wayOut}`;
    this.#explain(vm, { reason: 'WaitsForData', message });
  }

  /** The VM's former host, if the VM can continue there unchanged. */
  #returnHost(vm: Vm): Host | undefined {
    const host = formerHost(this.#state, vm);
    if (host === undefined || formerEpoch(vm, host.id) === undefined) return undefined;
    return misfitsOfReturn(vm, host, this.#loads).length === 0 ? host : undefined;
  }

  #sendBack(vm: Vm, { id: hostId }: Host): void {
    this.#loads.place(vm, hostId, this.#strategyOf(vm) === 'round-robin');
    this.#commands.push({ type: 'vmAssign', ...commandBase(vm), hostId });
    this.#assignments += 1;
  }

  /**
   * Gives reasons to the remaining VMs, as of the end of the pass. VMs that already have one are updated in turn, a few
   * per pass.
   */
  finish(): PlacementCommand[] {
    const isReported = ({ status }: Vm) => UNPLACEABLE_REASONS.has(status.reason);
    const reported = this.#unplaced.filter(({ vm }) => isReported(vm));
    const unreported = this.#unplaced.filter(({ vm }) => !isReported(vm));
    for (const { vm, kind } of [...unreported, ...rotated(reported, this.#state.index)]) {
      if (!this.#reasons.has(kind)) {
        if (this.#reasons.size >= this.#limits.explanations) continue;
        const why = explainUnplaceable(vm, this.#hosts.all, this.#loads);
        const strategy = this.#strategyOf(vm);
        this.#reasons.set(kind, why && { why, weighing: weighAll(this.#weighingInput(vm, strategy)) });
      }
      const reason = this.#reasons.get(kind);
      if (reason !== undefined) this.#explain(vm, reason.why, reason.weighing);
    }
    return this.#commands;
  }

  #strategyOf(vm: Vm): Strategy {
    return strategyOf(this.#state.cluster, findProject(this.#state, projectOf(vm.name)), vm.spec.placement);
  }

  #weighingInput(vm: Vm, strategy: Strategy): WeighingInput {
    return {
      vm,
      strategy,
      hosts: this.#hosts.all,
      loads: this.#loads,
      from: this.#state.index,
      by: this.#deciderId ?? NONE,
    };
  }

  /** The record of choosing `host`. Call this before the VM is placed there. */
  #weigh(vm: Vm, strategy: Strategy, host: Host, found: Candidates | undefined): Weighing {
    const question = this.#weighingInput(vm, strategy);
    if (found === undefined || this.#hosts.all.length <= MAX_HOSTS_RECORDED) return weighAll(question, host);
    return weighBest(question, [host, ...found.next(vm, host)], found.excluded, found.parts);
  }

  #candidates(vm: Vm, strategy: Strategy, kind: string): Candidates | undefined {
    let found = this.#candidatesByKind.get(kind);
    if (found === undefined) {
      [found] = candidates([{ vm, strategy }], this.#hosts, this.#loads);
      if (found !== undefined) this.#candidatesByKind.set(kind, found);
    }
    return found;
  }

  /** The best host of the VM's kind, or a better host that holds the runner of this very VM. */
  #best(vm: Vm, strategy: Strategy, found: Candidates | undefined): Host | undefined {
    const best = found?.best(vm);
    if (best === undefined || vm.standbyHosts === undefined) return best;
    const loads = this.#loads;
    const ready = readyHosts(this.#state, vm).filter((host) => host !== best && misfits(vm, host, loads).length === 0);
    const hosts = [best, ...ready].sort((a, b) => a.id - b.id);
    return bestOf(vm, strategy, hosts, loads, loads.lastTurn);
  }

  /** The host that the VM is pinned to, if the VM fits there. */
  #pinnedHost(vm: Vm, name: string): Host | undefined {
    const host = this.#state.hostByName(name);
    return host !== undefined && misfits(vm, host, this.#loads).length === 0 ? host : undefined;
  }

  /** Whether other VMs are already being preempted for this VM. If so, reserves the capacity that they free for it. */
  #waitsForRoom(vm: Vm): boolean {
    for (const hostId of this.#state.indexes.preemptingOn(vm.name)) {
      const host = this.#state.host(hostId);
      if (host === undefined || misfits(vm, host, this.#loads).some(isLasting)) continue;
      this.#loads.reserve(vm, hostId);
      return true;
    }
    return false;
  }

  /** Tries to preempt other VMs for this VM. Returns whether it has added such a command. */
  #tryPreemption(vm: Vm, kind: string): boolean {
    const { host } = vm.spec.placement;
    const hosts = host === undefined ? this.#hosts.all : this.#hosts.all.filter(({ name }) => name === host);
    if (this.#preemptions >= this.#limits.preemptions) return false;
    // If preemption does not help one VM, it does not help the next of its kind: hosts only get fuller during a pass.
    const tried = `${vmPriority(vm)} ${kind}`;
    if (this.#preemptionFutile.has(tried)) return false;
    const plan = planPreemption(this.#state, vm, hosts, this.#loads, this.#victims);
    if (plan === undefined) {
      this.#preemptionFutile.add(tried);
      return false;
    }
    const victims: { name: string; uid: string; epoch: number }[] = [];
    for (const { name, uid, assignment } of plan.victims) {
      victims.push({ name, uid, epoch: assignment?.epoch ?? 0 });
      this.#victims.add(name);
    }
    this.#loads.reserve(vm, plan.host.id);
    this.#commands.push({ type: 'vmPreempt', ...commandBase(vm), hostId: plan.host.id, victims });
    this.#preemptions += 1;
    return true;
  }

  /**
   * Adds a command that records why the VM is pending, unless the VM has that reason already or the limit is reached.
   */
  #explain(vm: Vm, { reason, message }: Unplaceable, weighing?: Weighing): void {
    if (vm.status.reason === reason && vm.status.message === message) return;
    if (this.#explanations >= this.#limits.explanations) return;
    const seen = weighing === undefined ? {} : { weighing };
    this.#commands.push({ type: 'vmUnplaceable', ...commandBase(vm), reason, message, ...seen });
    this.#explanations += 1;
  }
}

/** The fields that identify a VM and the version of its record in a placement command. */
function commandBase({ name, uid, modifiedIndex }: Vm): { name: string; uid: string; baseIndex: number } {
  return { name, uid, baseIndex: modifiedIndex };
}

/**
 * Placement decisions for the pending VMs, made by the host with the id `by`. A VM whose reason has not changed gets no
 * command, nor does one that `isLeftOut`. With a `seed`, a very long queue is examined only in part.
 */
export function schedule(
  state: ClusterState,
  by: number,
  limits: ScheduleLimits = SCHEDULE_LIMITS,
  seed?: number,
  isLeftOut?: (vm: Vm) => boolean,
): PlacementCommand[] {
  if (state.waiting.size === 0) return [];
  const waiting = pendingQueue(state).filter((vm) => isLeftOut?.(vm) !== true);
  return scheduleThese(state, seed === undefined ? waiting : portionOf(state, waiting, seed), by, limits);
}

/**
 * Like {@link schedule}, but only for these VMs and in this order. They must not have a host, and need not exist yet.
 */
export function scheduleThese(
  state: ClusterState,
  waiting: readonly Vm[],
  by: number,
  limits: ScheduleLimits,
): PlacementCommand[] {
  const pass = new Pass(state, limits, by);
  pass.prepare(waiting.slice(0, limits.assignments));
  for (const vm of waiting) {
    if (pass.isFull) break;
    pass.consider(vm);
  }
  return pass.finish();
}

/** Like {@link schedule}, in short steps and with no weighing of assignments. The state must not change meanwhile. */
export function* scheduleInSteps(state: ClusterState, limits: ScheduleLimits): Steps<PlacementCommand[]> {
  if (state.waiting.size === 0) return [];
  const waiting = pendingQueue(state);
  const pass = new Pass(state, limits, undefined);
  yield;
  pass.prepare(waiting.slice(0, limits.assignments));
  yield;
  const isTimeToYield = stride(8);
  for (const vm of waiting) {
    if (pass.isFull) break;
    if (isTimeToYield()) yield;
    pass.consider(vm);
  }
  return pass.finish();
}
