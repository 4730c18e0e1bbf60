/** Forecasts what would happen if a host died or were drained now, by simulating the event on a copy of the state. */

import type { HostEvent, HostForecast, VmFate } from '../api/forecast-routes.ts';
import type { Steps } from '../base/steps.ts';
import { offlineNote } from '../machine/move/obstacles.ts';
import { isParked, vmsToDrain } from '../machine/move/parked.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { type Host, hostCapacity } from '../model/host/host.ts';
import { isFenced, type Vm } from '../model/vm/vm.ts';
import { needsNoHostData } from '../model/volume/vm-data.ts';
import { fateAtRest, fateOf, fateWithoutQuorum } from './fates.ts';
import { Play } from './play.ts';
import { Sandbox, type StateSnapshot } from './sandbox.ts';

/** A forecast with the VMs of all projects. `views.ts` makes answers from it. */
export type Forecast = Pick<HostForecast, 'host' | 'event' | 'quorum' | 'vms' | 'volumes' | 'hosts' | 'tight'> & {
  /** Set if the host is unreachable before the event. */
  readonly isDown?: true;
};

/** A host counts as tight (nearly full) from this fraction of its processors or its memory. */
const TIGHT_FRACTION = 0.9;

/** Whether the VM is meant to run. */
export function shouldRun(vm: Vm): boolean {
  return vm.power === 'running' && !vm.deleting;
}

function quorumWithout(state: ClusterState, dead: Host | undefined): Forecast['quorum'] {
  const voters = [...state.hosts()].filter(({ membership }) => membership === 'voter');
  const needed = Math.floor(voters.length / 2) + 1;
  const reachable = voters.filter((host) => host.reachable && host.id !== dead?.id).length;
  return { holds: reachable >= needed, voters: voters.length, needed, reachable };
}

/** Returns a note if voters are missing, and the quorum would not survive another failure. */
function tightVoters(state: ClusterState, { voters, needed, reachable }: Forecast['quorum']): string[] {
  if (reachable > needed || reachable === voters) return [];
  const hasSpare = [...state.hosts()].some(
    (host) => host.reachable && host.membership === 'learner' && host.settings.role !== 'agent',
  );
  const until = hasSpare ? `, until another host votes after ${state.cluster?.settings.replaceAfterSeconds} s` : '';
  return [`${reachable} of ${voters} voters are left: the quorum tolerates no more failure${until}`];
}

/** Returns a note if the host's processors or memory are nearly all allocated. */
function tightHost({ name, used, capacity }: Forecast['hosts'][number]): string[] {
  const shares = { vcpu: used.vcpu / capacity.vcpu, memory: used.memoryMib / capacity.memoryMib };
  const full = Object.entries(shares).filter(([, share]) => share >= TIGHT_FRACTION);
  const parts = full.map(([what, share]) => `${Math.floor(share * 100)} % of its ${what}`);
  return parts.length === 0 ? [] : [`${name} has allocated ${parts.join(' and ')}`];
}

/**
 * Returns the load of the hosts that have taken these VMs, and notes on where capacity or the quorum is tight in
 * `state`.
 */
export function loadAfterwards(
  state: ClusterState,
  vms: readonly Pick<VmFate, 'to'>[],
): Pick<Forecast, 'hosts' | 'tight'> {
  const targets = new Set(vms.map(({ to }) => to));
  const hosts = [...state.hosts()]
    .filter(({ name }) => targets.has(name))
    .map((target) => {
      const { vcpu, memoryMib } = state.load(target.id);
      return { name: target.name, used: { vcpu, memoryMib }, capacity: hostCapacity(target) };
    });
  return { hosts, tight: [...tightVoters(state, quorumWithout(state, undefined)), ...hosts.flatMap(tightHost)] };
}

/**
 * Returns the fates of VMs when the quorum is lost. No lease is renewed then, so fenced VMs stop on the other hosts
 * too.
 */
function* fatesWithoutQuorum(state: ClusterState, dead: Host | undefined): Steps<VmFate[]> {
  const fates: VmFate[] = [];
  for (const vm of state.vms()) {
    const host = state.host(vm.assignment?.hostId);
    if (host === undefined || !shouldRun(vm)) continue;
    if (host.id === dead?.id || isFenced(vm.spec)) fates.push(fateWithoutQuorum(vm, host.name));
    yield;
  }
  return fates;
}

/** Adds a note to a fate without a message, if the VM could migrate live but not to its new host, and so restarts. */
function withColdNote(state: ClusterState, before: Vm, fate: VmFate): VmFate {
  return { ...fate, message: fate.message || offlineNote(state, before, state.hostByName(fate.to)) };
}

/** The volumes without a VM that only this host has. */
function keptVolumesOn(state: ClusterState, { id }: Host): Forecast['volumes'] {
  return [...state.table('volume').all()]
    .filter(
      ({ place, created, deleting, mirror }) => place?.hostId === id && created && !deleting && mirror === undefined,
    )
    .map(({ uid, name, formerVm }) => ({ uid, name, formerVm }));
}

/** Yields the fates of the VMs in `atRest`, which did not run on `host` before the event. */
function* fatesAtRest(sandbox: Sandbox, atRest: readonly Vm[], host: Host, event: HostEvent): Steps<VmFate[]> {
  const { state, atMs } = sandbox;
  const left = event === 'drains' ? vmsToDrain(state, state.host(host.id) ?? host) : [];
  const held = new Set(left.map(({ name }) => name));
  const fates: VmFate[] = [];
  for (const vm of atRest.flatMap(({ name }) => state.vm(name) ?? [])) {
    const fate = fateAtRest(state, vm, host, atMs, held.has(vm.name));
    if (fate !== undefined) fates.push(fate);
    yield;
  }
  return fates;
}

/** Simulates the event in the sandbox, and collects the fates of the host's VMs and of the VMs that they preempt. */
function* forecastIn(sandbox: Sandbox, host: Host, event: HostEvent): Steps<Forecast> {
  const { state } = sandbox;
  const dead = event === 'dies' ? host : undefined;
  const present = quorumWithout(state, undefined);
  const quorum = present.holds ? quorumWithout(state, dead) : { ...present, isLost: true as const };
  const about = {
    host: host.name,
    event,
    quorum,
    volumes: keptVolumesOn(state, host),
    ...(!host.reachable && { isDown: true as const }),
  };
  const byName = (a: Vm, b: Vm): number => (a.name < b.name ? -1 : 1);
  const atRest = vmsToDrain(state, host)
    .filter((vm) => !vm.deleting && (!shouldRun(vm) || isParked(state, vm)))
    .sort(byName);
  if (!quorum.holds) {
    const vms = yield* fatesWithoutQuorum(state, dead);
    if (dead === undefined) return { ...about, vms, hosts: [], tight: [] };
    sandbox.apply({ type: 'hostReachable', hostId: dead.id, reachable: false });
    const withData = atRest.filter((vm) => !needsNoHostData(vm));
    // As for a drain that waits, no VM leaves the host.
    return {
      ...about,
      vms: [...vms, ...(yield* fatesAtRest(sandbox, withData, host, 'drains'))],
      hosts: [],
      tight: [],
    };
  }
  const affected = new Set([...state.vmsOnHost(host.id)].filter(shouldRun));
  const play = new Play(sandbox, host);
  // An unreachable host cannot be drained, so its drain is simulated as its death.
  yield* event === 'drains' && host.reachable ? play.drain() : play.death();
  if (play.preempted.size > 0) for (const vm of sandbox.changedVms()) if (play.preempted.has(vm.name)) affected.add(vm);
  yield;
  const vms: VmFate[] = [];
  for (const before of [...affected].sort(byName)) {
    const { name, assignment } = before;
    const vm = state.vm(name);
    const from = state.host(assignment?.hostId);
    if (vm && from && shouldRun(vm)) {
      const fate = fateOf(state, vm, from.name, play.preempted.get(name));
      vms.push(event === 'drains' ? withColdNote(state, before, fate) : fate);
    }
    // Yield after each VM that has not moved, because finding the reason may examine every host.
    if (vms.at(-1)?.outcome !== 'moves' || sandbox.isStep()) yield;
  }
  return {
    ...about,
    vms: [...vms, ...(yield* fatesAtRest(sandbox, atRest, host, event))],
    ...loadAfterwards(state, vms),
  };
}

/** Computes the forecast for one host, from a copy of the state. */
export function* forecastHost(snapshot: StateSnapshot, host: Host, event: HostEvent): Steps<Forecast> {
  return yield* forecastIn(yield* Sandbox.of(snapshot), host, event);
}

/** The forecast of the death of each reachable host, by id. */
export function* forecastDeaths(snapshot: StateSnapshot): Steps<Forecast[]> {
  const sandbox = yield* Sandbox.of(snapshot);
  const { state } = sandbox;
  const hosts = [...state.hosts()].filter(({ reachable, membership }) => reachable && membership !== 'lost');
  const vmsOn = ({ id }: Host): number => state.indexes.onHost(id).size;
  const forecasts = new Map<Host, Forecast>();
  // The fullest host goes last, because the sandbox need not be reset after it.
  for (const host of hosts.toSorted((a, b) => vmsOn(a) - vmsOn(b))) {
    yield* sandbox.reset();
    forecasts.set(host, yield* forecastIn(sandbox, host, 'dies'));
  }
  return hosts.flatMap((host) => forecasts.get(host) ?? []);
}
