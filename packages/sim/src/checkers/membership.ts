/**
 * Checks changes of the voters against the messages that the simulated network has really delivered. When a leader
 * writes a change to its log, both the old and the new voters need a majority that is alive and reachable. A new voter
 * must have caught up, and no living voter may be replaced without a reason.
 */
import type { ClusterSettings } from '@n3x/core/model/cluster/cluster';
import type { StorageWrite } from '@n3x/core/ports/storage';
import type { ConfChange, LogIndex, NodeId, Term } from '@n3x/core/raft/types';
import { linkKey } from '../world/link.ts';
import type { NetworkEvent } from '../world/network.ts';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { LogViews } from './log-views.ts';

export const SAFE_MEMBERSHIP = rule('S1 safe-membership', {
  summary: 'a leader changes the voters only when needed, and only if the reachable ones can commit the change',
  promise:
    'A leader changes the voters only when this is needed, the new voters have caught up, and it hears from majorities of both the old and the new voters.',
  broken:
    'A leader wrote a change that could not be committed at that moment, or that was not needed. Look at which hosts were down or cut off at that time, and at when the leader last heard from them.',
  shows: ['entries', 'writes', 'snapshots'],
});

/** Maximum age in true ms of a message that may still count as recent, because the leader's clock may be slow. */
const RECENTLY_HEARD_MS = 3_000;
/** Maximum number of entries that a new voter may lack, including the ones in flight. */
const LAG_ENTRIES = 384;
/** Clocks may be fast, so a period on a host's clock may last only this fraction of it in true time. */
const TRUE_TIME_FRACTION_MIN = 0.75;

/** Options of the checker. */
export interface MembershipCheckerOptions {
  readonly nowMs: () => number;
  readonly views: LogViews;
  readonly settings: ClusterSettings;
}

/** Checks all configuration changes. */
export class MembershipChecker implements WorldObserver {
  readonly #options: MembershipCheckerOptions;
  readonly #hosts = new Map<NodeId, ObservedHost>();
  /** Time of the last message from each host to each other one, by direction. */
  readonly #arrived = new Map<number, { atMs: number }>();
  /** The changes that have been checked, as `INDEX/TERM`. */
  readonly #checkedEntries = new Set<string>();
  #changes = 0;

  constructor(options: MembershipCheckerOptions) {
    this.#options = options;
  }

  /** Number of checked changes of voters. */
  get changes(): number {
    return this.#changes;
  }

  started(host: ObservedHost): void {
    this.#hosts.set(host.id, host);
  }

  /** An event on a link. */
  network({ type, from, to }: NetworkEvent): void {
    if (type === 'delivered') this.arrived(from, to);
  }

  /** A message has reached a host, over a link or straight from a workload. */
  arrived(from: NodeId, to: NodeId): void {
    const last = this.#arrived.get(linkKey(from, to));
    if (last === undefined) this.#arrived.set(linkKey(from, to), { atMs: this.#options.nowMs() });
    else last.atMs = this.#options.nowMs();
  }

  writing(host: ObservedHost, { entries = [] }: StorageWrite): void {
    for (const entry of entries) {
      if (entry.type === 'confChange') this.#checkChange(host, entry.index, entry.term, entry.change);
    }
  }

  #checkChange(host: ObservedHost, index: LogIndex, term: Term, { changes }: ConfChange): void {
    const status = host.loop?.status;
    if (status?.role !== 'leader' || status.term !== term || changes.length === 0) return;
    const key = `${index}/${term}`;
    if (this.#checkedEntries.has(key)) return;
    this.#checkedEntries.add(key);
    const before = status.confState.voters;
    const after = new Set(before);
    for (const { type, node } of changes) {
      if (type === 'addVoter') after.add(node);
      else if (type !== 'update') after.delete(node);
    }
    const added = [...after].filter((id) => !before.includes(id));
    const dropped = before.filter((id) => !after.has(id));
    if (added.length + dropped.length === 0) return;
    this.#changes++;
    const text = `${host.name} changes the voters ${before.join(' ')} to ${[...after].join(' ')}`;
    this.#assertMajorityHeard(host, before, `${text}, but cannot hear a majority of the old voters`);
    this.#assertMajorityHeard(host, [...after], `${text}, but cannot hear a majority of the new voters`);
    for (const id of added) this.#assertFitToVote(host, id, status.commitIndex, text);
    // Unless the number of voters shrinks, a dropped voter is being replaced, which needs a reason.
    if (after.size >= before.length)
      for (const id of dropped) this.#assertReplacementJustified(host, id, before.length, text);
  }

  /**
   * Returns for how long the leader has not heard from host `id`. For a stalled leader it measures up to the start of
   * the stall, because no program can notice a stall between reading its clock and writing.
   */
  #silentMs(id: NodeId, leader: ObservedHost, nowMs = leader.stalledAtMs ?? this.#options.nowMs()): number {
    if (id === leader.id) return 0;
    return nowMs - (this.#arrived.get(linkKey(id, leader.id))?.atMs ?? Number.NEGATIVE_INFINITY);
  }

  #assertMajorityHeard(leader: ObservedHost, voters: readonly NodeId[], message: string): void {
    const heard = voters.filter((id) => this.#silentMs(id, leader) <= RECENTLY_HEARD_MS);
    if (heard.length * 2 <= voters.length) throw new Violation(SAFE_MEMBERSHIP, message);
  }

  /** Checks that the leader has recently heard from a new voter, and that the voter has caught up. */
  #assertFitToVote(leader: ObservedHost, id: NodeId, committed: LogIndex, text: string): void {
    const silent = this.#silentMs(id, leader);
    if (silent > RECENTLY_HEARD_MS)
      throw new Violation(SAFE_MEMBERSHIP, `${text}; ${id} was silent for ${Math.round(silent)} ms`);
    const host = this.#hosts.get(id);
    const lastLogIndex = host === undefined ? 0 : this.#options.views.of(host).lastIndex;
    if (lastLogIndex + LAG_ENTRIES >= committed) return;
    throw new Violation(SAFE_MEMBERSHIP, `${text}; ${id} has ${lastLogIndex} entries of ${committed}`);
  }

  /**
   * Checks the reason for replacing a voter. The voter must be leaving, have become an agent, or have been silent for
   * the grace period. One exception: while the only vote moves to another host, there are briefly two voters, and a
   * host that shuts down may then be dropped too.
   */
  #assertReplacementJustified(leader: ObservedHost, id: NodeId, voters: number, text: string): void {
    const host = leader.loop?.state.host(id);
    if (host === undefined || host.membership === 'leaving' || host.settings.role === 'agent') return;
    if (voters === 2 && host.shutdownIndex !== undefined) return;
    const graceMs = this.#options.settings.replaceAfterSeconds * 1_000 * TRUE_TIME_FRACTION_MIN;
    const silent = this.#silentMs(id, leader, this.#options.nowMs());
    if (silent >= graceMs) return;
    throw new Violation(SAFE_MEMBERSHIP, `${text}, but ${host.name} was silent for only ${Math.round(silent)} ms`);
  }
}
