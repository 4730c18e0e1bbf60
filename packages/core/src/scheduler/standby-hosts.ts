/**
 * Chooses the standby hosts of a VM. A choice is kept while one of its hosts would take the VM, because each new host
 * costs a copy. Nothing here depends on time, so an idle cluster changes no choice.
 */

import { rotated } from '../base/in-turn.ts';
import { loadsWithout } from '../machine/move/moving.ts';
import { type Misfit, misfitsOf, type Needs, needsOf } from '../machine/placement/fit.ts';
import { needsStandby } from '../machine/standby/readiness.ts';
import { vmSlot } from '../machine/state/indexes.ts';
import type { Loads } from '../machine/state/occupancy.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { type Host, hostZone } from '../model/host/host.ts';
import { hasPair } from '../model/placement/placement.ts';
import { holdsRunner, problemWith, STANDBY_MAX, STANDBY_WANTED } from '../model/standby/standby.ts';
import { type Vm, vmVolumes } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { wantedBuild } from '../model/vm/wanted-build.ts';
import { isHostBound } from '../model/volume/vm-data.ts';
import { hostPoints, zonePoints } from './score.ts';

/**
 * When a host could take the VM: `now`, once it has free capacity (`room`), once it is `back` in service, or `never`.
 */
type Availability = 'now' | 'room' | 'back' | 'never';

/** When a host that breaks this rule could take the VM. */
const BY_RULE: Readonly<Record<Misfit['rule'], Availability>> = {
  pinned: 'never',
  leaving: 'never',
  taken: 'never',
  labels: 'never',
  system: 'never',
  features: 'never',
  data: 'never',
  pool: 'never',
  snapshots: 'never',
  qemu: 'never',
  device: 'never',
  claim: 'room',
  joining: 'back',
  unreachable: 'back',
  cordoned: 'back',
  unreported: 'back',
  fence: 'back',
  network: 'back',
  needs: 'back',
  vcpu: 'room',
  memory: 'room',
  disk: 'room',
  apart: 'room',
  limit: 'room',
  hostPort: 'room',
  // A restart of n3xd is over in seconds. The VMs that the VM must be near share its host, and leave with it.
  restarting: 'now',
  near: 'now',
};
const WORST_FIRST: readonly Availability[] = ['never', 'back', 'room'];

/** Judges hosts for one VM, as if its own host were lost. */
class StandbyJudge {
  readonly #vmHost: Host;
  readonly #needs: Needs;
  readonly #state: ClusterState;
  readonly #vm: Vm;
  #cachedLoads: Loads | undefined;

  /** `home` is the host of `vm`. */
  constructor(state: ClusterState, vm: Vm, home: Host) {
    this.#vmHost = home;
    this.#needs = needsOf({ ...vm, assignment: null });
    this.#state = state;
    this.#vm = vm;
  }

  /** The loads without the VM itself. They are costly to compute, so this happens on first use. */
  get #loads(): Loads {
    this.#cachedLoads ??= loadsWithout(this.#state, this.#vm);
    return this.#cachedLoads;
  }

  /** Returns when `host` could take the VM: the worst availability among the rules that it breaks. */
  takes(host: Host): Availability {
    const { facts } = host;
    // A runner is made for the architecture of the host that built it.
    if (host.id === this.#vmHost.id || facts === undefined || facts.system !== this.#vmHost.facts?.system)
      return 'never';
    // The usual case: it fits even while the loads still count the VM on its own host.
    if (misfitsOf(this.#needs, host, this.#state.indexes, this.#state.load(host.id)).length === 0) return 'now';
    const against = misfitsOf(this.#needs, host, this.#loads, this.#loads.of(host.id));
    const found = against.map(({ rule }) => (rule === 'data' && this.#getsData(host) ? 'now' : BY_RULE[rule]));
    return WORST_FIRST.find((one) => found.includes(one)) ?? 'now';
  }

  /** Whether the host gets the replicas of the VM, or has the other half of its mirrors. */
  #getsData({ id }: Host): boolean {
    const { vm } = this.#needs;
    if (vm.replication?.hostIds.includes(id) === true) return true;
    return !isHostBound(vm) && vmVolumes(vm).every(({ mirror }) => mirror?.peer?.hostId === id);
  }

  /**
   * The scheduler's points without the strategy. Standby hosts reserve nothing, so the strategy would give all VMs the
   * same standby hosts.
   */
  points(host: Host): number {
    const load = this.#loads.of(host.id);
    return hostPoints('manual', this.#needs, host, load) + zonePoints(this.#needs.vm, hostZone(host), this.#loads);
  }
}

/**
 * A tie-breaker that looks random, but is always the same for a VM and a host. It spreads the VMs of a host over the
 * other hosts.
 */
function tieBreaker(vm: Vm, { id }: Host): number {
  let mixed = Math.imul(vmSlot(vm), 0x9e3779b1) ^ Math.imul(id, 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x7feb352d);
  mixed = Math.imul(mixed ^ (mixed >>> 15), 0x846ca68b);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}

/** Returns the VM that `vm` will follow to another host because of its affinity. Two VMs never follow each other. */
function affinityTarget(state: ClusterState, vm: Vm, home: Host): Vm | undefined {
  const label = vm.spec.placement.near?.[0];
  if (label === undefined) return undefined;
  let first: Vm | undefined;
  for (const other of state.vmsOnHost(home.id)) {
    if (other.standbyHosts === undefined || !hasPair(other.spec.labels, label)) continue;
    if (projectOf(other.name) !== projectOf(vm.name)) continue;
    if (other.spec.placement.near !== undefined && other.name >= vm.name) continue;
    if (first === undefined || other.name < first.name) first = other;
  }
  return first;
}

/** The chosen standby hosts, and the work that the choice took. */
export interface ChosenHosts {
  /** By rising id. */
  readonly hostIds: readonly number[];
  /** Number of hosts and VMs that were examined. */
  readonly looks: number;
}

/** A standby host, or a candidate, as it is judged for one VM. */
interface JudgedHost {
  readonly id: number;
  /** Whether the host would take the VM now, and has not reported that it cannot get the runner. */
  readonly isGood: boolean;
  /** Whether it holds the runner. */
  readonly isReady: boolean;
  /** Whether it has reported that it cannot get the runner. */
  readonly refuses: boolean;
}

/**
 * A search ends when it has found this many hosts that would take the VM. Each VM begins its search at a different
 * host.
 */
const GOOD_HOSTS_MAX = 32;

/**
 * Returns the best hosts that are not chosen yet, best first, and the number of hosts examined. Hosts that fit now come
 * first, then those with more points, then those in another zone.
 */
function candidates(state: ClusterState, vm: Vm, home: Host, judge: StandbyJudge, kept: readonly JudgedHost[]) {
  const found: { id: number; isGood: boolean; points: number; isApart: boolean; lot: number }[] = [];
  let looks = 0;
  let good = 0;
  for (const host of rotated([...state.hosts()], tieBreaker(vm, home))) {
    if (good >= GOOD_HOSTS_MAX) break;
    looks += 1;
    const availability = kept.some(({ id }) => id === host.id) ? 'never' : judge.takes(host);
    if (availability === 'never' || availability === 'back') continue;
    if (availability === 'now') good += 1;
    const isApart = hostZone(host) !== hostZone(home);
    found.push({
      id: host.id,
      isGood: availability === 'now',
      points: judge.points(host),
      isApart,
      lot: tieBreaker(vm, host),
    });
  }
  found.sort(
    (a, b) =>
      Number(b.isGood) - Number(a.isGood) ||
      b.points - a.points ||
      Number(b.isApart) - Number(a.isApart) ||
      a.lot - b.lot,
  );
  const best = found.slice(0, STANDBY_WANTED);
  return { looks, hosts: best.map(({ id, isGood }): JudgedHost => ({ id, isGood, isReady: false, refuses: false })) };
}

function idsOf(hosts: readonly JudgedHost[]): number[] {
  return hosts.map(({ id }) => id).sort((a, b) => a - b);
}

/** Returns the standby hosts that a VM should have. Undefined when its current ones should stay unchanged. */
export function chooseStandbyHosts(state: ClusterState, vm: Vm): ChosenHosts | undefined {
  if (!needsStandby(vm)) return { hostIds: [], looks: 1 };
  const home = state.host(vm.assignment?.hostId);
  const runner = wantedBuild(vm)?.runner;
  // If the VM's host is unreachable, the current standby hosts may be about to take the VM. And after an update, they
  // have most of what the next build will need.
  if (home?.reachable !== true || runner === undefined) return undefined;
  const judge = new StandbyJudge(state, vm, home);
  const availabilityOfId = (id: number): Availability => {
    const host = state.host(id);
    return host === undefined ? 'never' : judge.takes(host);
  };
  let looks = 1 + STANDBY_WANTED + (vm.spec.placement.near === undefined ? 0 : state.indexes.onHost(home.id).size);
  // A VM that follows another by affinity uses that VM's standby hosts.
  const shared =
    affinityTarget(state, vm, home)?.standbyHosts?.filter(({ hostId }) => availabilityOfId(hostId) !== 'never') ?? [];
  if (shared.length > 0) return { hostIds: shared.map(({ hostId }) => hostId), looks };

  let kept = (vm.standbyHosts ?? []).flatMap((entry): JudgedHost[] => {
    const when = availabilityOfId(entry.hostId);
    const refuses = problemWith(entry, runner) !== undefined;
    const isReady = holdsRunner(entry, runner);
    return when === 'never' ? [] : [{ id: entry.hostId, isGood: when === 'now' && !refuses, isReady, refuses }];
  });
  // Surplus hosts are dropped once a good one holds the runner.
  if (kept.length > STANDBY_WANTED && kept.some(({ isGood, isReady }) => isGood && isReady)) {
    const merit = ({ isGood, isReady }: JudgedHost): number => 2 * Number(isGood) + Number(isReady);
    kept = kept.sort((a, b) => merit(b) - merit(a)).slice(0, STANDBY_WANTED);
  }
  const hasGood = kept.some(({ isGood }) => isGood);
  if (hasGood && kept.length >= STANDBY_WANTED) return { hostIds: idsOf(kept), looks };

  const { hosts: others, looks: more } = candidates(state, vm, home, judge, kept);
  looks += more;
  if (kept.length < STANDBY_WANTED) return { hostIds: idsOf([...kept, ...others].slice(0, STANDBY_WANTED)), looks };
  // The list is full, but has no good host. Add the best candidate if that is good.
  const [best] = others;
  if (best?.isGood !== true) return { hostIds: idsOf(kept), looks };
  // Hosts that refuse stay in the list. Otherwise they would be chosen again, and refuse again, without end.
  const hostToDrop = kept.length < STANDBY_MAX ? undefined : kept.find(({ refuses }) => !refuses);
  return { hostIds: idsOf([...kept.filter((one) => one !== hostToDrop), best].slice(0, STANDBY_MAX)), looks };
}
