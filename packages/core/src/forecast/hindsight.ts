/** Compares the real loss of a host with the forecast from the last state before it. */

import type { VmFate } from '../api/forecast-routes.ts';
import { NONE } from '../base/none.ts';
import { COMPARED_MAX, type HostCommand } from '../machine/host/commands.ts';
import { inForce } from '../machine/in-force.ts';
import { automaticFailover } from '../machine/snapshot/failover.ts';
import { recordKey } from '../machine/state/record-codec.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { clip } from '../machine/state/transaction.ts';
import type { ClusterEvent } from '../model/event.ts';
import type { Host } from '../model/host/host.ts';
import type { ObjectChange } from '../model/object.ts';
import { assignedAt } from '../model/vm/frozen.ts';
import { isFenced, isHalted } from '../model/vm/vm.ts';
import { UNPLACEABLE_REASONS } from '../scheduler/feasible.ts';
import { type Forecast, shouldRun } from './forecast.ts';
import { type StateSnapshot, snapshotOf } from './sandbox.ts';
import { vmCountText } from './views.ts';

/** The first sign that a host is lost. */
export interface Loss {
  readonly host: Host;
  readonly event: ClusterEvent;
}

/**
 * Yields the host losses that begin in these changes. A failover counts too, because with a short lease VMs fail over
 * before their host is marked unreachable.
 */
export function* lossesIn(state: ClusterState, changes: readonly ObjectChange[]): Generator<Loss> {
  // The former host of the VM that changed last. A VM's change comes before its event, which the last release calls `FailedOver`.
  let fromId = 0;
  for (const { object: event, before } of changes) {
    if (before?.kind === 'vm') fromId = before.assignment?.hostId ?? NONE;
    if (event?.kind !== 'event') continue;
    const isLost = event.reason === 'HostLost' && event.about.kind === 'host';
    const host = isLost ? state.hostByName(event.about.name) : state.host(fromId);
    const isTaken = event.reason === (inForce(state, 9) ? 'LeaseEnded' : 'FailedOver');
    if (host !== undefined && (isLost || (isTaken && host.reachable))) yield { host, event };
  }
}

/** Reconstructs the state just before the loss. `changes` are the latest changes of `state`, and include the loss. */
export function snapshotBefore(state: ClusterState, changes: readonly ObjectChange[], { event }: Loss): StateSnapshot {
  const objects = new Map(snapshotOf(state, event.atMs).objects.map((object) => [recordKey(object), object]));
  for (const { index, kind, object, before } of changes.toReversed()) {
    if (index < event.index || kind === 'event') continue;
    if (before) objects.set(recordKey(before), before);
    else if (object) objects.delete(recordKey(object));
  }
  return { index: event.index - 1, atMs: event.atMs, objects: [...objects.values()] };
}

/** What has actually become of a VM. */
interface ActualOutcome {
  /** The host on which it is ready. */
  readonly on: string | null;
  readonly text: string;
  /** Whether the outcome will no longer change by itself. */
  readonly isFinal: boolean;
}

/**
 * Returns a VM's actual outcome. Returns undefined if it cannot be compared with the forecast: a user has stopped or
 * deleted the VM, or its host came back in time.
 */
function actualOutcomeOf(
  state: ClusterState,
  { name, isStopped }: VmFate,
  { host: lost, event }: Loss,
): ActualOutcome | undefined {
  const vm = state.vm(name);
  if (vm === undefined || isStopped || !shouldRun(vm)) return undefined;
  const { status, assignment } = vm;
  const host = state.host(assignment?.hostId);
  if (host === undefined) {
    const isFinal =
      UNPLACEABLE_REASONS.has(status.reason) && automaticFailover(state, vm, status.sinceMs) === undefined;
    return { on: null, text: `has no host (${status.reason})`, isFinal };
  }
  if (!host.reachable) return { on: null, text: `waits for ${host.name}`, isFinal: !isFenced(vm.spec) };
  if (host.id === lost.id) return undefined;
  // The VM has not moved since before the loss. It is in the forecast because it was expected to be preempted.
  if (assignedAt(vm) < event.index) {
    if (state.host(lost.id)?.reachable === true) return undefined;
    return { on: host.name, text: `stayed on ${host.name}`, isFinal: vm.moving === undefined };
  }
  if (status.phase !== 'running')
    return { on: null, text: `is ${status.phase} on ${host.name}`, isFinal: isHalted(vm) };
  const seconds = Math.max(0, Math.round((status.sinceMs - event.atMs) / 1000));
  return { on: host.name, text: `runs on ${host.name}, ready ${seconds} s after the loss was noticed`, isFinal: true };
}

/**
 * Compares the forecast with what has happened so far. Returns a note for the log, in which `held` means that the
 * forecast came true, and whether every VM has settled. Returns undefined when there is nothing to compare.
 */
export function compareWithForecast(
  state: ClusterState,
  loss: Loss,
  forecast: Forecast,
): { readonly note: HostCommand<'hostForecastNote'>; readonly isFinal: boolean } | undefined {
  const pairs = forecast.vms.flatMap((fate) => {
    const fact = actualOutcomeOf(state, fate, loss);
    return fact === undefined ? [] : { ...fate, ...fact };
  });
  if (pairs.length === 0) return undefined;
  const vms = pairs.map(({ name, to, on, reason, text }) => ({
    name,
    held: to === on,
    message: clip(`forecast: ${to === null ? `down (${reason})` : `runs on ${to}`}; in fact: ${text}`, 256),
  }));
  const expectedToRun = pairs.filter(({ to }) => to !== null);
  const running = pairs.filter(({ on }) => on !== null);
  const exact = running.filter(({ to, on }) => to === on);
  const note: HostCommand<'hostForecastNote'> = {
    type: 'hostForecastNote',
    name: loss.host.name,
    held: vms.every(({ held }) => held),
    message: `forecast from index ${loss.event.index - 1}: ${expectedToRun.length} of ${vmCountText(pairs.length)} would run again; in fact: ${running.length}, with ${exact.length} on the forecast host`,
    vms: vms.sort((a, b) => Number(a.held) - Number(b.held)).slice(0, COMPARED_MAX),
  };
  return { note, isFinal: pairs.every(({ isFinal }) => isFinal) };
}
