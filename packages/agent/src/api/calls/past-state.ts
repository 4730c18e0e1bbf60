/** Earlier states of the cluster: the current objects, with all later changes undone. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { projectOfObject } from '@n3x/core/access/needs';
import { N3xError } from '@n3x/core/base/errors';
import { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange, Subject } from '@n3x/core/model/object';
import { nameOf } from '@n3x/core/model/object';
import { SUBJECT_KINDS } from '@n3x/core/model/object-kinds';
import { DEFAULT_PROJECT } from '@n3x/core/model/vm/vm-name';
import type { Caller } from '../../access/caller.ts';
import { clientGone } from '../../base/waiting.ts';
import type { ApiBackend } from './backend.ts';

/** Objects that are handled per turn of the event loop. */
const PIECE_OBJECTS = 256;

/** A moment in the past, by index or by the answering host's clock. */
export interface Moment {
  /** A Raft index. */
  readonly at?: number | undefined;
  /** A wall clock time, in ms since 1970. */
  readonly atMs?: number | undefined;
}

/** Whether a query asks for the past. */
export function isPast({ at, atMs }: Moment): boolean {
  return at !== undefined || atMs !== undefined;
}

/** Returns the cluster's record, and all objects of the other kinds that events can be about. */
function subjectsOf(state: ClusterState): Subject[] {
  return SUBJECT_KINDS.flatMap((kind): Subject[] => {
    if (kind === 'cluster') return state.cluster === undefined ? [] : [state.cluster];
    return kind === 'host' ? [...state.hosts()] : [...state.table(kind).all()];
  });
}

/** Returns a key that identifies an object over time. Hosts use their id, because a name can pass to another host. */
function keyOf(object: Subject): string {
  return `${object.kind}/${object.kind === 'host' ? object.id : nameOf(object.kind, object)}`;
}

async function inPieces<T>(items: Iterable<T>, each: (item: T) => void): Promise<void> {
  let count = 0;
  for (const item of items) {
    each(item);
    if (++count % PIECE_OBJECTS === 0) await nextTurn();
  }
}

/**
 * Rebuilds the state at `index` by undoing `later`, which has all changes since then. The result has no events, results
 * or released addresses. `now` is read before the first `await`, so it may change afterwards.
 */
export async function stateWithChangesUndone(
  now: ClusterState,
  later: readonly ObjectChange[],
  index: number,
): Promise<ClusterState> {
  const objects = new Map<string, Subject>();
  await inPieces(subjectsOf(now), (object) => objects.set(keyOf(object), object));
  await inPieces(later.toReversed(), ({ before = null, object }) => {
    // Undo a creation by deleting the object, and any other change by putting back its earlier version.
    if (object !== null && object.kind !== 'event' && before === null) objects.delete(keyOf(object));
    if (before !== null && before.kind !== 'event') objects.set(keyOf(before), before);
  });
  const past = new ClusterState(now.limits);
  // Hosts stay in the order of their first `put`, which must be by id.
  const hosts = [...objects.values()].filter((object) => object.kind === 'host');
  for (const host of hosts.sort((a, b) => a.id - b.id)) past.put(host);
  await inPieces(objects.values(), (object) => past.put(object));
  if (index > 0) past.advance(index);
  return past;
}

/**
 * The tail of the queue of past states to build. Only one is built at a time, which bounds memory and the time of an
 * event loop turn.
 */
let queueTail: Promise<unknown> = Promise.resolve();

/**
 * The state at a moment. Rejects with `N3X_COMPACTED` if this host has forgotten it, and with `N3X_INVALID` for an index
 * in the future.
 */
export function pastState(
  backend: ApiBackend,
  stateNow: () => ClusterState,
  { at, atMs }: Moment,
  signal: AbortSignal,
): Promise<ClusterState> {
  const built = queueTail.then(() => {
    if (signal.aborted) throw clientGone();
    if (at !== undefined && atMs !== undefined) throw new N3xError('N3X_INVALID', 'use either at or atMs');
    const now = stateNow();
    const timeline = backend.timeline();
    const index = at ?? timeline.indexAt(atMs ?? 0);
    const later = index === null ? null : backend.changesSince(index);
    if (index === null || later === null) {
      const { oldest } = timeline;
      const since = `index ${oldest.index} (${new Date(oldest.atMs).toISOString()})`;
      const message = `host ${backend.local().name} remembers states only since ${since}: choose a later moment, or read the events`;
      throw new N3xError('N3X_COMPACTED', message, { details: { oldest } });
    }
    if (index > now.index) {
      throw new N3xError('N3X_INVALID', `index ${index} is in the future: the latest index is ${now.index}`);
    }
    return stateWithChangesUndone(now, later, index);
  });
  // The caller gets the error. The queue must keep neither it nor the state.
  queueTail = Promise.allSettled([built]).then(() => undefined);
  return built;
}

/**
 * Removes from `past` the earlier projects that had the same name as one of the caller's projects, because a role in a
 * project does not extend to them. Throws `N3X_FORBIDDEN` if the request is about one of them (`asked`), or if the
 * caller has no other project.
 */
export function hideFormerProjects(caller: Caller, past: ClusterState, now: ClusterState, asked?: string): void {
  if (caller.seesIn('vm', undefined)) return;
  const visibleProjects = [...past.table('project').all()].filter(({ name }) => caller.seesIn('vm', name));
  const former = visibleProjects
    .filter(({ name, createdAtMs }) => now.table('project').get(name)?.createdAtMs !== createdAtMs)
    .map(({ name }) => name);
  const seesOnlyFormer = former.length === visibleProjects.length && !caller.seesIn('vm', DEFAULT_PROJECT);
  const refused = former.find((name) => (asked === undefined ? seesOnlyFormer : name === asked));
  if (refused !== undefined) {
    throw new N3xError('N3X_FORBIDDEN', `your project ${refused} did not exist yet: choose a later moment`);
  }
  if (former.length === 0) return;
  const hidden = subjectsOf(past).filter((one) =>
    former.includes(projectOfObject(past, one.kind, nameOf(one.kind, one)) ?? ''),
  );
  for (const object of hidden) past.delete(object);
}
