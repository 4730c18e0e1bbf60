/**
 * Ranks the hosts for each kind of VM. VMs of one kind have the same requirements. Hosts are ranked once per pass (one
 * run of the scheduler), and the ranking is kept up to date while VMs are placed. So a pass checks every host once per
 * kind, and only a few hosts per VM.
 */

import { assert } from '../base/assert.ts';
import { NONE } from '../base/none.ts';
import { type Misfit, misfits, misfitsOf, type Needs, needsOf } from '../machine/placement/fit.ts';
import { inProject } from '../machine/state/label-scope.ts';
import type { Loads, Occupancy } from '../machine/state/occupancy.ts';
import { usedDevices } from '../model/device/device-uses.ts';
import { type Host, hostZone } from '../model/host/host.ts';
import { isConnected } from '../model/network/vm-address.ts';
import { hasPair, type Strategy } from '../model/placement/placement.ts';
import { RUNNERS_UP } from '../model/placement/weighing.ts';
import { isFenced, type Vm, vmResources, vmVolumes } from '../model/vm/vm.ts';
import { DEFAULT_PROJECT, projectOf } from '../model/vm/vm-name.ts';
import { HostHeap, HostRanks } from './host-heap.ts';
import type { HostList } from './host-list.ts';
import type { PassLoads } from './loads.ts';
import { hostPoints, kvmRank, partNames, prefersStandbyHosts, readyPoints, zonePoints } from './score.ts';
import { type Excluded, Exclusions } from './weighing.ts';

/** Finds the best host for one VM after the other. All VMs must have the same {@link kindOf}. */
export interface Candidates {
  /** The best host for `vm`, given what the pass has placed so far. */
  best(vm: Vm): Host | undefined;
  /**
   * The runners-up to `chosen`, which must be the latest result of `best` for `vm`, before the VM is placed on it.
   * Returns up to {@link RUNNERS_UP} hosts, best first, and fewer if a few checks find no more.
   */
  next(vm: Vm, chosen: Host): Host[];
  /** Counts of the hosts known to be excluded for all VMs of the kind. */
  readonly excluded: Excluded | undefined;
  /** Names of the parts (the summands) of this kind's score, such as the strategy and each preference. */
  readonly parts: string[];
}

/** Maximum number of hosts that are checked to find the runners-up. */
const RUNNER_UP_CHECKS_MAX = 8;

/**
 * Returns the key of a VM's kind. VMs of the same kind fit on the same hosts, except for ports and for rules of VMs
 * already there.
 */
export function kindOf(vm: Vm, strategy: Strategy): string {
  const { placement, labels, source } = vm.spec;
  const { vcpu, memoryMib } = vmResources(vm);
  const { limits = [], near = [] } = placement;
  // For each label that its rules name: whether the VM has that label itself.
  let ownLabelFlags = '';
  for (const { label } of limits) ownLabelFlags += hasPair(labels, label) ? '+' : '-';
  for (const label of near) ownLabelFlags += hasPair(labels, label) ? '+' : '-';
  let ports = '';
  if (source.kind === 'inline') {
    for (const { protocol, hostPort } of source.forwards)
      if (hostPort !== undefined) ports += `${protocol}${hostPort},`;
  }
  let networks = '';
  for (const given of vm.allocation.addresses ?? []) if (isConnected(given)) networks += `on ${given.network} `;
  if (source.kind === 'inline') {
    for (const one of source.interfaces) if (one.type === 'bridge') networks += `bridge ${one.bridge} `;
  }
  const boot = source.kind === 'inline' ? source.boot : undefined;
  const machine = boot === undefined ? '' : `${boot.firmware} ${boot.tpm} ${boot.machine} ${vm.identity?.machineType} `;
  const project = projectOf(vm.name);
  const projectKey = project === DEFAULT_PROJECT ? '' : `${project} `;
  const fenced = isFenced(vm.spec) ? '' : 'unfenced ';
  // The score of a VM with standby hosts has one more part.
  const standby = prefersStandbyHosts(vm) ? 'standby ' : '';
  return `${projectKey}${strategy} ${standby}${fenced}${vcpu} ${memoryMib} ${ownLabelFlags} ${ports} ${networks}${machine}${vm.spec.cpu ?? ''}${dataKey(vm)}${JSON.stringify(placement)}`;
}

/**
 * Returns the part of a kind's key that describes the VM's devices and data. Volumes that do not exist yet only need
 * free space. Existing data ties the VM to a host and is named in the reasons shown to the user, so such a VM forms its
 * own kind.
 */
function dataKey(vm: Vm): string {
  // A device can stay reserved for the one VM whose process last had it, so a VM with devices forms its own kind.
  if (usedDevices(vm.spec).length > 0) return `devices of ${vm.name} `;
  if (vm.setup !== undefined) return `needs of ${vm.name} `;
  const volumes = vmVolumes(vm);
  if (vm.home !== undefined || volumes.some(({ created }) => created)) return `data of ${vm.name} `;
  const replicated = vm.spec.maxLossSeconds === undefined ? '' : 'replicated ';
  return replicated + volumes.map(({ pool, sizeMib }) => `${pool}=${sizeMib} `).join('');
}

/**
 * Whether the rule excludes the host for all VMs of this kind for the rest of the pass. No VM leaves a host during a
 * pass.
 */
function excludesKind(vm: Vm, misfit: Misfit): boolean {
  switch (misfit.rule) {
    case 'near':
    case 'hostPort':
      return false;
    case 'apart':
      // `asked` is true if the anti-affinity is this VM's own, and so that of its whole kind.
      return misfit.asked;
    case 'limit':
      return vm.spec.placement.limits?.some(({ label, per }) => label === misfit.label && per === misfit.per) === true;
    default:
      return true;
  }
}

/** A host with its points. */
interface ScoredHost {
  readonly host: Host;
  readonly points: number;
}

/** Returns the {@link RUNNERS_UP} hosts with the most points, best first. */
function bestFew(weighed: ScoredHost[]): ScoredHost[] {
  return weighed.sort((a, b) => b.points - a.points || a.host.id - b.host.id).slice(0, RUNNERS_UP);
}

/** Ranks hosts by points. It starts empty; every host must be offered once before the first call of `best`. */
class ByPoints implements Candidates {
  readonly #strategy: Strategy;
  readonly #hosts: HostList;
  readonly #loads: PassLoads;
  /** Requirements of the VM that was checked last. They are nearly the same for all VMs of a kind, but not quite. */
  #needs: Needs;
  /** The points and heap positions of the remaining hosts, as of `#placementsSeen`. */
  readonly #ranks: HostRanks;
  /** One heap per zone if preferences refer to zones, otherwise a single one. */
  readonly #heaps = new Map<string, HostHeap>();
  readonly #byZone: boolean;
  /** Positions of the offered hosts, until the heaps are built on first use. */
  readonly #offered = new Map<string, number[]>();
  readonly #excluded = new Exclusions();
  readonly parts: string[];
  /** How many of the pass's placements (`loads.log`) are included in the points. */
  #placementsSeen: number;

  constructor(vm: Vm, strategy: Strategy, hosts: HostList, loads: PassLoads) {
    this.#needs = needsOf(vm);
    this.#strategy = strategy;
    this.#hosts = hosts;
    this.#loads = loads;
    this.#ranks = new HostRanks(hosts.all.length);
    const { spread, pack } = vm.spec.placement;
    this.#byZone = [...(spread ?? []), ...(pack ?? [])].some(({ per }) => per === 'zone');
    this.#placementsSeen = loads.log.length;
    this.parts = partNames(strategy, vm);
  }

  get excluded(): Excluded | undefined {
    return this.#excluded.counts;
  }

  /**
   * Adds the host at a position of the list, unless no VM of the kind fits there in this pass. `load` is the host's
   * resource usage. Call this before anything is placed.
   */
  offer(position: number, host: Host, load: Occupancy): void {
    const { vm } = this.#needs;
    const hostMisfits = misfitsOf(this.#needs, host, this.#loads, load);
    if (hostMisfits.length > 0 && hostMisfits.some((misfit) => excludesKind(vm, misfit))) {
      this.#excluded.add(hostMisfits);
      return;
    }
    this.#ranks.points[position] = hostPoints(this.#strategy, this.#needs, host, load);
    const zone = this.#zoneOf(host);
    const group = this.#offered.get(zone);
    if (group === undefined) this.#offered.set(zone, [position]);
    else group.push(position);
  }

  #zoneOf(host: Host): string {
    return this.#byZone ? hostZone(host) : '';
  }

  #host(position: number): Host {
    const host = this.#hosts.all[position];
    assert(host !== undefined, 'a ranked host is in the list');
    return host;
  }

  best(vm: Vm): Host | undefined {
    for (const [zone, group] of this.#offered) this.#heaps.set(zone, new HostHeap(group, this.#ranks));
    this.#offered.clear();
    this.#needs = needsOf(vm);
    this.#catchUp();
    // Hosts that do not fit this VM, but may fit others of its kind. They return to their heaps afterwards.
    const skipped: { heap: HostHeap; position: number }[] = [];
    let found: Host | undefined;
    for (;;) {
      const heap = this.#bestHeap(vm);
      const position = heap?.top;
      if (heap === undefined || position === undefined) break;
      const host = this.#host(position);
      const hostMisfits = this.#misfits(host);
      if (hostMisfits.length === 0) {
        found = host;
        break;
      }
      heap.pop();
      if (hostMisfits.some((misfit) => excludesKind(vm, misfit))) this.#excluded.add(hostMisfits);
      else skipped.push({ heap, position });
    }
    for (const { heap, position } of skipped) heap.push(position);
    return found;
  }

  #misfits(host: Host): readonly Misfit[] {
    return misfitsOf(this.#needs, host, this.#loads, this.#loads.of(host.id));
  }

  next(vm: Vm, chosen: Host): Host[] {
    const accept = (position: number): boolean => {
      const host = this.#host(position);
      return host !== chosen && this.#misfits(host).length === 0;
    };
    if (!this.#byZone) {
      const [heap] = this.#heaps.values();
      return heap?.first(RUNNERS_UP, RUNNER_UP_CHECKS_MAX, accept).map((position) => this.#host(position)) ?? [];
    }
    const found: ScoredHost[] = [];
    for (const [zone, heap] of this.#heaps) {
      const pointsOfZone = zonePoints(vm, zone, this.#loads);
      for (const position of heap.first(RUNNERS_UP, RUNNER_UP_CHECKS_MAX, accept)) {
        found.push({ host: this.#host(position), points: (this.#ranks.points[position] ?? 0) + pointsOfZone });
      }
    }
    return bestFew(found).map(({ host }) => host);
  }

  /** Updates the points of the hosts that have received VMs since the last call. */
  #catchUp(): void {
    const { log } = this.#loads;
    for (; this.#placementsSeen < log.length; this.#placementsSeen++) {
      const position = this.#hosts.positionOf(log[this.#placementsSeen] ?? 0);
      if (position === undefined) continue;
      const host = this.#host(position);
      const points = hostPoints(this.#strategy, this.#needs, host, this.#loads.of(host.id));
      this.#heaps.get(this.#zoneOf(host))?.update(position, points);
    }
  }

  /** The heap whose top is the best host overall. */
  #bestHeap(vm: Vm): HostHeap | undefined {
    let winner: HostHeap | undefined;
    let bestPoints = Number.NEGATIVE_INFINITY;
    let bestPosition = 0;
    for (const [zone, heap] of this.#heaps) {
      const { top } = heap;
      if (top === undefined) continue;
      const points = (this.#ranks.points[top] ?? 0) + (this.#byZone ? zonePoints(vm, zone, this.#loads) : 0);
      // With equal points, the host that comes first in the list wins.
      if (winner !== undefined && (points < bestPoints || (points === bestPoints && top > bestPosition))) continue;
      winner = heap;
      bestPoints = points;
      bestPosition = top;
    }
    return winner;
  }
}

/** Lets hosts take turns in the order of their ids. Hosts without KVM have a turn only when no other host fits. */
class ByTurn implements Candidates {
  readonly #loads: PassLoads;
  /** The remaining hosts, in one list for each {@link kvmRank}, each sorted by id. */
  readonly #hostsByKvmRank: readonly [Host[], Host[], Host[]] = [[], [], []];
  readonly #excluded = new Exclusions();
  readonly parts: string[];

  constructor(vm: Vm, strategy: Strategy, hosts: Iterable<Host>, loads: PassLoads) {
    this.#loads = loads;
    this.parts = partNames(strategy, vm);
    const needs = needsOf(vm);
    for (const host of hosts) {
      const hostMisfits = misfitsOf(needs, host, loads, loads.of(host.id));
      if (hostMisfits.some((misfit) => excludesKind(vm, misfit))) this.#excluded.add(hostMisfits);
      else this.#hostsByKvmRank[kvmRank(vm, host)].push(host);
    }
  }

  get excluded(): Excluded | undefined {
    return this.#excluded.counts;
  }

  /** The hosts whose turn comes next. */
  next(vm: Vm, chosen: Host): Host[] {
    const hosts = this.#hostsByKvmRank[kvmRank(vm, chosen)];
    const found: Host[] = [];
    const start = hosts.indexOf(chosen);
    const maxChecks = Math.min(RUNNER_UP_CHECKS_MAX, hosts.length - 1);
    for (let ahead = 1; ahead <= maxChecks && found.length < RUNNERS_UP; ahead++) {
      const host = hosts[(start + ahead) % hosts.length];
      if (host !== undefined && misfits(vm, host, this.#loads).length === 0) found.push(host);
    }
    return found;
  }

  best(vm: Vm): Host | undefined {
    return (
      this.#nextInTurn(vm, this.#hostsByKvmRank[0]) ??
      this.#nextInTurn(vm, this.#hostsByKvmRank[1]) ??
      this.#nextInTurn(vm, this.#hostsByKvmRank[2])
    );
  }

  /**
   * Returns the first fitting host after the one that had the last turn, wrapping around. Removes hosts that are
   * excluded for the whole kind from `hosts`.
   */
  #nextInTurn(vm: Vm, hosts: Host[]): Host | undefined {
    const lastTurnId = this.#loads.lastTurn;
    // A binary search for the first host with a higher id.
    let low = 0;
    let high = hosts.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((hosts[middle]?.id ?? NONE) <= lastTurnId) low = middle + 1;
      else high = middle;
    }
    let at = low;
    for (let left = hosts.length; left > 0; left--) {
      if (at >= hosts.length) at = 0;
      const host = hosts[at];
      if (host === undefined) return undefined;
      const hostMisfits = misfits(vm, host, this.#loads);
      if (hostMisfits.length === 0) return host;
      if (hostMisfits.some((misfit) => excludesKind(vm, misfit))) {
        hosts.splice(at, 1);
        this.#excluded.add(hostMisfits);
      } else at += 1;
    }
    return undefined;
  }
}

/** The misfits of a host that has none of the VMs that a VM must be near. */
const NOT_NEAR_MISFITS: readonly Misfit[] = [{ rule: 'near', label: '' }];

/** Checks every host each time. Used for VMs with an affinity, since any placement may open up a host for them. */
class ByLooking implements Candidates {
  readonly #strategy: Strategy;
  readonly #hosts: Iterable<Host>;
  readonly #loads: PassLoads;
  readonly parts: string[];
  /** Hosts that the last VM fitted on, and the rules that excluded the others. */
  #fitting: Host[] = [];
  #excluded = new Exclusions();

  constructor(vm: Vm, strategy: Strategy, hosts: Iterable<Host>, loads: PassLoads) {
    this.#strategy = strategy;
    this.#hosts = hosts;
    this.#loads = loads;
    this.parts = partNames(strategy, vm);
  }

  get excluded(): Excluded | undefined {
    return this.#excluded.counts;
  }

  best(vm: Vm): Host | undefined {
    const { near } = vm.spec.placement;
    const affinityLabel = near?.map((label) => inProject(vm, label)).find((label) => this.#loads.placed(label) > 0);
    const needs = needsOf(vm);
    this.#fitting = [];
    this.#excluded = new Exclusions();
    for (const host of this.#hosts) {
      // Most hosts lack the VMs that this one must be near, and one cheap check shows it.
      const load = this.#loads.of(host.id);
      const lacksNearVms = affinityLabel !== undefined && load.count(affinityLabel) === 0;
      const hostMisfits = lacksNearVms ? NOT_NEAR_MISFITS : misfitsOf(needs, host, this.#loads, load);
      if (hostMisfits.length === 0) this.#fitting.push(host);
      else this.#excluded.add(hostMisfits);
    }
    return bestOf(vm, this.#strategy, this.#fitting, this.#loads, this.#loads.lastTurn);
  }

  next(vm: Vm, chosen: Host): Host[] {
    const others = this.#fitting.filter((host) => host !== chosen);
    if (this.#strategy === 'round-robin') {
      const later = others.filter(({ id }) => id > chosen.id);
      const earlier = others.filter(({ id }) => id < chosen.id);
      return [...later, ...earlier].slice(0, RUNNERS_UP);
    }
    const needs = needsOf(vm);
    const points = (host: Host) =>
      hostPoints(this.#strategy, needs, host, this.#loads.of(host.id)) + zonePoints(vm, hostZone(host), this.#loads);
    return bestFew(others.map((host) => ({ host, points: points(host) }))).map(({ host }) => host);
  }
}

/**
 * The best of the hosts that a VM fits on, found by scoring each. `hosts` are sorted by id. `lastTurn` is the host that
 * had the last turn in `round-robin`, or 0.
 */
export function bestOf(
  vm: Vm,
  strategy: Strategy,
  hosts: readonly Host[],
  loads: Loads,
  lastTurn: number,
): Host | undefined {
  if (strategy === 'round-robin') {
    const bestKvmRank = hosts.reduce((least, host) => Math.min(least, kvmRank(vm, host)), Number.POSITIVE_INFINITY);
    const inTurn = hosts.filter((host) => kvmRank(vm, host) === bestKvmRank);
    // Standby hosts that hold the VM's runner come first.
    const ready = inTurn.filter((host) => readyPoints(vm, host) > 0);
    const preferred = ready.length > 0 ? ready : inTurn;
    return preferred.find(({ id }) => id > lastTurn) ?? preferred[0];
  }
  let winner: Host | undefined;
  let bestPoints = Number.NEGATIVE_INFINITY;
  const needs = needsOf(vm);
  for (const host of hosts) {
    const basePoints = hostPoints(strategy, needs, host, loads.of(host.id)) + zonePoints(vm, hostZone(host), loads);
    const points = basePoints + readyPoints(vm, host);
    if (points <= bestPoints) continue;
    winner = host;
    bestPoints = points;
  }
  return winner;
}

/** A kind of VM, represented by one of them. */
export interface Kind {
  readonly vm: Vm;
  readonly strategy: Strategy;
}

/**
 * Ranks the hosts for each kind of VM, in the order of the kinds. The outer loop is over hosts, each scored for all
 * kinds, because loading the data of some thousand hosts from memory costs more than the scoring.
 */
export function candidates(kinds: readonly Kind[], hosts: HostList, loads: PassLoads): Candidates[] {
  const byPoints: ByPoints[] = [];
  const found = kinds.map(({ vm, strategy }): Candidates => {
    if (vm.spec.placement.near !== undefined) return new ByLooking(vm, strategy, hosts.all, loads);
    if (strategy === 'round-robin') return new ByTurn(vm, strategy, hosts.all, loads);
    const empty = new ByPoints(vm, strategy, hosts, loads);
    byPoints.push(empty);
    return empty;
  });
  if (byPoints.length === 0) return found;
  // A plain index loop, because an iterator would allocate a pair per host.
  for (let position = 0; position < hosts.all.length; position++) {
    const host = hosts.all[position];
    if (host === undefined) break;
    const load = loads.of(host.id);
    for (const one of byPoints) one.offer(position, host, load);
  }
  return found;
}
