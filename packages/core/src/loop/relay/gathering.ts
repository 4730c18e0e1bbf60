/**
 * A relay gathers the heartbeats, renewals and reads of its agents. All of them together cost the leader one message and
 * one read. The delay is safe for leases: an agent counts from its request, and the leader from the arrival.
 */

import { NONE } from '../../base/none.ts';
import type { LogIndex, NodeId } from '../../raft/types.ts';
import type { AgentReport, LeaseRenewMessage, SubscribeMessage } from '../../wire/peer-message.ts';
import type { Feeds } from './feeds.ts';
import type { RelayParts } from './parts.ts';

/** Minimum time in ms between two reports to the leader. */
const GATHER_MS = 100;

/** The heartbeat number and the read context that an agent wants confirmed; 0 and empty for none. */
type Asked = Pick<SubscribeMessage, 'beat' | 'read'>;

/** What one relay has gathered. It keeps only the latest of each agent. */
export class Gathering {
  readonly #parts: RelayParts;
  readonly #feeds: Feeds;
  #reports = new Map<NodeId, AgentReport>();
  #toConfirm = new Map<NodeId, Asked>();
  #isConfirmDue = false;
  #isReading = false;
  #reportedMs = Number.NEGATIVE_INFINITY;

  constructor(parts: RelayParts, feeds: Feeds) {
    this.#parts = parts;
    this.#feeds = feeds;
  }

  subscribe(id: NodeId, { applied, beat, read }: SubscribeMessage): void {
    this.#reports.set(id, { ...this.#reports.get(id), id, applied });
    if (beat === 0 && read === '') return;
    const before = this.#toConfirm.get(id);
    this.#toConfirm.set(id, { beat: beat || (before?.beat ?? 0), read: read || (before?.read ?? '') });
    if (read !== '') this.#isConfirmDue = true;
  }

  /** Takes a renewal. False if its host does not use this relay. */
  renewal(id: NodeId, renewal: LeaseRenewMessage): boolean {
    const applied = this.#feeds.appliedBy(id);
    if (applied !== undefined) this.#reports.set(id, { id, applied, renewal });
    return applied !== undefined;
  }

  /** The reports to send now, if any. Call it on every tick, also without a leader: old reports would hide a lost agent. */
  takeReports(nowMs: number): AgentReport[] | undefined {
    if (this.#reports.size === 0 || nowMs - this.#reportedMs < GATHER_MS - 10) return undefined;
    this.#reportedMs = nowMs;
    this.#isConfirmDue = true;
    const reports = [...this.#reports.values()];
    this.#reports = new Map();
    return reports;
  }

  /** Confirms heartbeats and reads, after a read that has begun later than all of them. */
  run(): void {
    if (!this.#isConfirmDue || this.#isReading) return;
    this.#isConfirmDue = false;
    const asked = this.#toConfirm;
    if (asked.size === 0) return;
    this.#toConfirm = new Map();
    this.#isReading = true;
    this.#parts.read((outcome) => {
      this.#isReading = false;
      if (outcome.type === 'ready') this.#confirm(asked, outcome.index);
    });
  }

  #confirm(asked: ReadonlyMap<NodeId, Asked>, index: LogIndex): void {
    const { leader } = this.#parts.consensus;
    if (leader === NONE) return;
    for (const [id, { beat, read }] of asked) {
      this.#parts.transport.send(id, { type: 'confirm', beat, read, index, leader });
      this.#feeds.probe(id);
      if (read === '') this.#feeds.offer(id, index);
      else this.#feeds.sendNow(id, index);
    }
  }
}
