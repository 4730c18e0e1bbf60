/** Builds the views that clients get of a rollout and its hosts, including what each is waiting for. */

import type { RolloutDetail, RolloutHostView, RolloutView } from '@n3x/core/api/rollout-routes';
import { DEFAULT_LOOP_OPTIONS } from '@n3x/core/loop/options';
import { liveObstacle } from '@n3x/core/machine/move/obstacles';
import { BUILDERS_MAX, isQueuedBuilder, serverPauseMs } from '@n3x/core/machine/rollout/fleet';
import { hostsOf, whyNeeded, whyOnlyVoter } from '@n3x/core/machine/rollout/guard';
import { nextTurn, whoBuilds, whyNotSwitch } from '@n3x/core/machine/rollout/turns';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isFinished, type Rollout } from '@n3x/core/model/rollout/rollout';
import { isHostDone, type RolloutHost } from '@n3x/core/model/rollout/rollout-host';
import { type Effort, searchesPerPass } from '@n3x/core/scheduler/effort';
import { relocate } from '@n3x/core/scheduler/relocation';

/** Returns why this host cannot proceed, apart from the rollout's own limits. Empty if nothing blocks it. */
function whyHostWaits(state: ClusterState, rollout: Rollout, rolloutHost: RolloutHost): string {
  // An updated host is still checked, because it must stay healthy.
  if (isHostDone(rolloutHost) && rolloutHost.step !== 'updated') return '';
  const host = state.host(rolloutHost.hostId);
  if (host === undefined) return `${rolloutHost.host} is no longer a member of the cluster`;
  if (!host.reachable) return `${rolloutHost.host} is unreachable`;
  if (rolloutHost.step === 'draining') return whyNotSwitch(state, rollout, rolloutHost, host, []) ?? '';
  if (rolloutHost.step !== 'ready' && rolloutHost.step !== 'building') return '';
  if (isQueuedBuilder(state, rollout, host.id)) return `only ${BUILDERS_MAX} hosts build at a time`;
  return whyNeeded(state, host, []) ?? whyOnlyVoter(state, host) ?? '';
}

/** Returns the hosts in the order in which they are updated: the leader comes last. */
function leaderLast(hosts: readonly RolloutHost[], leaderId: number): RolloutHost[] {
  return [...hosts.filter(({ hostId }) => hostId !== leaderId), ...hosts.filter(({ hostId }) => hostId === leaderId)];
}

/**
 * Estimates from the time of the update whether the host is in its soak time. Only the leader knows that exactly, by
 * its own clock. After a change of leaders, this estimate ends too early.
 */
function isSoaking(state: ClusterState, { spec }: Rollout, rolloutHost: RolloutHost, nowMs: number): boolean {
  // A host that is rolled back (`back`) has no soak time.
  if (rolloutHost.step !== 'updated' || rolloutHost.back === true) return false;
  return state.host(rolloutHost.hostId)?.reachable === false || nowMs < rolloutHost.sinceMs + spec.soakSeconds * 1000;
}

/** Returns why an active rollout does not start on another host. Empty if it can. */
function whyNoneBegins(state: ClusterState, rollout: Rollout, all: readonly RolloutHost[], nowMs: number): string {
  const soaking = new Set(all.filter((one) => isSoaking(state, rollout, one, nowMs)).map(({ hostId }) => hostId));
  const draining = all.filter(({ step }) => step === 'draining').map((one) => whyHostWaits(state, rollout, one));
  const drainBlocker = draining.find((why) => why !== '');
  if (drainBlocker !== undefined) return drainBlocker;
  // Only the leader knows when the pause between servers ends. Assume that it still lasts, because a server begins
  // immediately after it.
  const pauseMs = serverPauseMs(state, DEFAULT_LOOP_OPTIONS.directHosts);
  const next = nextTurn(state, rollout, 0, { lost: [], soaking, serverPauseMs: pauseMs });
  return 'why' in next ? next.why : '';
}

function whatItWaitsFor(state: ClusterState, rollout: Rollout, all: readonly RolloutHost[], nowMs: number): string {
  switch (rollout.state) {
    case 'planned': {
      const building = all.filter((one) => one.step === 'building' && state.host(one.hostId)?.reachable === true);
      return building.length > 0 ? whoBuilds(state, building) : 'a user has to start it';
    }
    case 'paused':
      return 'a user has to resume or abort it';
    case 'running':
    case 'stopping':
    case 'returning':
      return whyNoneBegins(state, rollout, all, nowMs);
    case 'done':
    case 'aborted':
      return '';
  }
}

/** A rollout with the number of its hosts by step. `nowMs`: the wall clock. */
export function rolloutView(state: ClusterState, rollout: Rollout, nowMs: number): RolloutView {
  const { hosts, ...shown } = rollout;
  const all = hostsOf(state, rollout);
  const steps: RolloutView['steps'] = {};
  for (const { step } of all) steps[step] = (steps[step] ?? 0) + 1;
  return { ...shown, total: hosts.length, steps, waitsFor: whatItWaitsFor(state, rollout, all, nowMs) };
}

/** Limits the placement searches for the view of a planned rollout, to the budget of this many passes of the leader. */
const PLAN_PASSES = 8;

/** Whether the caller may know of a VM. */
type MaySee = (vm: string) => boolean;

/**
 * Predicts which running VMs would migrate live and which would restart if the host rebooted now. Each placement search
 * is deducted from `effort`.
 */
function rebootImpact(
  state: ClusterState,
  { spec }: Rollout,
  { hostId }: RolloutHost,
  sees: MaySee,
  effort: Effort,
): RolloutHostView['guests'] {
  const guests: NonNullable<RolloutHostView['guests']> = { live: [], restart: [] };
  for (const vm of state.vmsOnHost(hostId)) {
    if (vm.power !== 'running' || vm.deleting || !sees(vm.name)) continue;
    // Only a rollout that drains hosts migrates VMs. Search for a new host as the drain would.
    const placement =
      spec.drainSeconds > 0 && liveObstacle(state, vm) === undefined ? relocate(state, vm, 'drain') : undefined;
    if (placement !== undefined) effort.searches -= 1;
    const isLive =
      placement !== undefined && 'host' in placement && liveObstacle(state, vm, placement.host) === undefined;
    guests[isLive ? 'live' : 'restart'].push(vm.name);
  }
  return { live: guests.live.sort(), restart: guests.restart.sort() };
}

/** Builds the view of one host of a rollout. In a plan, a host that would reboot also shows what happens to its VMs. */
function hostView(
  state: ClusterState,
  parent: Rollout,
  rolloutHost: RolloutHost,
  sees: MaySee,
  effort: Effort,
): RolloutHostView {
  // Drop the fields that are the rollout's own bookkeeping.
  const { kind, rollout, modifiedIndex, createdAtMs, token, drained, interrupted, vms, mayStop, yields, ...shown } =
    rolloutHost;
  const reachable = state.host(rolloutHost.hostId)?.reachable === true;
  const guests =
    parent.state === 'planned' && rolloutHost.way === 'reboot' && effort.searches > 0
      ? { guests: rebootImpact(state, parent, rolloutHost, sees, effort) }
      : {};
  return {
    ...shown,
    ...guests,
    reachable,
    waitsFor: isFinished(parent) ? '' : whyHostWaits(state, parent, rolloutHost),
  };
}

/** A rollout with its hosts, in the order of their turns. */
export function rolloutDetail(
  state: ClusterState,
  rollout: Rollout,
  leaderId: number,
  nowMs: number,
  sees: MaySee,
): RolloutDetail {
  const effort = { searches: PLAN_PASSES * searchesPerPass(state) };
  const hosts = leaderLast(hostsOf(state, rollout), leaderId).map((one) => hostView(state, rollout, one, sees, effort));
  return { ...rolloutView(state, rollout, nowMs), hosts };
}
