/**
 * Indexes over the VMs for the scheduler and `apply`: VMs and resource usage by host, used ports and allocations,
 * pending VMs, and the space in pools. They are updated with every change and never stored, since they can be derived
 * from the state. A method with `by` adds its object to the indexes for 1, and removes it for -1.
 */

import type { Device } from '../../model/device/device.ts';
import type { Image } from '../../model/image/image.ts';
import { moveTargetId, preemptedBy } from '../../model/move/move.ts';
import { ownedAddresses } from '../../model/network/allocated-texts.ts';
import type { LabelPair } from '../../model/placement/placement.ts';
import { isAtRest } from '../../model/placement/reservation.ts';
import type { Snapshot } from '../../model/snapshot/snapshot.ts';
import { predecessorNames } from '../../model/start-order/start-order.ts';
import { isFenced, type Vm, vmPriority, vmVolumes } from '../../model/vm/vm.ts';
import { awaitsLookup } from '../../model/vm/vm-pins.ts';
import { isElsewhere, type StoredVolume, type VmVolume } from '../../model/volume/volume.ts';
import { ClaimIndex } from './claim-index.ts';
import { ImageIndexes } from './image-indexes.ts';
import { JobIndex } from './job-index.ts';
import { LabelCounts } from './label-counts.ts';
import { type Loads, Occupancy } from './occupancy.ts';
import { type ProjectUse, ProjectUses } from './project-use.ts';
import { SnapshotIndexes } from './snapshot-indexes.ts';
import { UnusedData } from './unused-data.ts';

/** The first vsock CID that n3x allocates is one higher. Lower ones are reserved, or free for users to pick. */
export const CID_BASE = 1000;

interface HostIndex {
  readonly vms: Set<string>;
  /** VMs that are moving here and are still on other hosts. */
  readonly incoming: Set<string>;
  readonly load: Occupancy;
  /** Number of its VMs that need its lease. */
  leased: number;
}

const EMPTY_HOST = new Occupancy('host');
const EMPTY_ZONE = new Occupancy('zone');
const EMPTY_SET: ReadonlySet<string> = new Set();

/** The VM's slot: the number that all its allocations are derived from. */
export function vmSlot(vm: Vm): number {
  return vm.allocation.cid - CID_BASE;
}

/** Whether the scheduler must find a host for it. */
export function waitsForHost(vm: Vm): boolean {
  return vm.assignment === null && vm.power === 'running' && !vm.deleting;
}

/** Whether the VM needs its host's lease: it is fenced or its fencing is changing, and it runs or should run. */
function isLeased({ spec, power, status, fenceChange }: Vm): boolean {
  return (isFenced(spec) || fenceChange !== undefined) && (power === 'running' || status.pid !== undefined);
}

/** Indexes over all VMs. */
export class VmIndexes implements Loads {
  readonly snapshots = new SnapshotIndexes();
  readonly images = new ImageIndexes();
  readonly unused = new UnusedData();
  readonly claims = new ClaimIndex();
  readonly jobs = new JobIndex();
  readonly devices = new Map<string, Device>();
  readonly #byHost = new Map<number, HostIndex>();
  readonly #zoneOfHost = new Map<number, string>();
  readonly #zones = new Map<string, Occupancy>();
  /** Label counts that the occupancies of all hosts share. */
  readonly #hostLabels = new LabelCounts();
  readonly #wholeCluster = new Occupancy('zone');
  /** For each VM that others are preempted for: the number of preempted VMs by host. */
  readonly #preemptedFor = new Map<string, Map<number, number>>();
  /** Number of assigned VMs by priority. */
  readonly #priorities = new Map<number, number>();
  readonly #projects = new ProjectUses();
  readonly #waiting = new Set<string>();
  readonly #awaitingRoom = new Set<string>();
  readonly #idle = new Set<string>();
  readonly #unassignedWithData = new Set<string>();
  readonly #moving = new Set<string>();
  readonly #unstarted = new Set<string>();
  readonly #withSetup = new Set<string>();
  readonly #withWayBack = new Set<string>();
  readonly #protected = new Set<string>();
  readonly #withVolumes = new Set<string>();
  readonly #unreplicated = new Set<string>();
  /** Names of VMs by their slot. */
  readonly #slots = new Map<number, string>();
  /** Number of uses by host port. */
  readonly #portUsers = new Map<number, number>();
  readonly #addressUsers = new Map<string, string>();
  /** Number of interfaces by network. */
  readonly #networkUses = new Map<string, number>();
  /** Names of VMs by the uid of their volumes. */
  readonly #volumeOwners = new Map<string, string>();
  /** MiB by host and pool, for existing volumes with or without a VM and for volumes on their way there. */
  readonly #storedMib = new Map<number, Map<string, number>>();

  /** By host: uids of volumes whose old copy it still has after a move. */
  readonly #oldCopies = new Map<number, Set<string>>();

  /** By host: names of the VMs that it is a standby host of. */
  readonly #standby = new Map<number, Set<string>>();
  readonly #lookups = new Set<string>();
  readonly #successors = new Map<string, Set<string>>();

  /**
   * By the name of a VM or set, which need not exist: the names of the VMs that start after it, in no particular order.
   */
  get successors(): ReadonlyMap<string, ReadonlySet<string>> {
    return this.#successors;
  }

  #countSuccessor(vm: Vm, by: 1 | -1): void {
    for (const name of predecessorNames(vm.name, vm.spec)) {
      const names = this.#successors.get(name) ?? new Set<string>();
      if (by === 1) names.add(vm.name);
      else names.delete(vm.name);
      if (names.size === 0) this.#successors.delete(name);
      else this.#successors.set(name, names);
    }
  }

  /** Names of the VMs whose flake sources the leader must resolve to fixed versions, in no particular order. */
  get lookups(): ReadonlySet<string> {
    return this.#lookups;
  }

  /** Names of pending VMs, in no particular order. */
  get waiting(): ReadonlySet<string> {
    return this.#waiting;
  }

  /**
   * Names of the assigned VMs that have released their vCPUs and memory and need them back, because they should run or
   * their spec sets `reserve`. In no particular order.
   */
  get awaitingRoom(): ReadonlySet<string> {
    return this.#awaitingRoom;
  }

  /**
   * Names of the assigned VMs that have released their vCPUs and memory and are not in {@link awaitingRoom}, in no
   * particular order.
   */
  get idle(): ReadonlySet<string> {
    return this.#idle;
  }

  /**
   * Names of VMs without a host that have volumes, or a `home`: a host with other data of theirs. In no particular
   * order.
   */
  get unassignedWithData(): ReadonlySet<string> {
    return this.#unassignedWithData;
  }

  /** Names of VMs with volumes, in no particular order. */
  get withVolumes(): ReadonlySet<string> {
    return this.#withVolumes;
  }

  /** Names of VMs that have a `--max-loss` and data outside their volumes, in no particular order. */
  get unreplicated(): ReadonlySet<string> {
    return this.#unreplicated;
  }

  /** Names of the VMs assigned to a host, in no particular order. */
  onHost(hostId: number): ReadonlySet<string> {
    return this.#byHost.get(hostId)?.vms ?? EMPTY_SET;
  }

  /** Number of a host's fenced VMs that run or should run. */
  leasedOn(hostId: number): number {
    return this.#byHost.get(hostId)?.leased ?? 0;
  }

  /** Names of VMs that are leaving their hosts or will, in no particular order. */
  get moving(): ReadonlySet<string> {
    return this.#moving;
  }

  /** Names of VMs that are protected against deletion, in no particular order. */
  get protectedVms(): ReadonlySet<string> {
    return this.#protected;
  }

  /** Names of VMs with a `setup`, in no particular order. */
  get withSetup(): ReadonlySet<string> {
    return this.#withSetup;
  }

  /** Names of VMs with a `wayBack`, in no particular order. */
  get withWayBack(): ReadonlySet<string> {
    return this.#withWayBack;
  }

  /** Names of VMs that a move has stopped and that have not started since, in no particular order. */
  get unstarted(): ReadonlySet<string> {
    return this.#unstarted;
  }

  /** Names of the VMs that are moving to this host, for which it reserves capacity. In no particular order. */
  incoming(hostId: number): ReadonlySet<string> {
    return this.#byHost.get(hostId)?.incoming ?? EMPTY_SET;
  }

  /** Names of the VMs that a host is a standby host of, in no particular order. */
  standbyOn(hostId: number): ReadonlySet<string> {
    return this.#standby.get(hostId) ?? EMPTY_SET;
  }

  #replaceStandby(before: Vm | undefined, after: Vm | undefined): void {
    for (const { hostId } of before?.standbyHosts ?? []) {
      const names = this.#standby.get(hostId);
      names?.delete(before?.name ?? '');
      if (names?.size === 0) this.#standby.delete(hostId);
    }
    if (after?.standbyHosts === undefined) return;
    for (const { hostId } of after.standbyHosts) {
      this.#standby.set(hostId, (this.#standby.get(hostId) ?? new Set<string>()).add(after.name));
    }
  }

  /**
   * Resource usage of a host, including the capacity reserved for VMs that are moving there. The object reflects later
   * changes.
   */
  of(hostId: number): Occupancy {
    return this.#byHost.get(hostId)?.load ?? EMPTY_HOST;
  }

  /** Resource usage of a zone. The object reflects later changes. */
  zone(name: string): Occupancy {
    return this.#zones.get(name) ?? EMPTY_ZONE;
  }

  /** Number of assigned VMs with a label. */
  placed(pair: LabelPair): number {
    return this.#wholeCluster.count(pair);
  }

  /** Name of the VM that a volume belongs to. */
  volumeOwner(uid: string): string | undefined {
    return this.#volumeOwners.get(uid);
  }

  /**
   * MiB used in a pool of a host: by volumes, by old copies after a move, and reserved for replicas and for volumes on
   * their way there.
   */
  stored(hostId: number, pool: string): number {
    return (this.#storedMib.get(hostId)?.get(pool) ?? 0) - this.unused.emptyMib(hostId, pool);
  }

  /** Uids of volumes whose old copy a host still has after a move, in no particular order. */
  oldCopiesOn(hostId: number): ReadonlySet<string> {
    return this.#oldCopies.get(hostId) ?? EMPTY_SET;
  }

  /** Call this when a volume without a VM was replaced. Same rules as {@link replace}. */
  replaceStored(before: StoredVolume | undefined, after: StoredVolume | undefined): void {
    if (before !== undefined) this.#countStored(before, -1);
    if (after !== undefined) this.#countStored(after, 1);
  }

  /** Call this when a snapshot was replaced. Same rules as {@link replace}. */
  replaceSnapshot(before: Snapshot | undefined, after: Snapshot | undefined): void {
    for (const index of [this.snapshots, this.#projects]) {
      index.countSnapshot(before, -1);
      index.countSnapshot(after, 1);
    }
  }

  /** Call this when an image was replaced. Same rules as {@link replace}. */
  replaceImage(before: Image | undefined, after: Image | undefined): void {
    for (const index of [this.images, this.#projects]) {
      index.countImage(before, -1);
      index.countImage(after, 1);
    }
  }

  #countStored(volume: StoredVolume, by: 1 | -1): void {
    this.#projects.countStored(volume, by);
    this.#countVolume(volume, by);
    const { moving, pool, sizeMib } = volume;
    if (moving !== undefined) this.#addStoredMib(moving.targetId, pool, by * sizeMib);
  }

  /**
   * Counts an existing volume's size in every pool that holds it: its own, the one that it moves to, that of its
   * mirror's peer, and that of its old copy (`former`).
   */
  #countVolume(volume: VmVolume | StoredVolume, by: 1 | -1): void {
    const { uid, created, place, former, pool, sizeMib } = volume;
    if (!created || place === undefined) return;
    this.snapshots.countVolume(volume, by);
    this.unused.count(volume, by);
    this.#addStoredMib(place.hostId, pool, by * sizeMib);
    if (volume.poolMove !== undefined) this.#addStoredMib(place.hostId, volume.poolMove.pool, by * sizeMib);
    if (volume.mirror?.peer !== undefined) this.#addStoredMib(volume.mirror.peer.hostId, pool, by * sizeMib);
    if (former === undefined) return;
    this.#addStoredMib(former.hostId, pool, by * sizeMib);
    const uids = this.#oldCopies.get(former.hostId) ?? new Set<string>();
    if (by === 1) uids.add(uid);
    else uids.delete(uid);
    if (uids.size === 0) this.#oldCopies.delete(former.hostId);
    else this.#oldCopies.set(former.hostId, uids);
  }

  #addStoredMib(hostId: number, pool: string, mib: number): void {
    const pools = this.#storedMib.get(hostId) ?? new Map<string, number>();
    const next = (pools.get(pool) ?? 0) + mib;
    if (next === 0) pools.delete(pool);
    else pools.set(pool, next);
    if (pools.size === 0) this.#storedMib.delete(hostId);
    else this.#storedMib.set(hostId, pools);
  }

  /**
   * Reserves or frees disk space on a host that gets the VM's volumes, as the target of a move or as a holder of
   * replicas.
   */
  #reserveDisk(vm: Vm, targetId: number, by: 1 | -1): void {
    for (const volume of vmVolumes(vm)) {
      if (isElsewhere(volume, targetId)) this.#addStoredMib(targetId, volume.pool, by * volume.sizeMib);
    }
  }

  /** Hosts on which VMs are being preempted for this VM. */
  preemptingOn(name: string): number[] {
    return [...(this.#preemptedFor.get(name)?.keys() ?? [])];
  }

  /** Resource usage of a project. The result does not reflect later changes. */
  projectUse(project: string): ProjectUse {
    return this.#projects.of(project);
  }

  /**
   * MiB of the scheduled snapshots of a volume in a project. `line` identifies the volume across restores and
   * failovers.
   */
  scheduledMib(project: string, line: string): number {
    return this.#projects.scheduled(project, line);
  }

  /** The lowest priority of any assigned VM; infinity when there is none. */
  lowestPriority(): number {
    return Math.min(...this.#priorities.keys());
  }

  /** Call this when a host's zone has changed. `vms` are the VMs on it, and those that are moving to it. */
  moveHost(hostId: number, zone: string, vms: Iterable<Vm>): void {
    const before = this.#zoneOfHost.get(hostId) ?? '';
    if (zone === '') this.#zoneOfHost.delete(hostId);
    else this.#zoneOfHost.set(hostId, zone);
    if (before === zone) return;
    for (const vm of vms) {
      this.#leaveZone(before, vm);
      this.#enterZone(zone, vm);
    }
  }

  #enterZone(name: string, vm: Vm): void {
    let zone = this.#zones.get(name);
    if (zone === undefined) {
      zone = new Occupancy('zone');
      this.#zones.set(name, zone);
    }
    zone.add(vm);
  }

  #leaveZone(name: string, vm: Vm): void {
    this.#zones.get(name)?.remove(vm);
  }

  /** Whether an existing VM uses this slot, the number from {@link vmSlot}. */
  slotTaken(slot: number): boolean {
    return this.#slots.has(slot);
  }

  /** Number of slots in use. */
  get slotCount(): number {
    return this.#slots.size;
  }

  /** Whether any VM on any host uses this host port. */
  portTaken(port: number): boolean {
    return this.#portUsers.has(port);
  }

  /** Number of different host ports in use. */
  get portCount(): number {
    return this.#portUsers.size;
  }

  /** Name of the VM that has an address. */
  addressUser(address: string): string | undefined {
    return this.#addressUsers.get(address);
  }

  /** Number of addresses in use. */
  get addressCount(): number {
    return this.#addressUsers.size;
  }

  /** Number of interfaces on a network, and of former addresses in it. */
  networkUses(name: string): number {
    return this.#networkUses.get(name) ?? 0;
  }

  #countNetworks(vm: Vm, by: 1 | -1): void {
    for (const { network } of [...(vm.allocation.addresses ?? []), ...(vm.formerAddresses ?? [])]) {
      const count = this.networkUses(network) + by;
      if (count === 0) this.#networkUses.delete(network);
      else this.#networkUses.set(network, count);
    }
  }

  /** Call this when a VM was replaced. `before` is absent for a new VM, `after` for a deleted one. */
  replace(before: Vm | undefined, after: Vm | undefined): void {
    this.#projects.replace(before, after);
    this.claims.replace(before, after);
    if (before?.standbyHosts !== after?.standbyHosts) this.#replaceStandby(before, after);
    if (before?.lookup !== undefined) this.#lookups.delete(before.name);
    if (after !== undefined && awaitsLookup(after)) this.#lookups.add(after.name);
    if (before?.spec.after !== undefined) this.#countSuccessor(before, -1);
    if (after?.spec.after !== undefined) this.#countSuccessor(after, 1);
    // Most changes leave the allocations of a VM as they are.
    const sameAllocations =
      before?.allocation === after?.allocation &&
      before?.volumes === after?.volumes &&
      before?.formerAddresses === after?.formerAddresses;
    if (before !== undefined) {
      this.#remove(before);
      if (!sameAllocations) this.#removeAllocations(before);
    }
    if (after !== undefined) {
      if (!sameAllocations) this.#addAllocations(after);
      this.#add(after);
    }
  }

  /** Adds the allocations of a VM, which do not depend on its host. */
  #addAllocations(vm: Vm): void {
    this.#slots.set(vmSlot(vm), vm.name);
    for (const port of vm.allocation.hostPorts) this.#portUsers.set(port, (this.#portUsers.get(port) ?? 0) + 1);
    for (const { address } of ownedAddresses(vm)) this.#addressUsers.set(address, vm.name);
    this.#countNetworks(vm, 1);
    if (vm.volumes !== undefined) this.#withVolumes.add(vm.name);
    if (vm.spec.maxLossSeconds !== undefined && vm.home !== undefined) this.#unreplicated.add(vm.name);
    for (const volume of vmVolumes(vm)) {
      this.#volumeOwners.set(volume.uid, vm.name);
      this.#countVolume(volume, 1);
    }
  }

  #removeAllocations(vm: Vm): void {
    this.#slots.delete(vmSlot(vm));
    for (const port of vm.allocation.hostPorts) {
      const users = (this.#portUsers.get(port) ?? 0) - 1;
      if (users > 0) this.#portUsers.set(port, users);
      else this.#portUsers.delete(port);
    }
    for (const { address } of ownedAddresses(vm)) this.#addressUsers.delete(address);
    this.#countNetworks(vm, -1);
    this.#withVolumes.delete(vm.name);
    this.#unreplicated.delete(vm.name);
    for (const volume of vmVolumes(vm)) {
      this.#volumeOwners.delete(volume.uid);
      this.#countVolume(volume, -1);
    }
  }

  /** Adds a VM to the indexes that depend on its state and its host, with its resource usage. */
  #add(vm: Vm): void {
    this.images.countVm(vm, 1);
    if (waitsForHost(vm)) this.#waiting.add(vm.name);
    if (vm.assignment === null && (vm.volumes ?? vm.home) !== undefined) this.#unassignedWithData.add(vm.name);
    if (vm.stoppedOn !== undefined) this.#unstarted.add(vm.name);
    if (vm.setup !== undefined) this.#withSetup.add(vm.name);
    if (vm.wayBack !== undefined) this.#withWayBack.add(vm.name);
    if (vm.protected === true) this.#protected.add(vm.name);
    if (vm.replication !== undefined) for (const id of vm.replication.hostIds) this.#reserveDisk(vm, id, 1);
    if (vm.assignment === null) return;
    const { hostId } = vm.assignment;
    this.#host(hostId).vms.add(vm.name);
    // A VM that has released its reservation is idle if it may stay without one. Otherwise it waits to get it back.
    if (vm.room === 'released') (isAtRest(vm) && !vm.spec.reserve ? this.#idle : this.#awaitingRoom).add(vm.name);
    if (isLeased(vm)) this.#host(hostId).leased++;
    this.#take(hostId, vm);
    this.#wholeCluster.add(vm);
    this.#countPriority(vm, 1);
    if (vm.moving === undefined) return;
    this.#moving.add(vm.name);
    const targetId = moveTargetId(vm);
    if (targetId !== undefined) {
      this.#host(targetId).incoming.add(vm.name);
      this.#take(targetId, vm);
      this.#reserveDisk(vm, targetId, 1);
    }
    const preemptor = preemptedBy(vm);
    if (preemptor !== undefined) this.#countPreempted(preemptor, hostId, 1);
  }

  #host(hostId: number): HostIndex {
    let host = this.#byHost.get(hostId);
    if (host === undefined) {
      const load = new Occupancy('host', undefined, { counts: this.#hostLabels, place: hostId });
      host = { vms: new Set(), incoming: new Set(), load, leased: 0 };
      this.#byHost.set(hostId, host);
    }
    return host;
  }

  #take(hostId: number, vm: Vm): void {
    this.#host(hostId).load.add(vm);
    this.#enterZone(this.#zoneOfHost.get(hostId) ?? '', vm);
  }

  #give(hostId: number, vm: Vm): void {
    const host = this.#host(hostId);
    host.load.remove(vm);
    this.#leaveZone(this.#zoneOfHost.get(hostId) ?? '', vm);
    if (host.vms.size === 0 && host.incoming.size === 0) this.#byHost.delete(hostId);
  }

  #countPriority(vm: Vm, by: 1 | -1): void {
    const priority = vmPriority(vm);
    const count = (this.#priorities.get(priority) ?? 0) + by;
    if (count === 0) this.#priorities.delete(priority);
    else this.#priorities.set(priority, count);
  }

  #countPreempted(name: string, hostId: number, by: 1 | -1): void {
    const hosts = this.#preemptedFor.get(name) ?? new Map<number, number>();
    const count = (hosts.get(hostId) ?? 0) + by;
    if (count === 0) hosts.delete(hostId);
    else hosts.set(hostId, count);
    if (hosts.size === 0) this.#preemptedFor.delete(name);
    else this.#preemptedFor.set(name, hosts);
  }

  #remove(vm: Vm): void {
    this.images.countVm(vm, -1);
    this.#waiting.delete(vm.name);
    if (vm.assignment === null) this.#unassignedWithData.delete(vm.name);
    this.#unstarted.delete(vm.name);
    if (vm.setup !== undefined) this.#withSetup.delete(vm.name);
    if (vm.wayBack !== undefined) this.#withWayBack.delete(vm.name);
    if (vm.protected === true) this.#protected.delete(vm.name);
    if (vm.replication !== undefined) for (const id of vm.replication.hostIds) this.#reserveDisk(vm, id, -1);
    if (vm.assignment === null) return;
    const { hostId } = vm.assignment;
    this.#host(hostId).vms.delete(vm.name);
    if (vm.room === 'released') for (const names of [this.#idle, this.#awaitingRoom]) names.delete(vm.name);
    if (isLeased(vm)) this.#host(hostId).leased--;
    this.#give(hostId, vm);
    this.#wholeCluster.remove(vm);
    this.#countPriority(vm, -1);
    if (vm.moving === undefined) return;
    this.#moving.delete(vm.name);
    const targetId = moveTargetId(vm);
    if (targetId !== undefined) {
      this.#host(targetId).incoming.delete(vm.name);
      this.#give(targetId, vm);
      this.#reserveDisk(vm, targetId, -1);
    }
    const preemptor = preemptedBy(vm);
    if (preemptor !== undefined) this.#countPreempted(preemptor, hostId, -1);
  }
}
