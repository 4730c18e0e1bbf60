/** Records a world's events: always as a digest, and as text on request. */
import type { LoopStatus } from '@n3x/core/loop/host-loop';
import type { StorageWrite, StoredState } from '@n3x/core/ports/storage';
import type { Role } from '@n3x/core/raft/types';
import type { NetworkEvent } from '../world/network.ts';
import type { ObservedHost, WorldObserver } from '../world/observer.ts';
import { Digest } from './digest.ts';
import type { TraceEvent } from './event.ts';
import { formatEvent } from './format.ts';

/** The trace of one run. */
export class Trace implements WorldObserver {
  readonly #digest = new Digest();
  readonly #now: () => number;
  readonly #onLine: ((text: string) => void) | undefined;
  readonly #onEvent: ((atMs: number, event: TraceEvent) => void) | undefined;
  /** The role, term and applied index that were last recorded for each host. */
  readonly #lastStatus = new Map<string, { role: Role; term: number; applied: number }>();
  #eventCount = 0;

  /** `now` returns virtual ms. `line` receives each line if text is wanted, and `event` each event. */
  constructor(now: () => number, line?: (text: string) => void, event?: (atMs: number, event: TraceEvent) => void) {
    this.#now = now;
    this.#onLine = line;
    this.#onEvent = event;
  }

  /** Number of events so far. */
  get events(): number {
    return this.#eventCount;
  }

  /** Digest of everything so far. */
  digest(): string {
    return this.#digest.hex();
  }

  /** Records one event. */
  record(event: TraceEvent): void {
    this.#eventCount++;
    const now = this.#now();
    this.#digest.number(now);
    this.#digest.text(event.type);
    if (event.type === 'message') mixMessage(this.#digest, event.event);
    else mixFields(this.#digest, event);
    this.#onLine?.(formatEvent(now, event));
    this.#onEvent?.(now, event);
  }

  /** Records a network event. */
  network(event: NetworkEvent): void {
    // The trace records a message only when it arrives or is lost. Its sending is reported only to the event callback.
    if (event.type !== 'sent') this.record({ type: 'message', event });
    else this.#onEvent?.(this.#now(), { type: 'message', event });
  }

  started(host: ObservedHost, stored: StoredState): void {
    this.#lastStatus.delete(host.name);
    const last = stored.compacted.index + stored.entries.length;
    const { name, id } = host;
    this.record({ type: 'start', host: name, id, applied: stored.applied.index, last });
  }

  stopped(host: ObservedHost, kind: 'process' | 'power'): void {
    this.record({ type: 'stop', host: host.name, kind });
  }

  writing(host: ObservedHost, { entries, hardState, snapshot }: StorageWrite): void {
    const first = entries?.[0]?.index ?? 0;
    const last = entries?.at(-1)?.index ?? 0;
    if (first === 0 && hardState === undefined && snapshot === undefined) return;
    const { term, vote } = hardState ?? { term: 0, vote: 0 };
    this.record({ type: 'write', host: host.name, first, last, term, vote, snapshot: snapshot?.meta.index ?? 0 });
  }

  /** Called after a host has processed an input. Records changes of its role, term and applied index. */
  settled(host: ObservedHost, { role, term, appliedIndex }: LoopStatus): void {
    const { loop, name } = host;
    if (loop === undefined) return;
    const previous = this.#lastStatus.get(name);
    if (previous !== undefined && previous.role === role && previous.term === term && previous.applied === appliedIndex)
      return;
    if (previous?.role !== role || previous.term !== term) this.record({ type: 'role', host: name, role, term });
    if (previous?.applied !== appliedIndex) {
      this.record({ type: 'apply', host: name, index: appliedIndex, hash: loop.state.hash() });
    }
    this.#lastStatus.set(name, { role, term, applied: appliedIndex });
  }
}

function mixMessage(digest: Digest, { type, from, to, message }: NetworkEvent): void {
  digest.text(type);
  digest.number(from * 4096 + to);
  if (message?.type !== 'raft') return;
  digest.text(message.message.type);
  digest.number(message.message.term);
  if ('index' in message.message) digest.number(message.message.index);
}

function mixFields(digest: Digest, fields: Readonly<Record<string, string | number>>): void {
  // For such objects, `Object.values` takes several times as long.
  for (const key in fields) {
    const value = fields[key] ?? '';
    if (typeof value === 'number') digest.number(value);
    else digest.text(value);
  }
}
