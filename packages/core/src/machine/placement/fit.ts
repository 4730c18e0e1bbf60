/**
 * The hard rules of placement: the conditions that a host must meet to take a VM. The scheduler uses them to choose a
 * host. `apply` checks them again and refuses any decision that breaks one, whatever the scheduler believed.
 */

import { mappingOn, usedDevices } from '../../model/device/device-uses.ts';
import { type Host, type HostFacts, hostCapacity, hostLabels, hostZone, NETWORKS } from '../../model/host/host.ts';
import { type QemuProblem, qemuProblem } from '../../model/host/qemu.ts';
import { canTakeOver, type TakeOverObstacle, takeOverObstacle } from '../../model/mirror/mirror.ts';
import type { Labels } from '../../model/names.ts';
import { lacksOn } from '../../model/needs/needs.ts';
import type { Lack } from '../../model/needs/setup.ts';
import { bridgeProblem } from '../../model/network/bridge.ts';
import { type LinkProblem, trunkProblem } from '../../model/network/trunk.ts';
import { isConnected } from '../../model/network/vm-address.ts';
import { cpuProblem } from '../../model/placement/cpu-choice.ts';
import { missingEmulation, offersSystem } from '../../model/placement/emulation.ts';
import { type Domain, hasPair, type LabelPair, labelPairs } from '../../model/placement/placement.ts';
import { isIdle } from '../../model/placement/reservation.ts';
import { parseAttribute } from '../../model/vm/flake-attribute.ts';
import { bootOf, isFenced, isPrebuilt, type Vm, vmResources, vmVolumes } from '../../model/vm/vm.ts';
import {
  cannotReplicateLive,
  isPoolVolatile,
  namedHypervisor,
  poolAbilities,
  poolCapacity,
  poolFailure,
  poolHealth,
  poolNames,
  VOLATILE_TEXT,
} from '../../model/volume/pool.ts';
import { isHostBound, needsNoHostData } from '../../model/volume/vm-data.ts';
import { isElsewhere } from '../../model/volume/volume.ts';
import { inProject, pairsInProject } from '../state/label-scope.ts';
import { type Loads, type Occupancy, type PortKey, vmPorts } from '../state/occupancy.ts';
import type { UnusedImage } from '../state/unused-data.ts';
import { assignedMib, snapshotCopiesMib } from '../volume/room.ts';

/** A lack of vCPUs or of memory. Memory is in MiB. */
interface Shortage {
  readonly needed: number;
  readonly free: number;
  readonly capacity: number;
  /** The amount that stopped VMs hold. */
  readonly stopped: number;
}

/** A rule that excludes a host for a VM. */
export type Misfit =
  // The VM may run only on the host `to`.
  | { readonly rule: 'pinned'; readonly to: string }
  | { readonly rule: 'joining' }
  | { readonly rule: 'leaving' }
  | { readonly rule: 'unreachable' }
  | { readonly rule: 'restarting' }
  | { readonly rule: 'cordoned' }
  // The host has not reported its resources yet.
  | { readonly rule: 'unreported' }
  /** Another cluster or another host left a microVM with the same name there. */
  | { readonly rule: 'taken'; readonly name: string }
  /** Its fencing watchdog cannot be armed, so nothing may run there under a lease. */
  | { readonly rule: 'fence'; readonly why: string }
  | { readonly rule: 'labels'; readonly missing: readonly string[] }
  // The host has another architecture. `emulation` is `lacking` if the host cannot emulate the VM's, and `unasked` if
  // it could but the VM does not allow it.
  | {
      readonly rule: 'system';
      readonly needed: string;
      readonly has: string;
      readonly emulation?: 'lacking' | 'unasked';
    }
  | { readonly rule: 'features'; readonly missing: readonly string[] }
  /** The device is not mapped there. */
  | { readonly rule: 'device'; readonly device: string }
  /**
   * The VM `usedBy` has the device. With `isLeaving`, that VM has lost it in the log, but its process may still have
   * it.
   */
  | { readonly rule: 'claim'; readonly device: string; readonly usedBy: string; readonly isLeaving: boolean }
  /** It lacks the programs, the trunk or the bridge for an interface of the VM. A plain bridge has no `network`. */
  | ({ readonly rule: 'network'; readonly network?: string } & LinkProblem)
  /** It lacks something that the guest's own configuration relies on. */
  | { readonly rule: 'needs'; readonly lacks: readonly Lack[] }
  /** It lacks a program or the firmware for an image-based VM, or the CPU that a VM has chosen. */
  | ({ readonly rule: 'qemu' } & QemuProblem)
  | ({ readonly rule: 'vcpu' } & Shortage)
  | ({ readonly rule: 'memory' } & Shortage)
  /**
   * The VM's data is on the host `on`. `volume` is empty for data that n3x does not manage. For a mirrored volume,
   * `gap` says why this host cannot open it. `others` counts the further volumes of which the same is true.
   */
  | {
      readonly rule: 'data';
      readonly volume: string;
      readonly on: string;
      readonly gap?: TakeOverObstacle;
      others?: number;
    }
  /** The host lacks the pool, or cannot use it because of `failure`. */
  | { readonly rule: 'pool'; readonly pool: string; readonly has: readonly string[]; readonly failure?: string }
  /** The VM has a limit for lost data, and would get no replicas in this pool. */
  | { readonly rule: 'snapshots'; readonly pool: string; readonly backend: string }
  // The pool has too little space. Sizes are in MiB.
  | {
      readonly rule: 'disk';
      readonly pool: string;
      readonly needed: number;
      /** The part of `needed` that is for full copies of snapshots. Absent when there are none. */
      readonly copies?: number;
      /** The data in the pool that no VM uses. Absent when there is none. */
      readonly unused?: readonly UnusedImage[];
      readonly free: number;
      readonly capacity: number;
    }
  /** An anti-affinity is broken. `asked` is true if this VM has the rule, and false if a VM on the host has it. */
  | { readonly rule: 'apart'; readonly label: string; readonly asked: boolean }
  // The VM must share a host with a VM that has this label, and the host has none.
  | { readonly rule: 'near'; readonly label: string }
  // The host or its zone (`per`) would have more than `max` VMs with this label.
  | {
      readonly rule: 'limit';
      readonly label: string;
      readonly per: Domain;
      readonly max: number;
      readonly zone: string;
    }
  | { readonly rule: 'hostPort'; readonly port: string; readonly usedBy: string };

const NO_MISFITS: readonly Misfit[] = [];

/** The requirements of a VM, computed once and then compared with many hosts. */
export interface Needs {
  readonly vm: Vm;
  readonly vcpu: number;
  readonly memoryMib: number;
  /** Whether the VM reserves no vCPUs or memory. A host then only needs enough total capacity. */
  readonly isIdle: boolean;
  /** Whether it may run only under a lease. */
  readonly isFenced: boolean;
  readonly requireLabels: readonly (readonly [key: string, value: string])[];
  /** Its labels as other VMs count them, in the order of {@link labelPairs}. */
  readonly pairs: readonly LabelPair[];
  /** The labels that it has an anti-affinity to, each as written in the spec and as scoped to its project. */
  readonly apart: readonly (readonly [label: LabelPair, scoped: LabelPair])[];
  /** The labels of the VMs that it must share a host with, in the same form as `apart`. */
  readonly near: readonly (readonly [label: LabelPair, scoped: LabelPair])[];
  readonly ports: readonly PortKey[];
  readonly devices: readonly string[];
  /** Whether it has data, or will have data, that is tied to a host. */
  readonly hasData: boolean;
  /** The host whose own configuration has it. With microvm.nix, it would run there whatever that host's capacity is. */
  readonly builtBy: string | undefined;
}

/** The requirements of a VM. */
export function needsOf(vm: Vm): Needs {
  const { requireLabels, apart, near } = vm.spec.placement;
  const { vcpu, memoryMib } = vmResources(vm);
  const { source } = vm.spec;
  // One object literal, and no lists for absent rules: this runs for every VM that is placed.
  return {
    vm,
    vcpu,
    memoryMib,
    isIdle: isIdle(vm),
    isFenced: isFenced(vm.spec),
    requireLabels: isEmpty(requireLabels) ? NO_PAIRS : Object.entries(requireLabels),
    pairs: pairsInProject(vm),
    apart: apart === undefined ? NO_PAIRS : withProjectScope(vm, apart),
    near: near === undefined ? NO_PAIRS : withProjectScope(vm, near),
    ports: vmPorts(vm),
    devices: usedDevices(vm.spec),
    hasData: vm.home !== undefined || vmVolumes(vm).length > 0,
    builtBy: source.kind === 'flake' && isPrebuilt(source) ? parseAttribute(source.attribute).configuration : undefined,
  };
}

const NO_PAIRS: readonly (readonly [string, string])[] = [];

function isEmpty(labels: Labels): boolean {
  for (const _ in labels) return false;
  return true;
}

function withProjectScope(vm: Vm, labels: readonly LabelPair[]): (readonly [LabelPair, LabelPair])[] {
  return labels.map((label) => [label, inProject(vm, label)]);
}

/** The misfits found so far, or undefined for none. Each check takes this list and returns it extended. */
type MisfitList = Misfit[] | undefined;

/** Appends a misfit to the list. The list is created only when needed, so that hosts that fit allocate nothing. */
function addMisfit(found: MisfitList, misfit: Misfit): Misfit[] {
  if (found === undefined) return [misfit];
  found.push(misfit);
  return found;
}

const NO_PROGRAMS: LinkProblem = {
  why: 'it lacks ip, bridge, nft or dnsmasq, or its n3xd may not create links',
  wayOut: 'install iproute2, nftables and dnsmasq, and restart n3xd with CAP_NET_ADMIN',
};

/** The misfit for the first bridge or network of the VM that a host cannot connect it to. */
function networkMisfit({ spec: { source }, allocation: { addresses } }: Vm, facts: HostFacts): Misfit | undefined {
  const { features, trunk, bridges, blockedNetworks } = facts;
  if (source.kind === 'inline') {
    for (const one of source.interfaces) {
      const problem = one.type === 'bridge' ? bridgeProblem(bridges, one.bridge) : undefined;
      if (problem !== undefined) return { rule: 'network', ...problem };
    }
  }
  if (addresses === undefined) return undefined;
  for (const given of addresses) {
    if (!isConnected(given)) continue;
    const { network, mtu = 0, vlan, bridge } = given;
    if (!features.includes(NETWORKS)) return { rule: 'network', network, ...NO_PROGRAMS };
    const missingBridge = bridge === undefined ? undefined : bridgeProblem(bridges ?? [], bridge);
    const blocked = blockedNetworks?.find((one) => one.network === network);
    const problem = vlan === undefined ? (missingBridge ?? blocked) : trunkProblem(trunk, vlan, mtu);
    if (problem !== undefined) return { rule: 'network', network, ...problem };
  }
  return undefined;
}

/** Whether the host must stay empty: a user has been told that it is drained, or has asked to evacuate it. */
export function isEmptied({ drain }: Host): boolean {
  return drain?.mode === 'evacuate' || drain?.outcome === 'drained';
}

/** Whether the VM did not come up after it had left this host. A cordon does not keep it out. */
export function isGoingBackTo({ wayBack, failedOn }: Vm, host: Host): boolean {
  return wayBack?.hostId === host.id && failedOn?.generation === wayBack.generation && !isEmptied(host);
}

/** Rules about the host itself, independent of the VMs on it. */
function hostMisfits({ vm, isFenced, requireLabels }: Needs, host: Host): MisfitList {
  let found: MisfitList;
  if (host.membership === 'leaving') found = addMisfit(found, { rule: 'leaving' });
  if (host.membership === 'joining') found = addMisfit(found, { rule: 'joining' });
  if (!host.reachable) found = addMisfit(found, { rule: 'unreachable' });
  // A VM assigned just before n3xd stops would wait for as long as the restart may take.
  else if (host.restarting !== undefined || host.shutdownIndex !== undefined)
    found = addMisfit(found, { rule: 'restarting' });
  if (host.cordonedSinceMs !== undefined && !isGoingBackTo(vm, host)) found = addMisfit(found, { rule: 'cordoned' });
  if (requireLabels.length > 0) {
    const labels = hostLabels(host);
    const has = (key: string, value: string) => Object.hasOwn(labels, key) && labels[key] === value;
    const missing = requireLabels.filter(([key, value]) => !has(key, value)).map(([key, value]) => `${key}=${value}`);
    if (missing.length > 0) found = addMisfit(found, { rule: 'labels', missing });
  }
  const { facts } = host;
  if (facts === undefined) return addMisfit(found, { rule: 'unreported' });
  if (facts.others?.vms.includes(vm.name) === true) found = addMisfit(found, { rule: 'taken', name: vm.name });
  if (isFenced && facts.fence?.works !== true) {
    found = addMisfit(found, { rule: 'fence', why: facts.fence?.message ?? 'it has not been tested yet' });
  }
  const network = networkMisfit(vm, facts);
  if (network !== undefined) found = addMisfit(found, network);
  const lacks = lacksOn(host, vm);
  if (lacks !== undefined) found = addMisfit(found, { rule: 'needs', lacks });
  const boot = bootOf(vm.spec.source);
  const qemu = (boot && qemuProblem(facts.qemu, boot, vm.identity)) ?? cpuProblem(facts.processor, vm.spec.cpu);
  if (qemu !== undefined) found = addMisfit(found, { rule: 'qemu', ...qemu });
  const { system, features } = vm.spec.placement;
  if (system !== undefined && !offersSystem(vm.spec.placement, facts)) {
    const emulation = missingEmulation(vm.spec, facts);
    found = addMisfit(found, { rule: 'system', needed: system, has: facts.system, ...(emulation && { emulation }) });
  }
  if (features === undefined) return found;
  const lacking = features.filter((feature) => !facts.features.includes(feature));
  return lacking.length === 0 ? found : addMisfit(found, { rule: 'features', missing: lacking });
}

/** The space in MiB that a VM needs in each pool of a host: for its volumes, and for full copies of their snapshots. */
type PoolNeeds = Map<string, { mib: number; copies: number }>;

/**
 * Checks the rules about where the VM's data is. Adds the space for volumes that the host does not have yet to
 * `needed`.
 */
function dataMisfits(vm: Vm, host: Host, loads: Loads, needed: PoolNeeds, foundSoFar: MisfitList): MisfitList {
  let found = foundSoFar;
  const mayDropData = needsNoHostData(vm);
  // `home` is the host that may hold data of the VM outside its volumes.
  if (vm.home !== undefined && vm.home.hostId !== host.id && isHostBound(vm)) {
    found = addMisfit(found, { rule: 'data', volume: '', on: vm.home.host });
  }
  // A host that gets the replicas of a VM has already reserved space for its volumes.
  const hasReservedSpace = vm.replication?.hostIds.includes(host.id) === true;
  for (const volume of vmVolumes(vm)) {
    const { name, pool, place, sizeMib, created } = volume;
    if (created && canTakeOver(volume, host)) continue;
    // A VM that has a host can only be moved off it, and a move copies its volumes, unless they are mirrored.
    const isCopied = volume.mirror === undefined && place !== undefined && place.hostId === vm.assignment?.hostId;
    const comes = mayDropData || isCopied;
    if (isElsewhere(volume, host.id) && !comes) {
      const gap = takeOverObstacle(volume, host);
      const on = place?.host ?? 'no host';
      const last = found?.at(-1);
      if (last?.rule === 'data' && last.volume !== '' && last.on === on && last.gap === gap)
        last.others = (last.others ?? 0) + 1;
      else found = addMisfit(found, { rule: 'data', volume: name, on, ...(gap && { gap }) });
      continue;
    }
    if (created && place?.hostId === host.id) continue;
    const sum = needed.get(pool) ?? { mib: 0, copies: 0 };
    if (!created || !hasReservedSpace) sum.mib += sizeMib;
    if (created && !mayDropData) sum.copies += snapshotCopiesMib(loads, host, volume);
    if (sum.mib + sum.copies > 0 || poolFailure(host, pool) !== undefined) needed.set(pool, sum);
  }
  return found;
}

/**
 * Adds a misfit if a volume would come into a pool that cannot replicate it. For VMs with a limit on lost data
 * (`--max-loss`).
 */
function replicaMisfits(vm: Vm, host: Host, found: MisfitList): MisfitList {
  // The VM may run with volumes that are on the host already: that is better than not running.
  const incoming = vmVolumes(vm).filter(({ created, place }) => !created || place?.hostId !== host.id);
  const pool = incoming.find(
    ({ pool, fsType }) => fsType !== 'folder' && cannotReplicateLive(host, pool, namedHypervisor(vm.spec)),
  )?.pool;
  if (pool === undefined) return found;
  return addMisfit(found, { rule: 'snapshots', pool, backend: poolAbilities(host, pool)?.backend ?? '' });
}

/** Checks the pools of the host: each must exist, work, and have the needed space. */
function poolMisfits(vm: Vm, needed: PoolNeeds, host: Host, loads: Loads, foundSoFar: MisfitList): MisfitList {
  let found = foundSoFar;
  for (const [pool, { mib, copies }] of needed) {
    const volatile = isPoolVolatile(host, pool) && vm.spec.disposable !== true ? VOLATILE_TEXT : undefined;
    const refusal = mib > 0 ? (poolHealth(host, pool)?.refusal ?? volatile) : undefined;
    const failure = poolFailure(host, pool)?.message ?? refusal;
    const capacity = poolCapacity(host, pool);
    if (capacity === undefined || failure !== undefined) {
      found = addMisfit(found, { rule: 'pool', pool, has: poolNames(host), ...(failure !== undefined && { failure }) });
      continue;
    }
    const free = capacity - assignedMib(loads, host, pool);
    if (mib + copies <= free) continue;
    const unused = loads.unused.in(host.id, pool);
    const parts = { ...(copies > 0 && { copies }), ...(unused.length > 0 && { unused }) };
    found = addMisfit(found, { rule: 'disk', pool, needed: mib + copies, free, capacity, ...parts });
  }
  return found;
}

/**
 * Checks the limits on the number of VMs with a label on one host or in one zone: the VM's own limits, and the limits
 * of VMs already there.
 */
function limitMisfits(
  { vm, pairs }: Needs,
  occupancy: Occupancy,
  per: Domain,
  zone: string,
  found: MisfitList,
): MisfitList {
  const { labels, placement } = vm.spec;
  if (placement.limits === undefined && !occupancy.hasLimits) return found;
  const exceededLimits = new Map<string, number>();
  const recordExceeded = (label: string, max: number): void => {
    exceededLimits.set(label, Math.min(max, exceededLimits.get(label) ?? max));
  };
  for (const limit of placement.limits ?? []) {
    if (limit.per !== per) continue;
    const countWithVm = occupancy.count(inProject(vm, limit.label)) + (hasPair(labels, limit.label) ? 1 : 0);
    if (countWithVm > limit.max) recordExceeded(limit.label, limit.max);
  }
  pairs.forEach((pair, at) => {
    const max = occupancy.limit(pair);
    if (max !== Number.POSITIVE_INFINITY && occupancy.count(pair) + 1 > max)
      recordExceeded(labelPairs(labels)[at] ?? pair, max);
  });
  let all = found;
  for (const [label, max] of exceededLimits) all = addMisfit(all, { rule: 'limit', label, per, max, zone });
  return all;
}

/** Rules about other VMs on the host and in its zone. */
function neighbourMisfits(needs: Needs, host: Host, loads: Loads, load: Occupancy, foundSoFar: MisfitList): MisfitList {
  const { vm, pairs, apart, near, ports } = needs;
  const { labels } = vm.spec;
  let found = foundSoFar;
  for (const [label, scoped] of apart) {
    if (load.count(scoped) > 0) found = addMisfit(found, { rule: 'apart', label, asked: true });
  }
  if (load.keepsApart) {
    pairs.forEach((pair, at) => {
      if (load.keepApart(pair) === 0) return;
      found = addMisfit(found, { rule: 'apart', label: labelPairs(labels)[at] ?? pair, asked: false });
    });
  }
  for (const [label, scoped] of near) {
    // The first VM with a label may go anywhere, although it must be near VMs with that same label.
    if (load.count(scoped) > 0 || (hasPair(labels, label) && loads.placed(scoped) === 0)) continue;
    found = addMisfit(found, { rule: 'near', label });
  }
  found = limitMisfits(needs, load, 'host', '', found);
  const zone = hostZone(host);
  found = limitMisfits(needs, loads.zone(zone), 'zone', zone, found);
  for (const port of ports) {
    const usedBy = load.portUser(port);
    if (usedBy !== undefined && usedBy !== vm.name) found = addMisfit(found, { rule: 'hostPort', port, usedBy });
  }
  return found;
}

/** The misfit if the host lacks the device, or another VM has it or has not released it yet. */
function deviceMisfit(vm: Vm, device: string, host: Host, loads: Loads, load: Occupancy): Misfit | undefined {
  const known = loads.devices.get(device);
  if (mappingOn(known, host.name) === undefined) return { rule: 'device', device };
  const holder = load.deviceUser(device);
  if (holder !== undefined && holder !== vm.name) return { rule: 'claim', device, usedBy: holder, isLeaving: false };
  const former = known?.formerClaims.find(({ hostId, uid }) => hostId === host.id && uid !== vm.uid);
  return former && { rule: 'claim', device, usedBy: former.vm, isLeaving: true };
}

function capacityMisfits(
  needs: Needs,
  host: Host,
  load: Occupancy,
  before: Misfit[] | undefined,
): Misfit[] | undefined {
  const { vcpu, memoryMib } = needs;
  let found = before;
  const capacity = hostCapacity(host);
  const freeVcpu = capacity.vcpu - load.vcpu;
  const freeMemory = capacity.memoryMib - load.memoryMib;
  // `isIdle` means that the VM reserves nothing, so only the host's total capacity matters.
  if (vcpu > (needs.isIdle ? capacity.vcpu : freeVcpu)) {
    const stopped = load.stoppedVcpu;
    found = addMisfit(found, { rule: 'vcpu', needed: vcpu, free: freeVcpu, capacity: capacity.vcpu, stopped });
  }
  if (memoryMib > (needs.isIdle ? capacity.memoryMib : freeMemory)) {
    const stopped = load.stoppedMib;
    found = addMisfit(found, {
      rule: 'memory',
      needed: memoryMib,
      free: freeMemory,
      capacity: capacity.memoryMib,
      stopped,
    });
  }
  return found;
}

/** Like {@link misfits}, for a VM that is compared with many hosts. `load` is the resource usage of the host. */
export function misfitsOf(needs: Needs, host: Host, loads: Loads, load: Occupancy): readonly Misfit[] {
  const { vm } = needs;
  const { host: pinnedTo } = vm.spec.placement;
  // For a VM that may run on one host only, further reasons on other hosts are just noise.
  if (pinnedTo !== undefined && pinnedTo !== host.name) return [{ rule: 'pinned', to: pinnedTo }];
  let found = hostMisfits(needs, host);
  if (host.facts === undefined) return found ?? NO_MISFITS;
  if (needs.builtBy !== host.name) found = capacityMisfits(needs, host, load, found);
  for (const device of needs.devices) {
    const misfit = deviceMisfit(vm, device, host, loads, load);
    if (misfit !== undefined) found = addMisfit(found, misfit);
  }
  if (needs.hasData) {
    const needed: PoolNeeds = new Map();
    found = dataMisfits(vm, host, loads, needed, found);
    if (vm.spec.maxLossSeconds !== undefined) found = replicaMisfits(vm, host, found);
    if (needed.size > 0) found = poolMisfits(vm, needed, host, loads, found);
  }
  return neighbourMisfits(needs, host, loads, load, found) ?? NO_MISFITS;
}

/** Every rule that keeps `vm` off `host`. `loads` is the resource usage without `vm` itself. Empty when it fits. */
export function misfits(vm: Vm, host: Host, loads: Loads): readonly Misfit[] {
  return misfitsOf(needsOf(vm), host, loads, loads.of(host.id));
}

/** Rules that stay broken even if other VMs leave the host. */
const LASTING_RULES: ReadonlySet<Misfit['rule']> = new Set<Misfit['rule']>([
  'pinned',
  'joining',
  'leaving',
  'unreachable',
  'cordoned',
  'unreported',
  'fence',
  'labels',
  'system',
  'features',
  'device',
  'qemu',
  'needs',
  'near',
  'data',
  'pool',
  'snapshots',
  // Volumes stay on the host when their VM is preempted.
  'disk',
]);

/** Whether the rule stays broken whichever VMs leave the host. */
export function isLasting({ rule }: Misfit): boolean {
  return LASTING_RULES.has(rule);
}
