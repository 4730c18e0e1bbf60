/**
 * The changes of one log entry. They are written to the state immediately, so that later steps of the same entry see
 * them. `finish` returns the changes for the store and for watchers.
 */

import { assert } from '../../base/assert.ts';
import type { ClusterEvent } from '../../model/event.ts';
import type { ReleasedAddress } from '../../model/network/network.ts';
import { type ClusterObject, nameOf, type ObjectChange, type Subject } from '../../model/object.ts';
import type { Stamp } from '../../model/user/actor.ts';
import type { Vm, VmStatus } from '../../model/vm/vm.ts';
import { copyOf, inOrder } from './in-order.ts';
import { type ObjectRecordChange, type RecordObject, type RequestRecord, recordKey } from './record-codec.ts';
import type { ClusterState } from './state.ts';

/** The changes of an entry. */
export interface Changes {
  /** Records for the store. If a key occurs twice, the later change counts. */
  readonly changes: readonly ObjectRecordChange[];
  /** Objects for watchers: each object once, as it is after the entry, with events last. */
  readonly objectChanges: readonly ObjectChange[];
}

/** Cuts `text` to `max` characters. A cut text ends with `...`. */
export function clip(text: string, max: number): string {
  return text.length <= max ? text : `${text.slice(0, max - 3)}...`;
}

/**
 * Changes that can still be rolled back: the undo log of {@link Transaction.allOrNothing}, and the events that it holds
 * back.
 */
interface Attempt {
  readonly steps: { readonly before: RecordObject | undefined; readonly after?: RecordObject }[];
  readonly events: ClusterEvent[];
}

/** The changes of one entry. */
export class Transaction {
  readonly state: ClusterState;
  readonly index: number;
  /** Wall clock of the request, for display and token expiry. */
  readonly atMs: number;
  /** The requester, with the host that took the request and its permit. Undefined when a host acts on its own. */
  readonly by: Stamp | undefined;
  /** How many volume numbers the new VMs of this entry have used. */
  newVolumes = 0;
  /** How many images this entry has added. */
  newImages = 0;
  /** By the key of the record. */
  readonly #objects = new Map<string, ObjectChange>();
  /** The changed records that watchers are not told about, in the order of their changes. */
  #unwatched: ObjectRecordChange[] = [];
  #eventCount = 0;
  #attempt: Attempt | undefined;

  constructor(state: ClusterState, index: number, atMs: number, by?: Stamp) {
    this.by = by;
    this.state = state;
    this.index = index;
    this.atMs = atMs;
  }

  /** Adds an object, or replaces the one with the same name. */
  put<T extends Subject>(next: T): T {
    const copy = copyOf(next);
    copy.modifiedIndex = this.index;
    return this.#write<T>(copy);
  }

  /** Like {@link Transaction.put}, but does not copy the object, because the caller has just created it. */
  #write<T extends Subject>(next: T): T {
    const before = this.state.current(next);
    const object = this.stored(next, before);
    this.state.put(object);
    this.#attempt?.steps.push({ before, after: object });
    this.#note(object, nameOf(object.kind, object), object, before);
    return object;
  }

  /** The form in which an object enters the state. */
  protected stored<T extends Subject>(next: T, before: Subject | undefined): T {
    return inOrder(next, before);
  }

  /** Removes an object. */
  delete(object: Subject): void {
    const before = this.state.current(object);
    this.state.delete(object);
    this.#attempt?.steps.push({ before });
    this.#note(object, nameOf(object.kind, object), null, before);
  }

  /**
   * Records a change for the store and for watchers. The first argument gives the key, and `object` is null for a
   * deletion. The recorded `before` stays the object from before the entry's first change to it.
   */
  #note(changed: ClusterObject, name: string, object: ClusterObject | null, replaced?: Subject): void {
    const key = recordKey(changed);
    const earlier = this.#objects.get(key);
    const before = (earlier === undefined ? replaced : earlier.before) ?? null;
    this.#objects.set(key, { index: this.index, kind: changed.kind, name, object, before });
  }

  /**
   * Runs `work`, and undoes its changes unless its result is ok. It must be the first work of the entry, or of an
   * enclosing attempt. Its events reach the state only when the outermost attempt succeeds.
   */
  allOrNothing<Result extends { readonly ok: boolean }>(work: () => Result): Result {
    const changes = this.#objects.size + this.#unwatched.length + this.#eventCount;
    assert(changes === 0, 'an attempt is the first work of its entry');
    const outer = this.#attempt;
    const attempt: Attempt = { steps: [], events: [] };
    this.#attempt = attempt;
    const result = work();
    this.#attempt = outer;
    if (result.ok) {
      if (outer === undefined) for (const event of attempt.events) this.#storeEvent(event);
      // The enclosing attempt has no changes of its own yet, so it takes over these.
      else Object.assign(outer, attempt);
      return result;
    }
    for (const { before, after } of attempt.steps.toReversed()) {
      if (before !== undefined) this.state.put(before);
      else if (after !== undefined) this.state.delete(after);
    }
    this.#unwatched = [];
    this.#objects.clear();
    this.#eventCount = 0;
    return result;
  }

  /** The changes of objects up to now, each object once. */
  changesSoFar(): Iterable<ObjectChange> {
    return this.#objects.values();
  }

  /** Replaces the status of a VM. `sinceMs` changes only with the phase. */
  putVmStatus(vm: Vm, status: Omit<VmStatus, 'sinceMs'>): Vm {
    const sinceMs = status.phase === vm.status.phase ? vm.status.sinceMs : this.atMs;
    const message = clip(status.message, 1024);
    const next = copyOf(vm);
    next.modifiedIndex = this.index;
    next.status = Object.assign(copyOf(status), { message, sinceMs });
    return this.#write(next);
  }

  /** Stores a released address. Watchers are not told, because its network's record shows the release. */
  putReleased(next: ReleasedAddress): void {
    const released = inOrder({ ...next, modifiedIndex: this.index });
    this.#attempt?.steps.push({ before: this.state.addresses.released(released.address), after: released });
    this.state.put(released);
    this.#unwatched.push([recordKey(released), released]);
  }

  deleteReleased(released: ReleasedAddress): void {
    this.#attempt?.steps.push({ before: released });
    this.state.delete(released);
    this.#unwatched.push([recordKey(released), null]);
  }

  /** Adds an event to the history. `pastMs` is the wall-clock time of one that is reported afterwards. */
  event(
    about: ClusterEvent['about'],
    reason: string,
    message: string,
    severity: ClusterEvent['severity'] = 'info',
    pastMs?: number,
  ): void {
    const event: ClusterEvent = inOrder<ClusterEvent>({
      about,
      atMs: pastMs ?? this.atMs,
      index: this.index,
      kind: 'event',
      message: clip(message, 1024),
      ordinal: this.#eventCount,
      reason: clip(reason, 64),
      ...(pastMs !== undefined && { recordedAtMs: this.atMs }),
      severity,
      ...(this.by === undefined ? {} : { by: { principal: this.by.principal, host: this.by.host } }),
    });
    this.#eventCount += 1;
    if (this.#attempt === undefined) this.#storeEvent(event);
    else this.#attempt.events.push(event);
  }

  #storeEvent(event: ClusterEvent): void {
    const evicted = this.state.put(event);
    this.#note(event, `${event.index}.${event.ordinal}`, event);
    if (evicted === undefined) return;
    // Watchers are not told about events that are dropped because of their age.
    const key = recordKey(evicted);
    this.#unwatched.push([key, null]);
    this.#objects.delete(key);
  }

  /** Stores the result of a request. The keys of the record and of its result must already be in canonical order. */
  request(request: RequestRecord): void {
    const { result } = request;
    // Only `values` and errors can have nested keys that are out of order.
    const canonicalRequest = result.ok && result.values === undefined ? request : inOrder(request);
    const evicted = this.state.put(canonicalRequest);
    this.#unwatched.push([recordKey(canonicalRequest), canonicalRequest]);
    if (evicted !== undefined) this.#unwatched.push([recordKey(evicted), null]);
  }

  /** Ends the entry and returns its changes. */
  finish(): Changes {
    const changes: ObjectRecordChange[] = [];
    const objectChanges: ObjectChange[] = [];
    const events: ObjectChange[] = [];
    this.#objects.forEach((change, key) => {
      changes.push([key, change.object]);
      (change.kind === 'event' ? events : objectChanges).push(change);
    });
    for (const event of events) objectChanges.push(event);
    for (const change of this.#unwatched) changes.push(change);
    this.state.seal(changes);
    return { changes, objectChanges };
  }
}

/**
 * A transaction for a dry run, on a copy of the state that nobody stores or watches. It records no events, and skips
 * the canonical form.
 */
export class Rehearsal extends Transaction {
  protected override stored<T extends Subject>(next: T): T {
    return next;
  }

  override event(): void {
    // Only migrations read events, and only those of earlier entries.
  }
}
