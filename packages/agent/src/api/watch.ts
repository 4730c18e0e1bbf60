/**
 * Streams changes to one client as JSON lines, no faster than the client can read. A bookmark is a periodic line that
 * carries only the current index.
 */

import type { ServerResponse } from 'node:http';
import { projectOfObject } from '@n3x/core/access/needs';
import type { WatchLine } from '@n3x/core/api/schemas';
import { type ErrorBody, N3xError } from '@n3x/core/base/errors';
import type { ObjectChange } from '@n3x/core/model/object';
import { isOfProject } from '@n3x/core/model/secret/secret';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import type { Caller } from '../access/caller.ts';
import { objectView } from '../views/object-view.ts';
import { vmBrief } from '../views/views.ts';
import type { ApiBackend } from './calls/backend.ts';
import { ProjectBirths } from './calls/project-births.ts';

export interface WatchLimits {
  /** Maximum length of live changes waiting for a slow reader, in characters. */
  readonly bufferMax: number;
  /** Interval in ms between bookmarks, and so the maximum time without a line. */
  readonly bookmarkMs: number;
  /** Time in ms in which a slow reader may still read the data already sent, before its connection is cut. */
  readonly lingerMs: number;
}

/** Limits in production. */
export const WATCH_LIMITS: WatchLimits = { bufferMax: 4_194_304, bookmarkMs: 10_000, lingerMs: 5_000 };

/** The changes that a client wants to see. */
export interface WatchQuery {
  /** Send the changes after this log index. Default: from now on. */
  readonly from?: number | undefined;
  /** Kinds of objects, separated by commas. */
  readonly kinds?: string | undefined;
  readonly name?: string | undefined;
  readonly project?: string | undefined;
  readonly view?: 'full' | 'brief' | undefined;
}

/** Formatted lines, shared by all watches that send the same change. */
const lineCache = new WeakMap<ObjectChange, string>();

/**
 * Starts a watch that sends the changes after `query.from`, or from now on. The watch ends when the client disconnects
 * or is too slow, or when the state is replaced. Throws `N3X_COMPACTED` when changes after `from` are no longer kept.
 * Returns a function that ends the watch.
 */
export function startWatch(
  backend: ApiBackend,
  response: ServerResponse,
  query: WatchQuery,
  limits: WatchLimits,
  caller: Caller,
): () => void {
  const from = query.from ?? backend.state()?.index ?? 0;
  const backlog = backend.changesSince(from);
  if (backlog === null) throw compactedError(`changes after index ${from} are no longer kept`);
  const watch = new Watch(backend, response, query, limits, from, backlog, caller);
  // The guard subscribes first, so that it sees a revocation before the watch sends anything that came with it.
  caller.guard(response, (why) => watch.end(why.toBody()));
  watch.start();
  return () => watch.end(null);
}

function compactedError(what: string): N3xError {
  return new N3xError('N3X_COMPACTED', `${what}: list again and watch from the index of that list`);
}

class Watch {
  readonly #backend: ApiBackend;
  readonly #response: ServerResponse;
  readonly #limits: WatchLimits;
  readonly #kinds: ReadonlySet<string> | null;
  readonly #name: string | undefined;
  readonly #project: string | undefined;
  readonly #isBrief: boolean;
  readonly #from: number;
  readonly #caller: Caller;
  /** Tracks when each project was created, to hide the changes of an earlier project with the same name. */
  readonly #projectCreations = new ProjectBirths();
  /** Changes from before the start. They are sent at the reader's speed and not copied. */
  #backlog: Iterator<ObjectChange> | null;
  /** Later lines that have not been passed to the socket yet. */
  #queue: string[] = [];
  #queuedLength = 0;
  /** Whether the socket's buffer is full, until its next `drain`. */
  #blocked = false;
  #ended = false;
  #unsubscribe: () => void = () => undefined;
  #bookmarkTimer: NodeJS.Timeout | undefined;

  constructor(
    backend: ApiBackend,
    response: ServerResponse,
    query: WatchQuery,
    limits: WatchLimits,
    from: number,
    backlog: readonly ObjectChange[],
    caller: Caller,
  ) {
    this.#caller = caller;
    if (!caller.isSocket) for (const change of backlog) this.#projectCreations.note(change);
    this.#backend = backend;
    this.#response = response;
    this.#limits = limits;
    this.#kinds = query.kinds === undefined ? null : new Set(query.kinds.split(','));
    this.#name = query.name;
    this.#project = query.project;
    this.#isBrief = query.view === 'brief';
    this.#from = from;
    this.#backlog = backlog[Symbol.iterator]();
  }

  start(): void {
    this.#response.writeHead(200, {
      'content-type': 'application/x-ndjson; charset=utf-8',
      'cache-control': 'no-store',
    });
    this.#response.on('drain', () => {
      this.#blocked = false;
      this.#writePending();
    });
    this.#response.once('close', () => this.end(null));
    this.#unsubscribe = this.#backend.subscribe({
      changed: (changes) => this.#changed(changes),
      reset: () => this.end(compactedError('the state of this host was replaced by a snapshot').toBody()),
    });
    // The first bookmark tells the reader that the watch works, and its starting index.
    this.#bookmark();
    this.#bookmarkTimer = setInterval(() => {
      this.#bookmark();
      if (this.#startsInFuture) this.#checkStart();
    }, this.#limits.bookmarkMs);
    this.#bookmarkTimer.unref();
  }

  get #startsInFuture(): boolean {
    return this.#from > (this.#backend.state()?.index ?? this.#from);
  }

  /**
   * Ends the watch if its start index is still in the future after a read barrier. This host may merely be behind, but
   * with an index of another cluster the watch would look healthy and send nothing.
   */
  #checkStart(): void {
    const timeoutMs = this.#limits.bookmarkMs;
    this.#backend.readBarrier({ timeoutMs, signal: AbortSignal.timeout(timeoutMs) }).then(
      () => this.#startsInFuture && this.end(compactedError(`this cluster has no index ${this.#from}`).toBody()),
      // Without a quorum nobody can tell. The next bookmark asks again.
      () => undefined,
    );
  }

  /** Ends the stream. If there is a reason, sends it as the last line. */
  end(reason: ErrorBody | null): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#unsubscribe();
    clearInterval(this.#bookmarkTimer);
    this.#queue = [];
    this.#backlog = null;
    if (reason !== null) this.#response.write(lineText({ type: 'error', error: reason }));
    this.#response.end();
    const cut = setTimeout(() => this.#response.destroy(), this.#limits.lingerMs);
    cut.unref();
    this.#response.once('close', () => clearTimeout(cut));
  }

  #changed(changes: readonly ObjectChange[]): void {
    for (const change of changes) {
      this.#projectCreations.note(change);
      if (change.index > this.#from && this.#shouldSend(change)) this.#enqueue(this.#lineOf(change));
      if (this.#ended) return;
    }
    this.#writePending();
  }

  #bookmark(): void {
    const index = this.#backend.state()?.index;
    if (index === undefined) {
      this.end({ code: 'N3X_NOT_INITIALISED', message: 'this host has left its cluster' });
      return;
    }
    this.#enqueue(lineText({ type: 'bookmark', index: Math.max(index, this.#from) }));
    if (!this.#ended) this.#writePending();
  }

  #enqueue(line: string): void {
    this.#queuedLength += line.length;
    this.#queue.push(line);
    if (this.#queuedLength <= this.#limits.bufferMax) return;
    const message = 'the reader is too slow: watch again from the last index it saw';
    this.end({ code: 'N3X_OVERLOADED', message });
  }

  /** Passes lines to the socket until it asks to wait. */
  #writePending(): void {
    while (!this.#blocked && !this.#ended) {
      const line = this.#next();
      if (line === null) return;
      this.#blocked = !this.#response.write(line);
    }
  }

  /**
   * Returns what to write next: one line of the backlog or, after the backlog, all queued lines joined. Null if nothing
   * waits.
   */
  #next(): string | null {
    while (this.#backlog !== null) {
      const step = this.#backlog.next();
      if (step.done === true) this.#backlog = null;
      else if (this.#shouldSend(step.value)) return this.#lineOf(step.value);
    }
    if (this.#queue.length === 0) return null;
    const lines = this.#queue.join('');
    this.#queue = [];
    this.#queuedLength = 0;
    return lines;
  }

  /** Whether a change matches the query, and the caller may see it. */
  #shouldSend(change: ObjectChange): boolean {
    if (this.#kinds !== null && !this.#kinds.has(change.kind)) return false;
    if (change.kind === 'secret' && !isOfProject(change.name)) return false;
    if (!this.#caller.isSocket && !this.#maySee(change)) return false;
    if (this.#project !== undefined && this.#projectOf(change) !== this.#project) return false;
    if (this.#name === undefined) return true;
    // Events match by their subject, since nobody knows an event's name in advance.
    return (change.object?.kind === 'event' ? change.object.about.name : change.name) === this.#name;
  }

  #projectOf({ name, object, before }: ObjectChange): string | undefined {
    const subject = object ?? before ?? undefined;
    if (subject === undefined) return undefined;
    if (subject.kind === 'volume') return projectOf(subject.formerVm);
    if (subject.kind === 'snapshot') return projectOf(subject.vm);
    const about = subject.kind === 'event' ? subject.about : { kind: subject.kind, name };
    return projectOfObject(this.#backend.state(), about.kind, about.name);
  }

  /**
   * Whether the caller may see a change. An event counts as the kind of object that it is about, and a removed event is
   * hidden.
   */
  #maySee(change: ObjectChange): boolean {
    const { kind, object, index } = change;
    const subjectKind = object?.kind === 'event' ? object.about.kind : kind;
    return (
      subjectKind !== 'event' && this.#projectCreations.shows(this.#caller, subjectKind, this.#projectOf(change), index)
    );
  }

  /** Formats a change, without the names and values that the caller may not see. */
  #lineOf(change: ObjectChange): string {
    const line = this.#unredactedLineOf(change);
    return this.#caller.seesEverything ? line : `${JSON.stringify(this.#caller.shown(JSON.parse(line)))}\n`;
  }

  /** Formats a change without hiding anything from the caller. */
  #unredactedLineOf(change: ObjectChange): string {
    const { index, kind, name, object } = change;
    const state = this.#backend.state();
    if (this.#isBrief && object?.kind === 'vm' && state !== null) {
      return lineText({ type: 'changed', index, kind, name, object: vmBrief(state, object) });
    }
    const cached = lineCache.get(change);
    if (cached !== undefined) return cached;
    let line: string;
    if (object === null || state === null) line = lineText({ type: 'removed', index, kind, name });
    else {
      const view = objectView(state, object, this.#backend.local().leaderId, Date.now());
      line = lineText({ type: 'changed', index, kind, name, object: view });
    }
    lineCache.set(change, line);
    return line;
  }
}

function lineText(line: WatchLine): string {
  return `${JSON.stringify(line)}\n`;
}
