/**
 * The objects of the state, one table per kind, and the indexes derived from them. Objects are added and removed only
 * here. Everyone else reads them through `ClusterState`.
 */

import { assert } from '../../base/assert.ts';
import type { Cluster } from '../../model/cluster/cluster.ts';
import { type Host, hostZone } from '../../model/host/host.ts';
import { nameOf, type Subject } from '../../model/object.ts';
import { SUBJECT_KINDS, type SubjectKind, type Subjects } from '../../model/object-kinds.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { AddressBook } from './address-book.ts';
import { History, type StateLimits } from './history.ts';
import { HostTable } from './host-table.ts';
import { VmIndexes } from './indexes.ts';
import { KeyedObjects } from './keyed-objects.ts';
import type { RecordObject } from './record-codec.ts';
import { RolloutHosts } from './rollout-hosts.ts';

/**
 * Kinds whose objects are found by name. A "subject" is any record other than a released address, an event or a
 * request's result. Of the subjects, the cluster is a single object, and hosts are found by id.
 */
export type NamedKind = Exclude<SubjectKind, 'cluster' | 'host'>;
/** A read-only table of the objects of one kind. */
export type Table<K extends NamedKind> = Pick<KeyedObjects<Subjects[K]>, 'get' | 'all' | 'size' | 'version'>;

type NamedTables = { readonly [K in NamedKind]: KeyedObjects<Subjects[K]> };

function namedTable<K extends NamedKind>(kind: K): [K, KeyedObjects<Subjects[K]>] {
  return [kind, new KeyedObjects((object) => nameOf(kind, object))];
}

const isNamed = (kind: SubjectKind): kind is NamedKind => kind !== 'cluster' && kind !== 'host';

/** Every kind of record, in key order. The slash that follows the kind in a key affects that order. */
const RECORD_KINDS = (['address', 'event', 'request', ...SUBJECT_KINDS] as const).toSorted((a, b) =>
  `${a}/` < `${b}/` ? -1 : 1,
);

export class StateTables {
  readonly hosts = new HostTable();
  readonly history: History;
  readonly addresses = new AddressBook();
  readonly indexes = new VmIndexes();
  /** By the name of the rollout. */
  readonly rolloutHosts = new Map<string, RolloutHosts>();
  // Each kind maps to a table with another type. Object.fromEntries cannot express that.
  readonly #named = Object.fromEntries(SUBJECT_KINDS.filter(isNamed).map(namedTable)) as NamedTables;
  /** A shortcut to the table that is read most. */
  readonly vms = this.#named.vm;
  #cluster: Cluster | undefined;

  constructor(limits: StateLimits) {
    this.history = new History(limits);
  }

  /** Undefined before the first snapshot. */
  get cluster(): Cluster | undefined {
    return this.#cluster;
  }

  /** The objects of one kind. */
  table<K extends NamedKind>(kind: K): NamedTables[K] {
    return this.#named[kind];
  }

  /** The stored object with the same key as `object`. */
  current(object: Subject): Subject | undefined {
    if (object.kind === 'cluster') return this.#cluster;
    if (object.kind === 'host') return this.hosts.get(object.id);
    return this.#named[object.kind].get(nameOf(object.kind, object));
  }

  /** VMs assigned to a host, in no particular order. */
  vmsOnHost(hostId: number): Generator<Vm> {
    return this.#vmsNamed(this.indexes.onHost(hostId));
  }

  /** VMs on other hosts that are moving to this host, in no particular order. */
  vmsMovingTo(hostId: number): Generator<Vm> {
    return this.#vmsNamed(this.indexes.incoming(hostId));
  }

  *#vmsNamed(names: Iterable<string>): Generator<Vm> {
    for (const name of names) {
      const vm = this.vms.get(name);
      if (vm !== undefined) yield vm;
    }
  }

  /** Every object, in the order of its record's key. Invalid after the next change. */
  *objects(): Generator<RecordObject> {
    for (const kind of RECORD_KINDS) yield* this.#allOf(kind);
  }

  #allOf(kind: (typeof RECORD_KINDS)[number]): Iterable<RecordObject> {
    switch (kind) {
      case 'address':
        return this.addresses.inKeyOrder(this.#named.network.keys());
      case 'cluster':
        return this.#cluster === undefined ? [] : [this.#cluster];
      case 'event':
        return this.history.events(0);
      case 'host':
        return this.hosts.all();
      case 'request':
        return this.history.requests();
      default:
        return this.#named[kind].all();
    }
  }

  /**
   * Adds an object, or replaces the one with the same key. If the history is full, returns the oldest event or result,
   * which was dropped to make space.
   */
  put(object: RecordObject): RecordObject | undefined {
    switch (object.kind) {
      case 'address':
        this.addresses.putReleased(object);
        return undefined;
      case 'cluster':
        this.#cluster = object;
        this.indexes.unused.setFormat(object.commandFormat);
        return undefined;
      case 'event':
        return this.history.pushEvent(object);
      case 'host':
        this.#putHost(object);
        return undefined;
      case 'request':
        return this.history.pushRequest(object);
      case 'network':
        this.#named.network.put(object);
        this.addresses.putNetwork(object);
        return undefined;
      case 'vm':
        this.indexes.replace(this.vms.put(object), object);
        return undefined;
      case 'volume':
        this.indexes.replaceStored(this.#named.volume.put(object), object);
        return undefined;
      case 'snapshot':
        this.indexes.replaceSnapshot(this.#named.snapshot.put(object), object);
        return undefined;
      case 'image':
        this.indexes.replaceImage(this.#named.image.put(object), object);
        return undefined;
      case 'backup':
        this.indexes.jobs.count(this.#named.backup.put(object), -1);
        this.indexes.jobs.count(object, 1);
        return undefined;
      case 'device':
        this.#named.device.put(object);
        this.indexes.devices.set(object.name, object);
        return undefined;
      case 'rollouthost': {
        this.#named.rollouthost.put(object);
        const hosts = this.rolloutHosts.get(object.rollout) ?? new RolloutHosts();
        hosts.put(object);
        this.rolloutHosts.set(object.rollout, hosts);
        return undefined;
      }
      default:
        putNamed(this.#named, object.kind, object);
        return undefined;
    }
  }

  /** Removes an object. The cluster record is never removed, and history is only dropped by age. */
  delete(object: RecordObject): void {
    const isPermanent = object.kind === 'cluster' || object.kind === 'event' || object.kind === 'request';
    assert(!isPermanent, `a record of kind ${object.kind} is never deleted`);
    switch (object.kind) {
      case 'address':
        this.addresses.deleteReleased(object);
        return;
      case 'host':
        this.hosts.delete(object);
        this.#setHostZone(object.id, '');
        return;
      case 'network':
        this.#named.network.delete(object);
        this.addresses.deleteNetwork(object.name);
        return;
      case 'vm':
        this.vms.delete(object);
        this.indexes.replace(object, undefined);
        return;
      case 'volume':
        this.#named.volume.delete(object);
        this.indexes.replaceStored(object, undefined);
        return;
      case 'snapshot':
        this.indexes.replaceSnapshot(this.#named.snapshot.get(object.id), undefined);
        this.#named.snapshot.delete(object);
        return;
      case 'image':
        this.indexes.replaceImage(this.#named.image.get(object.name), undefined);
        this.#named.image.delete(object);
        return;
      case 'backup':
        this.indexes.jobs.count(this.#named.backup.get(object.name), -1);
        this.#named.backup.delete(object);
        return;
      case 'device':
        this.#named.device.delete(object);
        this.indexes.devices.delete(object.name);
        return;
      case 'rollouthost': {
        this.#named.rollouthost.delete(object);
        const hosts = this.rolloutHosts.get(object.rollout);
        hosts?.delete(object.hostId);
        if (hosts?.size === 0) this.rolloutHosts.delete(object.rollout);
        return;
      }
      default:
        deleteNamed(this.#named, object.kind, object);
    }
  }

  #putHost(host: Host): void {
    const before = this.hosts.put(host);
    const zone = hostZone(host);
    if (before === undefined || hostZone(before) !== zone) this.#setHostZone(host.id, zone);
  }

  #setHostZone(id: number, zone: string): void {
    this.indexes.moveHost(id, zone, [...this.vmsOnHost(id), ...this.vmsMovingTo(id)]);
  }
}

/** Adds an object to the table of its kind. The type parameter lets the compiler match the two. */
function putNamed<K extends NamedKind>(tables: NamedTables, kind: K, object: Subjects[K]): void {
  tables[kind].put(object);
}

function deleteNamed<K extends NamedKind>(tables: NamedTables, kind: K, object: Subjects[K]): void {
  tables[kind].delete(object);
}
