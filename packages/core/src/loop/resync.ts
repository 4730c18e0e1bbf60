/**
 * Resync: replaces the state of a host that has diverged from the others, after a user has requested it. The source (a
 * server with a good state) begins the transfer, because the diverged host may have refused the request when it applied
 * it. The host replays its own log on the received snapshot, and replaces only the records of its state. Raft notices
 * nothing.
 */
import { type BackoffLimits, backoffDelay } from '../base/backoff.ts';
import type { Command } from '../machine/command.ts';
import { resyncSources } from '../machine/host/divergence.ts';
import type { Host } from '../model/host/host.ts';
import type { Ports } from '../ports/ports.ts';
import type { LogIndex, NodeId } from '../raft/types.ts';
import type { SnapshotAck, SnapshotChunk } from '../wire/peer-message.ts';
import type { Consensus } from './consensus.ts';
import type { Replica } from './replica.ts';
import { type ReceivedSnapshot, SnapshotReceiver } from './snapshot-receiver.ts';
import { GIVE_UP_MS, SnapshotSender } from './snapshot-sender.ts';

/** Time in ms between two searches for requests. Each begins at most one transfer. */
const SEARCH_MS = 1_000;
/** Maximum number of hosts that get the state at the same time. */
const TRANSFERS_MAX = 4;
/** The pause after a transfer, if the request is still there. */
const RETRY: BackoffLimits = [5_000, 60_000];

/** What both sides need from their loop. */
export interface ResyncParts extends Pick<Ports, 'transport' | 'journal'> {
  readonly hostId: NodeId;
  readonly consensus: Consensus;
  readonly replica: Replica;
  /** Whether this host is the relay of another. Undefined if the other needs no relay. */
  isRelayOf(id: NodeId): boolean | undefined;
  /** Queues a command of this host for the log. `key` identifies it among repeats. */
  offer(key: string, command: Command): void;
  /** The state was replaced. */
  replaced(): void;
}

/** The side of a server that sends its state. */
export class ResyncSource {
  readonly #parts: ResyncParts;
  readonly #sender: SnapshotSender;
  readonly #attempts = new Map<NodeId, { count: number; nextMs: number }>();
  #nowMs = 0;
  #nextSearchMs = 0;

  constructor(parts: ResyncParts) {
    this.#parts = parts;
    this.#sender = new SnapshotSender({
      send: (to, message) => parts.transport.send(to, { type: 'resync', message }),
      finished: (to) => {
        const attempts = this.#attempts.get(to);
        if (attempts !== undefined) attempts.nextMs = this.#nowMs + backoffDelay(attempts.count, RETRY);
      },
    });
  }

  /** Whether no host waits for this one's state. */
  get isIdle(): boolean {
    return this.#attempts.size === 0;
  }

  acknowledged(from: NodeId, { index, next }: SnapshotAck): void {
    this.#sender.acknowledged(from, index, next, this.#nowMs);
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    if (this.#attempts.size > 0) this.#sender.tick(nowMs);
    if (nowMs < this.#nextSearchMs) return;
    this.#nextSearchMs = nowMs + SEARCH_MS;
    const { state } = this.#parts.replica;
    for (const id of this.#attempts.keys()) {
      if (this.#isSourceFor(state.host(id))) continue;
      this.#attempts.delete(id);
      this.#sender.cancel(id);
    }
    if (state.host(this.#parts.hostId)?.settings.role === 'agent' || this.#sender.size >= TRANSFERS_MAX) return;
    for (const host of state.hosts()) {
      if (!this.#isSourceFor(host) || nowMs < (this.#attempts.get(host.id)?.nextMs ?? 0)) continue;
      this.#start(host);
      return;
    }
  }

  /** Whether this host is the source that must send its state to `host`. */
  #isSourceFor(host: Host | undefined): boolean {
    if (host?.divergence === undefined || !host.reachable) return false;
    const { hostId, replica } = this.#parts;
    const sources = resyncSources(replica.state, host);
    // A host that needs a relay gets the state from that relay. Any other host gets it from the preferred source.
    return sources.includes(hostId) && (this.#parts.isRelayOf(host.id) ?? sources[0] === hostId);
  }

  #start({ id, name }: Host): void {
    const { consensus, replica, journal } = this.#parts;
    const { applied } = consensus;
    this.#attempts.set(id, { count: (this.#attempts.get(id)?.count ?? 0) + 1, nextMs: Number.POSITIVE_INFINITY });
    journal.log('info', 'resync.sending', { name, index: applied.index });
    this.#sender.start(id, applied.term, applied, replica.state.records(), this.#nowMs);
  }
}

/** A snapshot from its first piece until it is used. */
interface Incoming {
  readonly receiver: SnapshotReceiver;
  readonly index: LogIndex;
  readonly heardMs: number;
  readonly complete: ReceivedSnapshot | null;
}

/** The side of the diverged host, which receives a state. */
export class ResyncTarget {
  readonly #parts: ResyncParts;
  #incoming: Incoming | undefined;
  /** Index of the resync request that this host has carried out, until the log records that. */
  #doneRequestIndex: LogIndex | undefined;
  #nowMs = 0;

  constructor(parts: ResyncParts) {
    this.#parts = parts;
  }

  /** Whether no resync is in progress. */
  get isIdle(): boolean {
    return this.#incoming === undefined && this.#doneRequestIndex === undefined;
  }

  /** The index after which it needs the log, if any. */
  needs(): LogIndex[] {
    return this.#incoming === undefined ? [] : [this.#incoming.index];
  }

  received(from: NodeId, chunk: SnapshotChunk): void {
    if (this.#doneRequestIndex !== undefined || this.#incoming?.complete) return;
    const receiver = this.#incoming?.receiver ?? new SnapshotReceiver();
    const { ack, complete } = receiver.receive(from, chunk);
    if (ack === null) return;
    this.#incoming = { receiver, index: chunk.snapshot.index, heardMs: this.#nowMs, complete };
    this.#parts.transport.send(from, { type: 'resync', message: ack });
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    if (this.#doneRequestIndex !== undefined) this.#report(this.#doneRequestIndex);
    if (this.#incoming === undefined) return;
    const { complete, index, heardMs } = this.#incoming;
    const { consensus, journal } = this.#parts;
    if (complete !== null && consensus.applied.index >= index && !consensus.isReplacingState) {
      this.#incoming = undefined;
      const reason = this.#install(complete);
      if (reason !== undefined) journal.log('warn', 'resync.dropped', { from: complete.from, index, reason });
    } else if (nowMs - heardMs >= GIVE_UP_MS) this.#incoming = undefined;
  }

  /**
   * Replaces the state with the snapshot, brought up to date. Returns the reason if the snapshot is of no use; its
   * source then sends a later one.
   */
  #install({ from, snapshot, records }: ReceivedSnapshot): string | undefined {
    const { hostId, consensus, replica, journal } = this.#parts;
    const isCurrent = snapshot.index === consensus.applied.index;
    const entries = isCurrent ? [] : consensus.appliedAfter(snapshot.index, Number.POSITIVE_INFINITY);
    if (entries === undefined) return 'the log after it is compacted';
    // Only Raft can compute the configuration that such an entry gives.
    if (entries.some(({ type }) => type === 'confChange')) return 'the members have changed meanwhile';
    const fresh = replica.rebuild(snapshot.index, records, entries);
    if ('problem' in fresh) return fresh.problem;
    const self = fresh.state.host(hostId);
    if (!resyncSources(fresh.state, self).includes(from)) return 'no request names its sender as a source';
    consensus.replaceRecords(fresh.changes);
    replica.replace(fresh.state);
    this.#doneRequestIndex = self?.divergence?.resync?.index;
    journal.log('info', 'resync.taken', { from, index: fresh.state.index });
    this.#parts.replaced();
    return undefined;
  }

  /** Proposes `hostResynced` until the log has cleared the request at `index`. */
  #report(index: LogIndex): void {
    const { hostId, consensus, replica } = this.#parts;
    if (replica.state.host(hostId)?.divergence?.resync?.index !== index) this.#doneRequestIndex = undefined;
    else if (!consensus.isReplacingState) this.#parts.offer('hostResynced', { type: 'hostResynced', hostId, index });
  }
}
