/**
 * The replicated state in memory. Objects are immutable and replaced as a whole. Only `apply` replaces them, through
 * `Transaction`; everyone else just reads.
 */

import { assert } from '../../base/assert.ts';
import { ERROR_CODES, N3xError } from '../../base/errors.ts';
import type { Cluster } from '../../model/cluster/cluster.ts';
import type { ClusterEvent } from '../../model/event.ts';
import type { Host } from '../../model/host/host.ts';
import type { ReleasedAddress } from '../../model/network/network.ts';
import type { Subject } from '../../model/object.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { AddressBook } from './address-book.ts';
import { STATE_LIMITS, type StateLimits } from './history.ts';
import type { VmIndexes } from './indexes.ts';
import type { Occupancy } from './occupancy.ts';
import {
  encodeRecord,
  type ObjectRecordChange,
  type RecordObject,
  type RecordReader,
  type RequestRecord,
  readRecord,
  recordKey,
} from './record-codec.ts';
import { RecordHash } from './record-hash.ts';
import type { RolloutHosts } from './rollout-hosts.ts';
import { type NamedKind, StateTables, type Table } from './tables.ts';

/** The replicated state. */
export class ClusterState {
  readonly limits: StateLimits;
  readonly #tables: StateTables;
  #index = 0;
  #version = 0;
  /** Computed on first use: the simulator asks at every index, and n3xd uses `GradualHash` instead. */
  #hash: RecordHash | undefined;
  /** Records that changed since they were last hashed. Bounded by the records that exist or were hashed. */
  readonly #unhashed = new Map<string, RecordObject | null>();

  /** Creates an empty state, as a host has before its first snapshot. */
  constructor(limits: StateLimits = STATE_LIMITS) {
    this.limits = limits;
    this.#tables = new StateTables(limits);
  }

  /**
   * Restores the state at `index` from its records. Kinds may come in any order, each kind in key order. Throws
   * {@link N3xError} `N3X_CORRUPT` with the key of a record that cannot be read.
   */
  static fromRecords(
    index: number,
    records: Iterable<readonly [string, Uint8Array]>,
    limits: StateLimits = STATE_LIMITS,
    reader: RecordReader = { record: readRecord },
  ): ClusterState {
    const state = new ClusterState(limits);
    if (reader.hash !== undefined) state.#hash = new RecordHash(reader.hash);
    let isEmpty = true;
    for (const [key, value] of records) {
      const object = reader.record(key, value);
      if (state.put(object) !== undefined) {
        throw new N3xError(ERROR_CODES.corrupt, `record ${key} exists twice, or under the wrong key`);
      }
      state.#hash?.set(key, object);
      isEmpty = false;
    }
    if (!isEmpty && state.cluster === undefined) {
      throw new N3xError(ERROR_CODES.corrupt, 'the cluster record is missing');
    }
    state.#index = index;
    return state;
  }

  /** Raft index of the last applied entry. */
  get index(): number {
    return this.#index;
  }

  /** Changes with every modification of an object. Local to this object, never replicated. */
  get version(): number {
    return this.#version;
  }

  /** Records that the entry at `index` was applied. */
  advance(index: number): void {
    assert(index > this.#index, `index ${index} applied after ${this.#index}`);
    this.#index = index;
  }

  /** Undefined before the first snapshot. */
  get cluster(): Cluster | undefined {
    return this.#tables.cluster;
  }

  /**
   * The host with this id. Like the other lookups, it finds nothing for a missing key, such as the host of a pending
   * VM.
   */
  host(id: number | null | undefined): Host | undefined {
    return id == null ? undefined : this.#tables.hosts.get(id);
  }

  hostByName(name: string | null | undefined): Host | undefined {
    return name == null ? undefined : this.#tables.hosts.byName(name);
  }

  /** The host with this libp2p peer id. */
  hostByPeer(peerId: string): Host | undefined {
    return this.#tables.hosts.byPeer(peerId);
  }

  /** All hosts by rising id. */
  hosts(): IterableIterator<Host> {
    return this.#tables.hosts.all();
  }

  /** Changes with every modification of a host. Local to this object, never replicated. */
  get hostsVersion(): number {
    return this.#tables.hosts.version;
  }

  /** Like {@link hostsVersion}, but only for changes that concern the connections between hosts. */
  get membersVersion(): number {
    return this.#tables.hosts.membersVersion;
  }

  /**
   * Ids of the hosts that are unreachable, or whose n3xd is restarting, in no particular order. The set reflects later
   * changes.
   */
  hostIds(which: 'unreachable' | 'restarting'): ReadonlySet<number> {
    return this.#tables.hosts[which];
  }

  /** The records of a rollout's hosts. The object reflects later changes. */
  rolloutHosts(rollout: string): Omit<RolloutHosts, 'put' | 'delete'> | undefined {
    return this.#tables.rolloutHosts.get(rollout);
  }

  /** Number of hosts. */
  get hostCount(): number {
    return this.#tables.hosts.size;
  }

  /** The VM with this name. */
  vm(name: string | null | undefined): Vm | undefined {
    return name == null ? undefined : this.#tables.vms.get(name);
  }

  /** VMs by name, starting with the first that is not less than `from`. Invalid after the next change. */
  vms(from = ''): Generator<Vm> {
    return this.#tables.vms.all(from);
  }

  /** Number of VMs. */
  get vmCount(): number {
    return this.#tables.vms.size;
  }

  /** VMs assigned to a host, in no particular order. */
  vmsOnHost(hostId: number | null | undefined): IteratorObject<Vm> {
    return hostId == null ? [].values() : this.#tables.vmsOnHost(hostId);
  }

  /** VMs on other hosts that are moving to this host, in no particular order. */
  vmsMovingTo(hostId: number): Generator<Vm> {
    return this.#tables.vmsMovingTo(hostId);
  }

  /** Indexes over the VMs: usage, ports, allocations and pending VMs. */
  get indexes(): Omit<VmIndexes, 'replace' | 'replaceStored' | 'replaceSnapshot' | 'moveHost'> {
    return this.#tables.indexes;
  }

  /** Resource usage of a host. The object reflects later changes. */
  load(hostId: number): Occupancy {
    return this.#tables.indexes.of(hostId);
  }

  /** Names of pending VMs, in no particular order. */
  get waiting(): ReadonlySet<string> {
    return this.#tables.indexes.waiting;
  }

  /**
   * The objects of one kind by name. Its `version` changes with every modification; it is local and never replicated.
   */
  table<K extends NamedKind>(kind: K): Table<K> {
    return this.#tables.table(kind);
  }

  /** The stored object with the same key as `object`. */
  current(object: Subject): Subject | undefined {
    return this.#tables.current(object);
  }

  /** All released addresses that no VM has taken since, in key order. Invalid after the next change. */
  releasedAddresses(): Generator<ReleasedAddress> {
    return this.#tables.addresses.inKeyOrder(this.#tables.table('network').keys());
  }

  /** Indexes over networks and released addresses. */
  get addresses(): Pick<AddressBook, 'plan' | 'released' | 'oldestFirst' | 'releasedCount' | 'size'> {
    return this.#tables.addresses;
  }

  /** Events with an index of at least `fromIndex`, oldest first. Invalid after the next change. */
  events(fromIndex = 0): Generator<ClusterEvent> {
    return this.#tables.history.events(fromIndex);
  }

  /** Number of kept events. */
  get eventCount(): number {
    return this.#tables.history.eventCount;
  }

  /** The newest event. */
  get lastEvent(): ClusterEvent | undefined {
    return this.#tables.history.lastEvent;
  }

  /** The result of a request, while it is kept. */
  request(requestId: string): RequestRecord | undefined {
    return this.#tables.history.request(requestId);
  }

  /** Number of kept results. */
  get requestCount(): number {
    return this.#tables.history.requestCount;
  }

  /** Every object, in key order. The iterator is invalid after the next change; the objects themselves never change. */
  objects(): Generator<RecordObject> {
    return this.#tables.objects();
  }

  /** The whole state as records, in key order. Changes after the first record was read do not affect the others. */
  *records(): Generator<readonly [string, Uint8Array]> {
    for (const object of [...this.objects()]) yield [recordKey(object), encodeRecord(object)];
  }

  /**
   * Returns 16 hex digits that almost certainly differ if two states differ. The index and the wording of messages are
   * not included.
   */
  hash(): string {
    if (this.#hash === undefined) {
      this.#hash = new RecordHash();
      for (const object of this.objects()) this.#hash.set(recordKey(object), object);
    }
    if (this.#unhashed.size === 0) return this.#hash.digest();
    for (const [key, object] of this.#unhashed) this.#hash.set(key, object);
    this.#unhashed.clear();
    return this.#hash.digest();
  }

  // The methods below are only for `Transaction` and for loading.

  /** Marks changed records for the hash. They are hashed when the hash is next read. */
  seal(changes: readonly ObjectRecordChange[]): void {
    if (this.#hash === undefined) return;
    for (const [key, object] of changes) {
      if (object === null && !this.#hash.has(key)) this.#unhashed.delete(key);
      else this.#unhashed.set(key, object);
    }
  }

  /** Like {@link StateTables.put}. */
  put(object: RecordObject): RecordObject | undefined {
    this.#version += 1;
    return this.#tables.put(object);
  }

  /** Like {@link StateTables.delete}. */
  delete(object: RecordObject): void {
    this.#version += 1;
    this.#tables.delete(object);
  }
}
