/**
 * Finds out whether a VM can change its host: in a drain, as the scheduler answers, and after its host's death, as the
 * forecast does. Both name only the first obstacle, so this file adds those that would come next.
 */

import type { VmFate } from '../api/forecast-routes.ts';
import type { Gap } from '../api/gap-routes.ts';
import type { Forecast } from '../forecast/forecast.ts';
import { liveObstacle } from '../machine/move/obstacles.ts';
import { newestReplica } from '../machine/snapshot/replicas.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { roughDuration } from '../model/duration.ts';
import { lacksOn } from '../model/needs/needs.ts';
import { STANDBY_WANTED } from '../model/standby/standby.ts';
import { isFenced, type Vm, vmVolumes } from '../model/vm/vm.ts';
import { cannotReplicateLive, namedHypervisor } from '../model/volume/pool.ts';
import { bindingPlaces } from '../model/volume/vm-data.ts';
import { DEFAULT_POOL } from '../model/volume/volume.ts';
import { relocate } from '../scheduler/relocation.ts';
import { type Finding, optionFix } from './fixes.ts';

const JOIN = 'No option closes this. Run `n3xctl token create`, and `n3xctl cluster join` on each further host.';

/** The gaps that cost both moves and failover, other than those of data. */
export function placementGaps(state: ClusterState, vm: Vm): Gap[] {
  const gaps: Omit<Gap, 'lacks'>[] = [];
  const { host } = vm.spec.placement;
  if (host !== undefined) {
    // An adoption pins a guest that its host starts by itself.
    const advice =
      vm.adoptedAt !== undefined &&
      vm.collection === undefined &&
      `First make sure that it is not in microvm.autostart of ${host}.`;
    const fix = optionFix(state, vm, { host: 'null' }, '--host any');
    gaps.push({ code: 'Pinned', message: `it may run only on ${host}`, ...fix, ...(advice && { advice }) });
  }
  if (state.hostCount === 1)
    gaps.push({ code: 'OneHost', message: 'the cluster has one host', advice: `${JOIN} A failover needs three.` });
  return gaps.map((one) => ({ ...one, lacks: ['moves', 'failover'] }));
}

/** What the other hosts lack for the VM, if each that takes VMs lacks something. */
export function needGaps(state: ClusterState, vm: Vm): Gap[] {
  const others = [...state.hosts()].filter(
    ({ id, cordonedSinceMs }) => id !== vm.assignment?.hostId && cordonedSinceMs === undefined,
  );
  if (!others.every((host) => lacksOn(host, vm) !== undefined)) return [];
  return others.slice(0, STANDBY_WANTED).flatMap((host) =>
    (lacksOn(host, vm) ?? []).map(({ why, wayOut, nix }) => ({
      code: 'HostLacks',
      lacks: ['moves', 'failover'],
      message: `${host.name} ${why}`,
      advice: `To close this, ${wayOut} on ${host.name}.`,
      ...(nix && { nix: { where: `the configuration of ${host.name}`, lines: [nix] } }),
    })),
  );
}

/** The VM as it would be without the obstacles that have their own gaps. */
function unbound(vm: Vm): Vm {
  const { host: _host, ...placement } = vm.spec.placement;
  const failover = vm.spec.failover === 'stay' ? 'off' : vm.spec.failover;
  const binding = bindingPlaces(vm);
  const dataPlaces = vm.dataPlaces?.filter((one) => !binding.includes(one));
  return { ...vm, dataPlaces, home: undefined, spec: { ...vm.spec, placement, failover } };
}

/** Whether a drain would move the VM. `isBlocked` says that another gap prevents that. */
export function movesOf(state: ClusterState, vm: Vm, isBlocked: boolean): Finding {
  const gaps: Omit<Gap, 'lacks'>[] = [];
  if (vm.spec.failover === 'stay') {
    const fix = optionFix(state, vm, { failover: '"off"' }, '--failover off');
    gaps.push({ code: 'Stays', message: 'it stays on its host, unless you run `vm migrate`', ...fix });
  }
  const isKnown = vm.assignment !== null && (vm.dataPlaces === undefined || vm.status.evaluated !== undefined);
  const found =
    isKnown && state.hostCount > 1 && vm.moving === undefined ? relocate(state, unbound(vm), 'drain') : undefined;
  if (found?.type === 'stuck' && needGaps(state, vm).length === 0) {
    const { reason, message, parts } = found;
    gaps.push({ code: reason, message: `it ${parts?.cause ?? message}`, advice: remedyText(parts?.remedy) });
  }
  if (isBlocked || gaps.length > 0)
    return { standing: { state: 'no', message: '' }, gaps: gaps.map((one) => ({ ...one, lacks: ['moves'] })) };
  if (!isKnown) return { standing: { state: 'unknown', message: vm.assignment ? 'not built' : 'no host' }, gaps: [] };
  const isLive = liveObstacle(state, vm, found?.type === 'to' ? found.host : undefined) === undefined;
  return { standing: { state: 'yes', message: isLive ? 'live' : 'offline' }, gaps: [] };
}

function remedyText(remedy: string | undefined): string {
  return `No option closes this${remedy ? `: ${remedy}` : ''}.`;
}

/** What the forecast says about the death of a VM's host. */
export interface Death {
  readonly quorum: Forecast['quorum'];
  readonly fate: VmFate;
}

/** The gaps in a VM's own settings and pools that keep it from failing over. */
function settingGaps(state: ClusterState, vm: Vm): Omit<Gap, 'lacks'>[] {
  const { spec } = vm;
  const host = state.host(vm.assignment?.hostId);
  const unmirrored = vmVolumes(vm).filter(({ mirror }) => mirror === undefined);
  // Places that become volumes get the default pool.
  const pools = [...unmirrored.map(({ pool }) => pool), ...(bindingPlaces(vm).length > 0 ? [DEFAULT_POOL] : [])];
  if (pools.length === 0 || spec.disposable === true) {
    const fix = optionFix(state, vm, { failover: '"restart"' }, '--failover restart');
    return isFenced(spec) ? [] : [{ code: 'FailoverOff', message: 'its failover is off', ...fix }];
  }
  const gaps: Omit<Gap, 'lacks'>[] = [];
  if (spec.maxLossSeconds === undefined || !isFenced(spec)) {
    const isOff = (spec.failover ?? 'restart') !== 'restart';
    const options = { ...(isOff && { failover: '"restart"' }), maxLoss: '"5min"' };
    const fix = optionFix(state, vm, options, `${isOff ? '--failover restart ' : ''}--max-loss 5min`);
    gaps.push({ code: 'NoMaxLoss', message: 'it has no limit for the writes that a failover may lose', ...fix });
  }
  const pool = host && pools.find((one) => cannotReplicateLive(host, one, namedHypervisor(spec)));
  if (pool !== undefined) {
    const advice =
      'No option of the VM closes this. It needs QEMU or cloud-hypervisor, or a pool on XFS, btrfs, ZFS or LVM thin, and `n3xctl volume move VOLUME --pool POOL`.';
    gaps.push({
      code: 'NoInstantSnapshots',
      message: `pool ${pool} of ${host?.name} cannot replicate a running VM`,
      advice,
    });
  }
  return gaps;
}

/** Why a VM that has all settings for it would not fail over now. */
function presentGap(state: ClusterState, vm: Vm, { reason, message, remedy }: VmFate): Omit<Gap, 'lacks'> {
  if (reason !== 'HasData' || vm.spec.maxLossSeconds === undefined || newestReplica(state, vm) !== undefined)
    return { code: reason, message: `it ${message}`, advice: remedyText(remedy) };
  const advice = `\`n3xctl vm show ${vm.name}\` shows how far it is.`;
  return { code: 'NoReplicaYet', message: vm.replication?.problem ?? 'it has no replica yet', advice };
}

/** Whether the VM would fail over. `death` is absent unless it should run, on a host that is up. */
export function failoverOf(state: ClusterState, vm: Vm, isBlocked: boolean, death: Death | undefined): Finding {
  const { maxLossSeconds } = vm.spec;
  if (death?.fate.outcome === 'moves') {
    const message =
      maxLossSeconds === undefined || vmVolumes(vm).length === 0
        ? ''
        : `loses up to ${roughDuration(maxLossSeconds * 1000)}`;
    return { standing: { state: 'yes', message }, gaps: [] };
  }
  const gaps = settingGaps(state, vm);
  if (death?.quorum.holds === false && state.hostCount > 1) {
    const message = `the cluster would lose its quorum with ${death.fate.from}`;
    gaps.push({
      code: 'NoQuorum',
      message,
      advice: state.hostCount < 3 ? JOIN : remedyText('keep three voters reachable'),
    });
  }
  if (!isBlocked && gaps.length === 0) {
    if (death === undefined) return { standing: { state: 'unknown', message: 'does not run' }, gaps: [] };
    gaps.push(presentGap(state, vm, death.fate));
  }
  return { standing: { state: 'no', message: '' }, gaps: gaps.map((one) => ({ ...one, lacks: ['failover'] })) };
}

/**
 * Joins the gaps of moves and of failover. The option `failover` has one value, so one gap must speak for both where both
 * would set it.
 */
export function joinedGaps(state: ClusterState, moves: readonly Gap[], failover: readonly Gap[]): Gap[] {
  const setting = failover.find(({ code }) => code === 'NoMaxLoss' || code === 'FailoverOff');
  if (setting === undefined) return [...moves, ...failover];
  const stays = moves.find(({ code }) => code === 'Stays');
  const advice = [
    state.hostCount < 3 && 'Wait with that until the cluster has three hosts.',
    stays && 'For moves alone, the failover `off` is enough.',
  ]
    .filter(Boolean)
    .join(' ');
  const joined = {
    ...setting,
    ...(stays && { lacks: [...stays.lacks, ...setting.lacks], message: stays.message }),
    ...(advice && { advice }),
  };
  return [...moves.filter((one) => one !== stays), ...failover.map((one) => (one === setting ? joined : one))];
}
