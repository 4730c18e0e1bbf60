/**
 * Sums up the resource usage of a place (a host, a zone or the whole cluster), and the placement rules of the VMs
 * there: anti-affinities, and limits on the number of VMs with a label. Labels are counted by project; see
 * `label-scope.ts`.
 */

import type { Device } from '../../model/device/device.ts';
import { claimedDevices } from '../../model/device/device-uses.ts';
import type { Resources } from '../../model/host/host.ts';
import type { Domain, LabelPair } from '../../model/placement/placement.ts';
import { reservedResources, type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { isElsewhere } from '../../model/volume/volume.ts';
import type { ImageIndexes } from './image-indexes.ts';
import { LabelCounts, type PlaceKey } from './label-counts.ts';
import { inProject, pairsInProject } from './label-scope.ts';
import type { SnapshotIndexes } from './snapshot-indexes.ts';
import type { UnusedData } from './unused-data.ts';

/** Protocol and port on a host, as in `tcp/8080`. */
export type PortKey = string;

const NO_PORTS: readonly PortKey[] = [];

/** The host ports of a VM, with their protocols. */
export function vmPorts(vm: Vm): readonly PortKey[] {
  const { source } = vm.spec;
  if (source.kind !== 'inline' || source.forwards.length === 0) return NO_PORTS;
  return vm.allocation.hostPorts.map((port, i) => `${source.forwards[i]?.protocol ?? 'tcp'}/${port}`);
}

/** Returns the keys of the resources that only one VM on a host can have: the VM's host ports and devices. */
export function exclusiveKeys(vm: Vm): readonly PortKey[] {
  const devices = claimedDevices(vm.spec);
  return devices.length === 0 ? vmPorts(vm) : [...vmPorts(vm), ...devices.map((name) => `device/${name}`)];
}

type Counts = Map<string, number>;

/** Adds `by` to a count. Tables are created on first use, because most places need few of them. */
function addCount(counts: Counts | undefined, key: string, by: number): Counts {
  const all = counts ?? new Map<string, number>();
  const next = (all.get(key) ?? 0) + by;
  if (next === 0) all.delete(key);
  else all.set(key, next);
  return all;
}

/** Where an {@link Occupancy} counts labels: in its own table, or in one shared by many places. */
export interface SharedLabelCounts {
  readonly counts: LabelCounts;
  readonly place: PlaceKey;
}

/**
 * Total usage by the VMs of one place. It can be layered on another `Occupancy`, its base. It then stores only the
 * differences, so that trying out a change costs no more than the change itself. The base must not change meanwhile.
 */
export class Occupancy implements Resources {
  /** Whether the place is a host or a zone. */
  readonly #per: Domain;
  readonly #base: Occupancy | undefined;
  #vcpu = 0;
  #memoryMib = 0;
  #stoppedVcpu = 0;
  #stoppedMib = 0;
  /**
   * Number of VMs here that have an anti-affinity, and number that have limits, both including the base. Most callers
   * need only these counts.
   */
  #antiAffinityVms = 0;
  #limitingVms = 0;
  /** MiB by pool of volumes that have not been created yet. */
  #disk: Counts | undefined;
  /** The VM that uses each host port or device. Null means that the VM that uses it in the base has left. */
  #ports: Map<PortKey, string | null> | undefined;
  readonly #labels: LabelCounts;
  readonly #place: PlaceKey;
  /** Number of VMs with an anti-affinity, by label. */
  #apart: Counts | undefined;
  /** By label and maximum: how many VMs set that limit. */
  #limits: Map<LabelPair, Map<number, number>> | undefined;

  constructor(per: Domain, base?: Occupancy, labels?: SharedLabelCounts) {
    this.#per = per;
    this.#base = base;
    this.#labels = labels?.counts ?? new LabelCounts();
    this.#place = labels?.place ?? 0;
    if (base === undefined) return;
    this.#vcpu = base.vcpu;
    this.#memoryMib = base.memoryMib;
    this.#stoppedVcpu = base.#stoppedVcpu;
    this.#stoppedMib = base.#stoppedMib;
    this.#antiAffinityVms = base.#antiAffinityVms;
    this.#limitingVms = base.#limitingVms;
  }

  get vcpu(): number {
    return this.#vcpu;
  }

  get memoryMib(): number {
    return this.#memoryMib;
  }

  /** The part of `vcpu` that stopped VMs hold. */
  get stoppedVcpu(): number {
    return this.#stoppedVcpu;
  }

  /** The part of `memoryMib` that stopped VMs hold. */
  get stoppedMib(): number {
    return this.#stoppedMib;
  }

  /** MiB that these VMs' volumes will use in a pool once they are created. */
  disk(pool: string): number {
    return (this.#disk?.get(pool) ?? 0) + (this.#base?.disk(pool) ?? 0);
  }

  /** Name of the VM that uses a port. */
  portUser(port: PortKey): string | undefined {
    const own = this.#ports?.get(port);
    if (own !== undefined) return own ?? undefined;
    return this.#base?.portUser(port);
  }

  /** Name of the VM that claims a device. */
  deviceUser(name: string): string | undefined {
    return this.portUser(`device/${name}`);
  }

  /** Number of VMs with a label. */
  count(pair: LabelPair): number {
    const here = this.#labels.count(pair, this.#place);
    return this.#base === undefined ? here : here + this.#base.count(pair);
  }

  /** Whether any VM has an anti-affinity. A cheap check that saves asking for each label on most hosts. */
  get keepsApart(): boolean {
    return this.#antiAffinityVms > 0;
  }

  /** Whether any VM sets a limit. */
  get hasLimits(): boolean {
    return this.#limitingVms > 0;
  }

  /** Number of VMs with an anti-affinity to this label. */
  keepApart(pair: LabelPair): number {
    const here = this.#apart?.get(pair) ?? 0;
    return this.#base === undefined ? here : here + this.#base.keepApart(pair);
  }

  /** The lowest limit that VMs here set for a label; infinity without one. */
  limit(pair: LabelPair): number {
    let least = Number.POSITIVE_INFINITY;
    for (const max of this.#limits?.get(pair)?.keys() ?? []) {
      if (max < least && this.#limitCount(pair, max) > 0) least = max;
    }
    for (let layer = this.#base; layer !== undefined; layer = layer.#base) {
      for (const max of layer.#limits?.get(pair)?.keys() ?? []) {
        if (max < least && this.#limitCount(pair, max) > 0) least = max;
      }
    }
    return least;
  }

  /** Number of VMs here, including the base, that set the limit `max` for a label. */
  #limitCount(pair: LabelPair, max: number): number {
    const here = this.#limits?.get(pair)?.get(max) ?? 0;
    return this.#base === undefined ? here : here + this.#base.#limitCount(pair, max);
  }

  /** Adds a VM. */
  add(vm: Vm): void {
    this.#change(vm, 1);
    // Host ports matter per host only. In a zone many VMs share the same one.
    if (this.#per !== 'host') return;
    for (const port of exclusiveKeys(vm)) this.#setPortUser(port, vm.name);
  }

  /** Removes a VM. */
  remove(vm: Vm): void {
    this.#change(vm, -1);
    if (this.#per !== 'host') return;
    for (const port of exclusiveKeys(vm)) {
      if (this.#base === undefined) this.#ports?.delete(port);
      else this.#setPortUser(port, null);
    }
  }

  #setPortUser(port: PortKey, user: string | null): void {
    this.#ports ??= new Map();
    this.#ports.set(port, user);
  }

  #change(vm: Vm, by: 1 | -1): void {
    const { spec } = vm;
    const { vcpu, memoryMib } = reservedResources(vm);
    this.#vcpu += by * vcpu;
    this.#memoryMib += by * memoryMib;
    if (vm.power === 'stopped') {
      this.#stoppedVcpu += by * vcpu;
      this.#stoppedMib += by * memoryMib;
    }
    // Only volumes that do not exist yet count here. An existing one uses space with or without its VM, so
    // `Loads.stored` counts it.
    if (this.#per === 'host') {
      for (const { created, pool, sizeMib } of vmVolumes(vm)) {
        if (!created) this.#disk = addCount(this.#disk, pool, by * sizeMib);
      }
    }
    for (const pair of pairsInProject(vm)) this.#labels.add(pair, this.#place, by);
    if (this.#per === 'host' && spec.placement.apart !== undefined) {
      this.#antiAffinityVms += by;
      for (const pair of spec.placement.apart) this.#apart = addCount(this.#apart, inProject(vm, pair), by);
    }
    if (spec.placement.limits === undefined) return;
    this.#limitingVms += by;
    this.#limits ??= new Map();
    for (const { label: plain, per, max } of spec.placement.limits) {
      if (per !== this.#per) continue;
      const label = inProject(vm, plain);
      const countByMax = this.#limits.get(label) ?? new Map<number, number>();
      const next = (countByMax.get(max) ?? 0) + by;
      if (next === 0) countByMax.delete(max);
      else countByMax.set(max, next);
      if (countByMax.size === 0) this.#limits.delete(label);
      else this.#limits.set(label, countByMax);
    }
  }

  /** The content of this object in a comparable form, equal for the same VMs. Excludes the base. */
  summary(): string {
    const sorted = (entries: Iterable<readonly [string, unknown]> = []) =>
      [...entries].sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0));
    const limits = [...(this.#limits ?? [])].map(
      ([pair, asked]) => [pair, [...asked].sort(([a], [b]) => a - b)] as const,
    );
    const { vcpu, memoryMib } = this;
    const labels = sorted(this.#labels.of(this.#place));
    const parts = [sorted(this.#ports), sorted(this.#disk), labels, sorted(this.#apart), sorted(limits)];
    return JSON.stringify([vcpu, memoryMib, this.#stoppedVcpu, this.#stoppedMib, ...parts]);
  }
}

/** Resource usage everywhere. */
export interface Loads {
  /** Usage of a host. */
  of(hostId: number): Occupancy;
  /** Usage of all hosts of a zone. */
  zone(name: string): Occupancy;
  /** Number of assigned VMs with a label. */
  placed(pair: LabelPair): number;
  /**
   * MiB used in a pool of a host: by volumes, by old copies after a move, and reserved for volumes on their way there.
   */
  stored(hostId: number, pool: string): number;
  /** The data in snapshots. */
  readonly snapshots: Pick<SnapshotIndexes, 'keptMib' | 'mibToCopy'>;
  /** The data in images. */
  readonly images: Pick<ImageIndexes, 'mib'>;
  /** The data that no VM uses. */
  readonly unused: Pick<UnusedData, 'in'>;
  /** The devices, by name. */
  readonly devices: ReadonlyMap<string, Device>;
}

/** Resource usage without this VM, on both its current host (`current`) and the target of its move (`moveTarget`). */
export function withoutVm(
  loads: Loads,
  vm: Vm,
  current: { readonly hostId: number; readonly zone: string },
  moveTarget?: { readonly hostId: number; readonly zone: string },
): Loads {
  const withoutCurrent = withoutVms(loads, current.hostId, current.zone, [vm]);
  if (moveTarget === undefined) return withoutCurrent;
  const withoutBoth = withoutVms(withoutCurrent, moveTarget.hostId, moveTarget.zone, [vm]);
  return {
    of: (id) => withoutBoth.of(id),
    zone: (name) => withoutBoth.zone(name),
    stored: (id, pool) => loads.stored(id, pool) - (id === moveTarget.hostId ? incomingMib(vm, id, pool) : 0),
    placed: (pair) => withoutCurrent.placed(pair),
    snapshots: loads.snapshots,
    images: loads.images,
    unused: loads.unused,
    devices: loads.devices,
  };
}

/** MiB reserved in a pool for the volumes of a VM that is moving to a host. */
function incomingMib(vm: Vm, hostId: number, pool: string): number {
  let mib = 0;
  for (const volume of vmVolumes(vm)) if (volume.pool === pool && isElsewhere(volume, hostId)) mib += volume.sizeMib;
  return mib;
}

/** Resource usage as if some more VMs were on one host. */
export function withVms(loads: Loads, hostId: number, zone: string, vms: readonly Vm[]): Loads {
  const host = new Occupancy('host', loads.of(hostId));
  const inZone = new Occupancy('zone', loads.zone(zone));
  for (const vm of vms) {
    host.add(vm);
    inZone.add(vm);
  }
  return {
    of: (id) => (id === hostId ? host : loads.of(id)),
    zone: (name) => (name === zone ? inZone : loads.zone(name)),
    stored: (id, pool) => {
      const coming = id === hostId ? vms.reduce((sum, vm) => sum + incomingMib(vm, id, pool), 0) : 0;
      return loads.stored(id, pool) + coming;
    },
    snapshots: loads.snapshots,
    images: loads.images,
    unused: loads.unused,
    devices: loads.devices,
    placed: (pair) => loads.placed(pair) + vms.filter((vm) => pairsInProject(vm).includes(pair)).length,
  };
}

/** Resource usage as if some VMs were not on their host. */
export function withoutVms(loads: Loads, hostId: number, zone: string, vms: readonly Vm[]): Loads {
  const host = new Occupancy('host', loads.of(hostId));
  const inZone = new Occupancy('zone', loads.zone(zone));
  for (const vm of vms) {
    host.remove(vm);
    inZone.remove(vm);
  }
  return {
    of: (id) => (id === hostId ? host : loads.of(id)),
    zone: (name) => (name === zone ? inZone : loads.zone(name)),
    stored: (id, pool) => loads.stored(id, pool),
    snapshots: loads.snapshots,
    images: loads.images,
    unused: loads.unused,
    devices: loads.devices,
    placed: (pair) => loads.placed(pair) - vms.filter((vm) => pairsInProject(vm).includes(pair)).length,
  };
}
