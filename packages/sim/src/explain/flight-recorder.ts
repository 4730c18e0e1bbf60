/**
 * Records the events that are needed for a run's story, which is the readable explanation of a violation. Faults, notes
 * and leaders are kept for the whole run, and all other events only within a time window. The run is repeated to
 * produce the story, so the window is known in advance.
 */
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import type { TraceEvent } from '../trace/event.ts';
import type { StoryKind } from '../world/rule.ts';

/** An event in the window, or a rare one from the whole run. */
export interface StoryEvent {
  readonly atMs: number;
  readonly event: TraceEvent;
  /** For a message: the time when it was sent. */
  readonly sentMs?: number;
}

/** The state of a host at the end of the window. */
export interface HostAtEnd {
  readonly isUp: boolean;
  readonly role: string;
  readonly term: number;
  readonly applied: number;
}

/** A period in which a host led. */
export interface Leadership {
  readonly host: string;
  readonly term: number;
  readonly fromMs: number;
  untilMs: number | undefined;
}

/** Maximum number of kept faults, and of kept leadership periods. */
const KEPT_MAX = 20_000;
/** Number of the latest events that the window keeps at least. It is trimmed at twice this size. */
const WINDOW_MAX = 100_000;

/**
 * Returns the category under which a story shows a message. Returns undefined for a `members` message, which stories
 * omit.
 */
export function kindOf(message: PeerMessage | undefined): StoryKind | undefined {
  if (message === undefined) return undefined;
  if (message.type !== 'raft') return message.type === 'members' ? undefined : 'snapshots';
  switch (message.message.type) {
    case 'MsgVote':
    case 'MsgVoteResp':
    case 'MsgPreVote':
    case 'MsgPreVoteResp':
    case 'MsgTimeoutNow':
    case 'MsgTransferLeader':
      return 'votes';
    case 'MsgApp':
    case 'MsgAppResp':
    case 'MsgProp':
      return 'entries';
    case 'MsgReadIndex':
    case 'MsgReadIndexResp':
      return 'reads';
    case 'MsgHeartbeat':
    case 'MsgHeartbeatResp':
      return 'heartbeats';
    default:
      return 'snapshots';
  }
}

/** The record of one run. */
export class FlightRecorder {
  readonly #fromMs: number;
  readonly #toMs: number;
  readonly #window: StoryEvent[] = [];
  readonly #faults: StoryEvent[] = [];
  readonly #hosts = new Map<string, HostAtEnd>();
  readonly #leaderships: Leadership[] = [];
  readonly #sentMs = new Map<PeerMessage, number>();
  readonly #namesById = new Map<number, string>();

  /** Keeps everything from `fromMs` to `toMs`. */
  constructor(fromMs: number, toMs: number) {
    this.#fromMs = fromMs;
    this.#toMs = toMs;
  }

  /** The events of the window, oldest first. */
  get window(): readonly StoryEvent[] {
    return this.#window;
  }

  /** Faults and notes of the whole run. */
  get faults(): readonly StoryEvent[] {
    return this.#faults;
  }

  /** All hosts that ever started, in their state at the end of the window. */
  get hosts(): ReadonlyMap<string, HostAtEnd> {
    return this.#hosts;
  }

  /** Name of the host with this Raft id. */
  nameOf(id: number): string {
    return this.#namesById.get(id) ?? `id ${id}`;
  }

  /** Leaders and their periods. */
  get leaderships(): readonly Leadership[] {
    return this.#leaderships;
  }

  /** Records an event. Call it in the order in which they happen. */
  take(atMs: number, event: TraceEvent): void {
    if (atMs > this.#toMs) return;
    this.#track(atMs, event);
    if (event.type === 'message') {
      this.#recordMessage(atMs, event);
      return;
    }
    if (event.type === 'fault' || event.type === 'note') this.#addFault({ atMs, event });
    if (atMs >= this.#fromMs) this.#addToWindow({ atMs, event });
  }

  #recordMessage(atMs: number, event: Extract<TraceEvent, { type: 'message' }>): void {
    const { type, message } = event.event;
    if (message === undefined) return;
    if (type === 'sent') {
      // Bounds the map by emptying it. This also removes old messages that will never arrive.
      if (this.#sentMs.size > WINDOW_MAX) this.#sentMs.clear();
      this.#sentMs.set(message, atMs);
      return;
    }
    if (atMs < this.#fromMs || type === 'doubled') return;
    const sentMs = this.#sentMs.get(message);
    this.#addToWindow(sentMs === undefined ? { atMs, event } : { atMs, event, sentMs });
  }

  #addToWindow(event: StoryEvent): void {
    this.#window.push(event);
    if (this.#window.length > 2 * WINDOW_MAX) this.#window.splice(0, WINDOW_MAX);
  }

  #addFault(event: StoryEvent): void {
    if (this.#faults.length < KEPT_MAX) this.#faults.push(event);
  }

  /** Updates the host states and the leadership periods from an event. */
  #track(atMs: number, event: TraceEvent): void {
    const before = 'host' in event ? this.#hosts.get(event.host) : undefined;
    switch (event.type) {
      case 'start':
        this.#namesById.set(event.id, event.host);
        this.#hosts.set(event.host, { isUp: true, role: 'starting', term: before?.term ?? 0, applied: event.applied });
        return;
      case 'stop':
        if (before !== undefined) this.#hosts.set(event.host, { ...before, isUp: false });
        this.#endLeading(event.host, atMs);
        return;
      case 'apply':
        if (before !== undefined) this.#hosts.set(event.host, { ...before, applied: event.index });
        return;
      case 'role': {
        const { host, role, term } = event;
        this.#hosts.set(host, { isUp: true, role, term, applied: before?.applied ?? 0 });
        this.#endLeading(host, atMs);
        if (role !== 'leader') return;
        this.#leaderships.push({ host, term, fromMs: atMs, untilMs: undefined });
        if (this.#leaderships.length > KEPT_MAX) this.#leaderships.shift();
      }
    }
  }

  #endLeading(host: string, atMs: number): void {
    const last = this.#leaderships.findLast((leadership) => leadership.host === host);
    if (last !== undefined) last.untilMs ??= atMs;
  }
}
