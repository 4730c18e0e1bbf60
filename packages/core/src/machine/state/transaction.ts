/**
 * The changes of one log entry. They are written to the state immediately, so that later steps of the same entry see
 * them. `finish` returns the changes for the store and for watchers, each object once.
 */
import type { Stamp } from '../../model/actor.ts';
import type { ClusterEvent } from '../../model/event.ts';
import type { ReleasedAddress } from '../../model/network.ts';
import { type ClusterObject, nameOf, type ObjectChange, type Subject } from '../../model/object.ts';
import type { Vm, VmStatus } from '../../model/vm.ts';
import { inOrder } from './in-order.ts';
import { type ObjectRecordChange, type RecordObject, type RequestRecord, recordKey } from './record-codec.ts';
import type { ClusterState } from './state.ts';

/** The changes of an entry. */
export interface Changes {
  /** Records for the store. */
  readonly changes: readonly ObjectRecordChange[];
  /** Objects for watchers: each object once, as it is after the entry, with events last. */
  readonly objectChanges: readonly ObjectChange[];
}

/** Cuts `text` to `max` characters. A cut text ends with `...`. */
export function clip(text: string, max: number): string {
  return text.length <= max ? text : `${text.slice(0, max - 3)}...`;
}

/** The changes of one entry. */
export class Transaction {
  readonly state: ClusterState;
  readonly index: number;
  /** Wall clock of the request, for display and token expiry. */
  readonly atMs: number;
  /** The requester. Undefined when a host acts on its own. */
  readonly by: Stamp | undefined;
  readonly #records = new Map<string, RecordObject | null>();
  readonly #objects = new Map<string, ObjectChange>();
  #events = 0;

  constructor(state: ClusterState, index: number, atMs: number, by?: Stamp) {
    this.by = by;
    this.state = state;
    this.index = index;
    this.atMs = atMs;
  }

  /** Adds an object, or replaces the one with the same name. */
  put<T extends Subject>(next: T): T {
    return this.#keep({ ...next, modifiedIndex: this.index });
  }

  /** Like {@link Transaction.put}, for an object that the caller just created. */
  #keep<T extends Subject>(next: T): T {
    const object = inOrder(next, this.state.current(next));
    this.state.put(object);
    this.#note(object, nameOf(object.kind, object), object);
    return object;
  }

  /** Removes an object. */
  delete(object: Subject): void {
    this.state.delete(object);
    this.#note(object, nameOf(object.kind, object), null);
  }

  #note(of: ClusterObject, name: string, object: ClusterObject | null): void {
    const key = recordKey(of);
    this.#records.set(key, object);
    this.#objects.set(key, { index: this.index, kind: of.kind, name, object });
  }

  /** Replaces the status of a VM. `sinceMs` changes only with the phase. */
  putVmStatus(vm: Vm, status: Omit<VmStatus, 'sinceMs'>): Vm {
    const sinceMs = status.phase === vm.status.phase ? vm.status.sinceMs : this.atMs;
    const message = clip(status.message, 1024);
    const next = { ...vm, modifiedIndex: this.index, status: { ...status, message, sinceMs } };
    return this.#keep(next);
  }

  /** Stores a released address. Watchers are not told, because its network's record shows the release. */
  putReleased(next: ReleasedAddress): void {
    const released = inOrder({ ...next, modifiedIndex: this.index });
    this.state.put(released);
    this.#records.set(recordKey(released), released);
  }

  deleteReleased(released: ReleasedAddress): void {
    this.state.delete(released);
    this.#records.set(recordKey(released), null);
  }

  /** Adds an event to the history. */
  event(
    about: ClusterEvent['about'],
    reason: string,
    message: string,
    severity: ClusterEvent['severity'] = 'info',
  ): void {
    const event: ClusterEvent = inOrder<ClusterEvent>({
      about,
      atMs: this.atMs,
      index: this.index,
      kind: 'event',
      message: clip(message, 1024),
      ordinal: this.#events,
      reason: clip(reason, 64),
      severity,
      ...(this.by === undefined ? {} : { by: { principal: this.by.principal, host: this.by.host } }),
    });
    this.#events += 1;
    const evicted = this.state.put(event);
    this.#note(event, `${event.index}.${event.ordinal}`, event);
    if (evicted === undefined) return;
    // Watchers are not told about events that are dropped because of their age.
    const key = recordKey(evicted);
    this.#records.set(key, null);
    this.#objects.delete(key);
  }

  /** Stores the result of a request. */
  request(request: RequestRecord): void {
    const kept = inOrder(request);
    const evicted = this.state.put(kept);
    this.#records.set(recordKey(kept), kept);
    if (evicted !== undefined) this.#records.set(recordKey(evicted), null);
  }

  /** Ends the entry and returns its changes. */
  finish(): Changes {
    const changes = [...this.#records];
    for (const [key, object] of changes) this.state.seal(key, object);
    const objectChanges: ObjectChange[] = [];
    const events: ObjectChange[] = [];
    for (const change of this.#objects.values()) (change.kind === 'event' ? events : objectChanges).push(change);
    for (const event of events) objectChanges.push(event);
    return { changes, objectChanges };
  }
}
