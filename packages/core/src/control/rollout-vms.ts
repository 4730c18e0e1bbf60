/**
 * Handles the VMs of a rollout: moves them back to hosts that have rebooted, and detects VMs that are not ready in
 * time. A host first gets one VM, and the others once a guest is ready there.
 */

import { loadsWithout } from '../machine/move/moving.ts';
import { liveObstacle } from '../machine/move/obstacles.ts';
import { failingHosts } from '../machine/move/starts.ts';
import { misfits } from '../machine/placement/fit.ts';
import { OVERDUE_MAX, type RolloutControl } from '../machine/rollout/commands.ts';
import { followOf } from '../machine/rollout/followed.ts';
import { isRebooting } from '../machine/rollout/guard.ts';
import { awaitedVms, listedVms, rebootBlocker, vmsAre } from '../machine/rollout/vms.ts';
import { isServing, spareBlocker } from '../machine/set/spare.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { DRAIN_PARALLEL } from '../model/host/drain.ts';
import type { Host } from '../model/host/host.ts';
import type { Rollout } from '../model/rollout/rollout.ts';
import { hasNewSystem, isHostDone, type RolloutHost } from '../model/rollout/rollout-host.ts';
import { AFTER_TIMEOUT_SECONDS, WAITS_FOR_VM } from '../model/start-order/start-order.ts';
import type { Vm } from '../model/vm/vm.ts';
import { isDisposable } from '../model/volume/vm-data.ts';
import { whyStays } from '../scheduler/held.ts';
import { isBetterOn, mayMove } from '../scheduler/rebalance.ts';

/** Timers on the leader's monotonic clock. A timer keeps running only while every pass queries its key. */
export interface Timers {
  /** Returns the time in ms since the timer `key` started, and starts it if necessary. */
  elapsedMs(key: string): number;
  /** Whether the previous pass queried `key`. */
  runs(key: string): boolean;
}

function byName(a: Vm, b: Vm): number {
  return a.name < b.name ? -1 : 1;
}

function hasGuest(state: ClusterState, hostId: number): boolean {
  return [...state.vmsOnHost(hostId)].some((vm) => isServing(state, vm));
}

/**
 * Returns the hint on resuming or aborting a rollout. It is empty for the rollout of a follow, which nobody can resume
 * and which rolls its commit back by itself.
 */
function resumeHint(state: ClusterState, rollout: Rollout, resumeEffect: string): string {
  const { name } = rollout;
  if (rollout.state !== 'running' || followOf(state, rollout) !== undefined) return '';
  return `: \`n3xctl rollout resume ${name}\` ${resumeEffect}, \`n3xctl rollout abort ${name} --rollback\` rolls back`;
}

/**
 * Whether a VM has taken too long to get ready again. There are two limits: one in total, and the VM's ready timeout
 * from the end of its build.
 */
function isLate(state: ClusterState, { name, spec }: Rollout, vm: Vm, timers: Timers): boolean {
  // A reboot and a move off a reachable host have their own time limits.
  const host = state.host(vm.assignment?.hostId);
  if (host !== undefined && (isRebooting(state, host.id) || (vm.moving !== undefined && host.reachable))) return false;
  const key = `${name}/${vm.uid}/${vm.assignment?.epoch}`;
  const limitMs = vm.spec.readyTimeoutSeconds * 1000;
  const waitSeconds = vm.spec.after === undefined ? 0 : (vm.spec.afterTimeoutSeconds ?? AFTER_TIMEOUT_SECONDS);
  if (timers.elapsedMs(key) > limitMs + (spec.timeoutSeconds + waitSeconds) * 1000) return true;
  // Its time to boot begins after the wait for its predecessors.
  if (vm.status.reason === WAITS_FOR_VM) return false;
  const isBuilt = vm.status.phase !== 'building' || timers.runs(`${key}/built`);
  return isBuilt && timers.elapsedMs(`${key}/built`) > limitMs;
}

/**
 * Returns the `overdue` step if VMs are not ready in time, or if a VM failed to move to an updated host that has no
 * ready guest yet.
 */
export function overdueVms(
  state: ClusterState,
  rollout: Rollout,
  rolloutHosts: readonly RolloutHost[],
  timers: Timers,
): RolloutControl | undefined {
  const overdue = (vms: readonly Vm[], what: string): RolloutControl => ({
    type: 'overdue',
    vms: vms.slice(0, OVERDUE_MAX).map(({ name }) => name),
    message: `${what.slice(0, 700)}${resumeHint(state, rollout, 'accepts that')}`,
  });
  const late = awaitedVms(state, rollout, rolloutHosts).filter((vm) => isLate(state, rollout, vm, timers));
  if (late.length > 0) return overdue(late, `${vmsAre(state, late)} not ready again in time`);
  for (const one of rolloutHosts) {
    if (one.vms === undefined || !hasNewSystem(one) || hasGuest(state, one.hostId)) continue;
    // `one.vms` lists the VMs that ran on the host before its reboot. `sent` marks those that the rollout has tried to
    // move back.
    const isSent = ({ name }: Vm) => one.vms?.some((entry) => entry.name === name && entry.sent === true);
    const vm = listedVms(state, one).find((vm) => vm.moveFailure?.hostId === one.hostId && isSent(vm));
    if (vm !== undefined) return overdue([vm], `VM ${vm.name} did not move: ${vm.moveFailure?.message}`);
  }
  return undefined;
}

/** Returns the `overdue` step if a set has blocked a host's reboot for longer than its members' ready timeout. */
export function overdueReboot(
  state: ClusterState,
  rollout: Rollout,
  one: RolloutHost,
  timers: Timers,
): RolloutControl | undefined {
  const host = state.host(one.hostId);
  const blocker = host === undefined || one.mayStop === true ? undefined : rebootBlocker(state, one, host);
  const key = `${rollout.name}/${one.hostId}/held`;
  // Keep a running timer even while the set is not stuck, because a member in a crash loop is starting most of the
  // time.
  if (blocker === undefined || !(blocker.isStuck || timers.runs(key))) return undefined;
  const member = [...state.vmsOnHost(one.hostId)].find(({ memberOf }) => memberOf?.set === blocker.set);
  if (timers.elapsedMs(key) <= (member?.spec.readyTimeoutSeconds ?? 0) * 1000) return undefined;
  const message = `${one.host} cannot reboot, because ${blocker.message}${resumeHint(state, rollout, 'reboots it anyway')}`;
  return { type: 'overdue', vms: [], hostId: one.hostId, message: message.slice(0, 1024) };
}

/**
 * Returns the VMs that could test a host's new system: its own former VMs, and then those of hosts that will be drained
 * anyway. Empty once any rebooted host has a ready guest.
 */
function testCandidates(
  state: ClusterState,
  all: readonly RolloutHost[],
  one: RolloutHost,
  formerVms: readonly Vm[],
): Vm[] {
  const unfinishedHosts = all.filter((other) => !isHostDone(other));
  const isProven = all.some((other) => hasNewSystem(other) && other.way === 'reboot' && hasGuest(state, other.hostId));
  if (!hasNewSystem(one) || isProven || unfinishedHosts.length === 0) return [];
  if (one.vms?.some(({ sent }) => sent === true)) return [...formerVms];
  const hostsToDrain = unfinishedHosts.filter(
    ({ step, way }) => step === 'building' || (step === 'ready' && way === 'reboot'),
  );
  return [...formerVms, ...hostsToDrain.flatMap(({ hostId }) => [...state.vmsOnHost(hostId)].sort(byName))];
}

/**
 * Returns the step that sends the next VM to a host whose turn is over. Otherwise returns `wait` if more VMs may
 * follow, or `done` if none will.
 */
export function planNextReturn(
  state: ClusterState,
  rollout: Rollout,
  all: readonly RolloutHost[],
  one: RolloutHost,
  host: Host | undefined,
): RolloutControl | 'wait' | 'done' {
  const listed = listedVms(state, one);
  const awaited = awaitedVms(state, rollout, [one]);
  const busyCount = new Set([...awaited, ...listed.filter(({ moving }) => moving !== undefined)]).size;
  const idleResult = busyCount > 0 ? 'wait' : 'done';
  // `ill` means that the host did not stay healthy after its update.
  if (host === undefined || one.ill === true || isRebooting(state, host.id)) return idleResult;
  const isProven = hasGuest(state, host.id);
  if (busyCount >= (isProven ? DRAIN_PARALLEL : 1)) return 'wait';
  const sent = new Set(one.vms?.flatMap((entry) => (entry.sent === true ? entry.name : [])));
  const formerVms = listed.filter(({ name, assignment }) => !sent.has(name) && assignment?.hostId !== host.id);
  // A live migration needs no restart, so the VM returns even if this host is no better.
  const isLive = (vm: Vm): boolean => liveObstacle(state, vm, host) === undefined;
  const better = formerVms.filter((vm) => isLive(vm) || (mayMove(state, vm) && isBetterOn(state, vm, host)));
  let waitsForSet = false;
  for (const vm of [...better, ...(isProven ? [] : testCandidates(state, all, one, formerVms))]) {
    const { name, uid, assignment } = vm;
    if (assignment === null || vm.moving !== undefined || !isServing(state, vm)) continue;
    if (whyStays(state, vm, 'rebalance') !== undefined || vm.spec.placement.strategy === 'manual') continue;
    if (!isDisposable(vm) && !isLive(vm)) continue;
    if (misfits(vm, host, loadsWithout(state, vm)).length > 0) continue;
    if (failingHosts(state, vm, 'rebalance').has(host.id)) continue;
    const blocker = spareBlocker(state, [vm]);
    if (blocker === undefined) return { type: 'send', hostId: host.id, name, uid, epoch: assignment.epoch };
    waitsForSet ||= !blocker.isStuck;
  }
  return waitsForSet ? 'wait' : idleResult;
}
