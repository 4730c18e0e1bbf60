/**
 * Ranks the hosts for each kind of VM. VMs of one kind have the same requirements. Hosts are ranked once per pass (one
 * run of the scheduler), and the ranking is kept up to date while VMs are placed. So a pass checks every host once per
 * kind, and only a few hosts per VM.
 */
import { assert } from '../base/assert.ts';
import { type Misfit, misfits, misfitsOf, type Needs, needsOf } from '../machine/placement/fit.ts';
import { inProject } from '../machine/state/label-scope.ts';
import type { Loads, Occupancy } from '../machine/state/occupancy.ts';
import { usedDevices } from '../model/device/device-uses.ts';
import { type Host, hostZone } from '../model/host/host.ts';
import { isConnected } from '../model/network/vm-address.ts';
import { hasPair, type Strategy } from '../model/placement/placement.ts';
import { NEXT_BEST } from '../model/placement/weighing.ts';
import { isFenced, type Vm, vmResources, vmVolumes } from '../model/vm/vm.ts';
import { DEFAULT_PROJECT, projectOf } from '../model/vm/vm-name.ts';
import { HostHeap, HostRanks } from './host-heap.ts';
import type { HostList } from './host-list.ts';
import type { PassLoads } from './loads.ts';
import { hostPoints, kvmRank, partNames, prefersReady, readyPoints, zonePoints } from './score.ts';
import { type Excluded, Exclusions } from './weighing.ts';

/** Finds the best host for one VM after the other. All VMs must have the same {@link kindOf}. */
export interface Candidates {
  /** The best host for `vm`, given what the pass has placed so far. */
  best(vm: Vm): Host | undefined;
  /**
   * The runners-up to `chosen`, which must be the latest result of `best` for `vm`, before the VM is placed on it.
   * Returns up to {@link NEXT_BEST} hosts, best first, and fewer if a few checks find no more.
   */
  next(vm: Vm, chosen: Host): Host[];
  /** Counts of the hosts known to be excluded for all VMs of the kind. */
  readonly excluded: Excluded | undefined;
  /** Names of the parts of this kind's score. */
  readonly parts: string[];
}

/** Maximum number of hosts that are checked to find the runners-up. */
const NEXT_LOOKS = 8;

/**
 * Returns the key of a VM's kind. VMs of the same kind fit on the same hosts, except for ports and for rules of VMs
 * already there.
 */
export function kindOf(vm: Vm, strategy: Strategy): string {
  const { placement, labels, source } = vm.spec;
  const { vcpu, memoryMib } = vmResources(vm);
  const { limits = [], near = [] } = placement;
  let has = '';
  for (const { label } of limits) has += hasPair(labels, label) ? '+' : '-';
  for (const label of near) has += hasPair(labels, label) ? '+' : '-';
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
  const whose = project === DEFAULT_PROJECT ? '' : `${project} `;
  const fenced = isFenced(vm.spec) ? '' : 'unfenced ';
  // The score of a VM with standby hosts has one more part.
  const standby = prefersReady(vm) ? 'standby ' : '';
  return `${whose}${strategy} ${standby}${fenced}${vcpu} ${memoryMib} ${has} ${ports} ${networks}${machine}${vm.spec.cpu ?? ''}${dataKey(vm)}${JSON.stringify(placement)}`;
}

/**
 * Returns the part of a kind's key that describes the VM's devices and data. Volumes that do not exist yet only need
 * free space. Existing data ties the VM to a host and is named in the reasons shown to the user, so such a VM forms its
 * own kind.
 */
function dataKey(vm: Vm): string {
  // A former claim reserves a device for a single VM, so a VM with devices forms its own kind.
  if (usedDevices(vm.spec).length > 0) return `devices of ${vm.name} `;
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
      return misfit.asked;
    case 'limit':
      return vm.spec.placement.limits?.some(({ label, per }) => label === misfit.label && per === misfit.per) === true;
    default:
      return true;
  }
}

/** A host with its points. */
interface Weighed {
  readonly host: Host;
  readonly points: number;
}

/** Returns the {@link NEXT_BEST} hosts with the most points, best first. */
function bestFew(weighed: Weighed[]): Weighed[] {
  return weighed.sort((a, b) => b.points - a.points || a.host.id - b.host.id).slice(0, NEXT_BEST);
}

/** Ranks hosts by points. It starts empty; every host must be offered once before the first call of `best`. */
class ByPoints implements Candidates {
  readonly #strategy: Strategy;
  readonly #hosts: HostList;
  readonly #loads: PassLoads;
  /** Requirements of the VM that was checked last. They are nearly the same for all VMs of a kind, but not quite. */
  #needs: Needs;
  /** The remaining hosts, with their points as of `#seen`. */
  readonly #ranks: HostRanks;
  /** One heap per zone if preferences refer to zones, otherwise a single one. */
  readonly #heaps = new Map<string, HostHeap>();
  readonly #byZone: boolean;
  /** Positions of the offered hosts, until the heaps are built on first use. */
  readonly #offered = new Map<string, number[]>();
  readonly #excluded = new Exclusions();
  readonly parts: string[];
  /** How much of the pass's log is included in the points. */
  #seen: number;

  constructor(vm: Vm, strategy: Strategy, hosts: HostList, loads: PassLoads) {
    this.#needs = needsOf(vm);
    this.#strategy = strategy;
    this.#hosts = hosts;
    this.#loads = loads;
    this.#ranks = new HostRanks(hosts.all.length);
    const { spread, pack } = vm.spec.placement;
    this.#byZone = [...(spread ?? []), ...(pack ?? [])].some(({ per }) => per === 'zone');
    this.#seen = loads.log.length;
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
    const against = misfitsOf(this.#needs, host, this.#loads, load);
    if (against.length > 0 && against.some((misfit) => excludesKind(vm, misfit))) {
      this.#excluded.add(against);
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
    const aside: { heap: HostHeap; position: number }[] = [];
    let found: Host | undefined;
    for (;;) {
      const heap = this.#bestHeap(vm);
      const position = heap?.top;
      if (heap === undefined || position === undefined) break;
      const host = this.#host(position);
      const against = this.#misfits(host);
      if (against.length === 0) {
        found = host;
        break;
      }
      heap.pop();
      if (against.some((misfit) => excludesKind(vm, misfit))) this.#excluded.add(against);
      else aside.push({ heap, position });
    }
    for (const { heap, position } of aside) heap.push(position);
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
      return heap?.first(NEXT_BEST, NEXT_LOOKS, accept).map((position) => this.#host(position)) ?? [];
    }
    const found: Weighed[] = [];
    for (const [zone, heap] of this.#heaps) {
      const more = zonePoints(vm, zone, this.#loads);
      for (const position of heap.first(NEXT_BEST, NEXT_LOOKS, accept)) {
        found.push({ host: this.#host(position), points: (this.#ranks.points[position] ?? 0) + more });
      }
    }
    return bestFew(found).map(({ host }) => host);
  }

  /** Updates the points of hosts that have received VMs since. */
  #catchUp(): void {
    const { log } = this.#loads;
    for (; this.#seen < log.length; this.#seen++) {
      const position = this.#hosts.positionOf(log[this.#seen] ?? 0);
      if (position === undefined) continue;
      const host = this.#host(position);
      const points = hostPoints(this.#strategy, this.#needs, host, this.#loads.of(host.id));
      this.#heaps.get(this.#zoneOf(host))?.update(position, points);
    }
  }

  /** The heap whose top is the best host overall. */
  #bestHeap(vm: Vm): HostHeap | undefined {
    let winner: HostHeap | undefined;
    let most = Number.NEGATIVE_INFINITY;
    let first = 0;
    for (const [zone, heap] of this.#heaps) {
      const { top } = heap;
      if (top === undefined) continue;
      const points = (this.#ranks.points[top] ?? 0) + (this.#byZone ? zonePoints(vm, zone, this.#loads) : 0);
      if (winner !== undefined && (points < most || (points === most && top > first))) continue;
      winner = heap;
      most = points;
      first = top;
    }
    return winner;
  }
}

/** Lets hosts take turns in the order of their ids. Hosts without KVM have a turn only when no other host fits. */
class ByTurn implements Candidates {
  readonly #loads: PassLoads;
  /** By {@link kvmRank}. */
  readonly #ranks: readonly [Host[], Host[], Host[]] = [[], [], []];
  readonly #excluded = new Exclusions();
  readonly parts: string[];

  constructor(vm: Vm, strategy: Strategy, hosts: Iterable<Host>, loads: PassLoads) {
    this.#loads = loads;
    this.parts = partNames(strategy, vm);
    const needs = needsOf(vm);
    for (const host of hosts) {
      const against = misfitsOf(needs, host, loads, loads.of(host.id));
      if (against.some((misfit) => excludesKind(vm, misfit))) this.#excluded.add(against);
      else this.#ranks[kvmRank(vm, host)].push(host);
    }
  }

  get excluded(): Excluded | undefined {
    return this.#excluded.counts;
  }

  /** The hosts whose turn comes next. */
  next(vm: Vm, chosen: Host): Host[] {
    const hosts = this.#ranks[kvmRank(vm, chosen)];
    const found: Host[] = [];
    const start = hosts.indexOf(chosen);
    const most = Math.min(NEXT_LOOKS, hosts.length - 1);
    for (let ahead = 1; ahead <= most && found.length < NEXT_BEST; ahead++) {
      const host = hosts[(start + ahead) % hosts.length];
      if (host !== undefined && misfits(vm, host, this.#loads).length === 0) found.push(host);
    }
    return found;
  }

  best(vm: Vm): Host | undefined {
    return this.#turn(vm, this.#ranks[0]) ?? this.#turn(vm, this.#ranks[1]) ?? this.#turn(vm, this.#ranks[2]);
  }

  /**
   * Returns the first fitting host after the one that had the last turn, wrapping around. Removes hosts that are
   * excluded for the whole kind from `hosts`.
   */
  #turn(vm: Vm, hosts: Host[]): Host | undefined {
    const after = this.#loads.lastTurn;
    let low = 0;
    let high = hosts.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((hosts[middle]?.id ?? 0) <= after) low = middle + 1;
      else high = middle;
    }
    let at = low;
    for (let left = hosts.length; left > 0; left--) {
      if (at >= hosts.length) at = 0;
      const host = hosts[at];
      if (host === undefined) return undefined;
      const against = misfits(vm, host, this.#loads);
      if (against.length === 0) return host;
      if (against.some((misfit) => excludesKind(vm, misfit))) {
        hosts.splice(at, 1);
        this.#excluded.add(against);
      } else at += 1;
    }
    return undefined;
  }
}

/** The misfits of a host that has none of the VMs that a VM must be near. */
const ALONE: readonly Misfit[] = [{ rule: 'near', label: '' }];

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
      const isAlone = affinityLabel !== undefined && load.count(affinityLabel) === 0;
      const against = isAlone ? ALONE : misfitsOf(needs, host, this.#loads, load);
      if (against.length === 0) this.#fitting.push(host);
      else this.#excluded.add(against);
    }
    return bestOf(vm, this.#strategy, this.#fitting, this.#loads, this.#loads.lastTurn);
  }

  next(vm: Vm, chosen: Host): Host[] {
    const others = this.#fitting.filter((host) => host !== chosen);
    if (this.#strategy === 'round-robin') {
      const later = others.filter(({ id }) => id > chosen.id);
      const earlier = others.filter(({ id }) => id < chosen.id);
      return [...later, ...earlier].slice(0, NEXT_BEST);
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
    const best = hosts.reduce((least, host) => Math.min(least, kvmRank(vm, host)), Number.POSITIVE_INFINITY);
    const inTurn = hosts.filter((host) => kvmRank(vm, host) === best);
    const ready = inTurn.filter((host) => readyPoints(vm, host) > 0);
    const first = ready.length > 0 ? ready : inTurn;
    return first.find(({ id }) => id > lastTurn) ?? first[0];
  }
  let winner: Host | undefined;
  let most = Number.NEGATIVE_INFINITY;
  const needs = needsOf(vm);
  for (const host of hosts) {
    const usual = hostPoints(strategy, needs, host, loads.of(host.id)) + zonePoints(vm, hostZone(host), loads);
    const points = usual + readyPoints(vm, host);
    if (points <= most) continue;
    winner = host;
    most = points;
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
