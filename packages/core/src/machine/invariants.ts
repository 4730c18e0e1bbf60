/**
 * Invariants that must hold at every applied index. They are checked by recounting everything from the objects, for
 * tests and the simulator. Each check returns one line per violation; empty means valid.
 */
import type { ObjectChange } from '../model/object.ts';
import { KINDS } from './kinds.ts';
import { inOrder } from './state/in-order.ts';
import { recordKey } from './state/record-codec.ts';
import { RecordHash } from './state/record-hash.ts';
import type { ClusterState } from './state/state.ts';

function checkHistory(state: ClusterState, found: string[]): void {
  let previousIndex = -1;
  let ordinal = -1;
  for (const event of state.events()) {
    if (event.index < previousIndex || (event.index === previousIndex && event.ordinal <= ordinal)) {
      found.push(`event ${event.index}.${event.ordinal} is out of order`);
    }
    previousIndex = event.index;
    ordinal = event.ordinal;
  }
  if (state.eventCount > state.limits.events) found.push(`${state.eventCount} events are kept`);
  if (state.requestCount > state.limits.requests) found.push(`${state.requestCount} results are kept`);
}

function checkRecords(state: ClusterState, found: string[]): void {
  const hash = new RecordHash();
  let previousKey = '';
  for (const object of state.objects()) {
    const key = recordKey(object);
    if (key <= previousKey) found.push(`record ${key} follows ${previousKey}`);
    previousKey = key;
    // Objects are encoded as they are, so their keys must already be sorted.
    if (inOrder(object) !== object) found.push(`record ${key} is not in order`);
    hash.set(key, object);
  }
  if (hash.digest() !== state.hash()) found.push(`the hash is ${state.hash()}, the records have ${hash.digest()}`);
}

/** All violations in a state, one line each. The cost grows with the state. */
export function checkInvariants(state: ClusterState): string[] {
  const found: string[] = [];
  for (const { invariants } of KINDS) invariants?.all?.(state, found);
  checkHistory(state, found);
  checkRecords(state, found);
  return found;
}

/** Violations caused by one entry. `state` is the state after the entry. */
export function checkStep(state: ClusterState, changes: readonly ObjectChange[]): string[] {
  const found: string[] = [];
  for (const { object, index } of changes) {
    if (object === null || object.kind === 'event' || object.modifiedIndex === index) continue;
    found.push(`${recordKey(object)} was changed at ${index} and says ${object.modifiedIndex}`);
  }
  for (const { invariants } of KINDS) invariants?.step?.(state, changes, found);
  return found;
}

/** Compares two states record by record. Describes the first difference; undefined when there is none. */
export function firstDifference(a: ClusterState, b: ClusterState): string | undefined {
  const records = new Map(b.records());
  for (const [key, value] of a.records()) {
    const other = records.get(key);
    if (other === undefined) return `${key} is only in the first`;
    if (other.length !== value.length || other.some((byte, i) => byte !== value[i])) return `${key} differs`;
    records.delete(key);
  }
  for (const key of records.keys()) return `${key} is only in the second`;
  return undefined;
}
