/**
 * Checks two conditions for changes of the Raft configuration (the voters and learners). Changes happen one at a time,
 * so that each is compared with the previous one (section 6 of the Raft paper, section 4.1 of Ongaro's thesis). No host
 * gets a vote before it has caught up with the log (section 4.2.1 of the thesis).
 */
import { CONTROL_OPTIONS } from '@n3x/core/control/decision';
import type { StorageWrite } from '@n3x/core/ports/storage';
import type { Entry, LogIndex, NodeId } from '@n3x/core/raft/types';
import { type ObservedHost, Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { LogViews } from './log-views.ts';

export const ONE_CHANGE = rule('S1 one-change-at-a-time', {
  summary: 'no configuration change begins before the last one is committed',
  promise:
    'Majorities of two configurations are certain to share a host only if the configurations are one change apart. So a change begins only after the previous one is committed.',
  broken:
    'A leader wrote a configuration change while another one was uncommitted. Look at both entries, and at the term in which each was written.',
  shows: ['entries', 'votes', 'writes'],
});

export const CAUGHT_UP = rule('S1 caught-up-before-vote', {
  summary: 'no host gets a vote before it has caught up with the log',
  promise:
    'A host gets a vote once it has nearly the whole log. An earlier vote would only make majorities harder to reach.',
  broken:
    'A host got a vote while it was far behind. Look at how much it had acknowledged when the change was written, and at the progress that the leader had recorded for it.',
  shows: ['entries', 'snapshots', 'heartbeats'],
});

/** Number of entries that may be committed between the decision and its write. */
const SLACK_ENTRIES = 64;

/** Checks every configuration change at the moment when a leader writes it. */
export class ConfigurationChangeChecker {
  readonly #views: LogViews;
  /** Hosts whose daemon has started at least once. */
  readonly #startedHosts = new Set<NodeId>();

  constructor(views: LogViews) {
    this.#views = views;
  }

  started(host: ObservedHost): void {
    this.#startedHosts.add(host.id);
  }

  /** Checks a write that `host` passes to its disk. `committedIndex` is the highest index known to be committed. */
  writing(host: ObservedHost, { entries, snapshot }: StorageWrite, committedIndex: LogIndex): void {
    const status = host.loop?.status;
    if (entries === undefined || snapshot !== undefined || status?.role !== 'leader') return;
    const added = entries.find((entry) => entry.type === 'confChange' && entry.term === status.term);
    if (added?.type !== 'confChange') return;
    const earlier = this.#firstChangeBetween(host, entries, Math.max(committedIndex, status.commitIndex), added.index);
    if (earlier !== undefined) {
      const text = `${host.name} begins a configuration change at ${added.index}, but the one at ${earlier} is not committed`;
      throw new Violation(ONE_CHANGE, text);
    }
    for (const { type, node } of added.change.changes) {
      if (type !== 'addVoter' || status.confState.voters.includes(node)) continue;
      const lastLogIndex = this.#startedHosts.has(node) ? this.#views.ofId(node).lastIndex : 0;
      if (lastLogIndex + CONTROL_OPTIONS.caughtUpEntries + SLACK_ENTRIES >= status.commitIndex) continue;
      const text = `${host.name} gives host ${node} a vote, but its log ends at ${lastLogIndex} and ${status.commitIndex} is committed`;
      throw new Violation(CAUGHT_UP, text);
    }
  }

  /**
   * Returns the index of the first configuration change after `from` and before `to`. It looks in `entries`, which are
   * being written, and then in the log of `host`.
   */
  #firstChangeBetween(
    host: ObservedHost,
    entries: readonly Entry[],
    from: LogIndex,
    to: LogIndex,
  ): LogIndex | undefined {
    const log = this.#views.of(host);
    for (let index = from + 1; index < to; index++) {
      const entry = entries.find((one) => one.index === index) ?? log.entry(index);
      if (entry?.type === 'confChange') return index;
    }
    return undefined;
  }
}
