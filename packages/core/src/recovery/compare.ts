/**
 * Compares the survivors of a cluster (the hosts that remain after it has lost its quorum for good): which one knows
 * most, and what is known about lost data.
 *
 * The most advanced survivor is found by the rule for electing a Raft leader (Ongaro's thesis on Raft, section 3.6.1):
 * the highest term of the last entry, then the highest index. Its log has every entry that any survivor knows to be
 * committed, for the same reason that an elected leader's log does (leader completeness, section 3.6.3). The leader of
 * its last entry's term had everything committed in earlier terms. And within one term there is only one log, of which
 * this survivor has the longest part.
 */
import { assert } from '../base/assert.ts';
import { ERROR_CODES, N3xError } from '../base/errors.ts';
import { majoritySize } from '../raft/quorum/majority.ts';
import type { ConfState, NodeId } from '../raft/types.ts';
import type { RecoveryReport, ReportEntry, ReportHost } from './report.ts';

/** Entries that only this survivor has. They were never committed, so no client was told that they took effect. */
export interface Discarded {
  readonly host: string;
  /** The indexes of the first and the last of them. */
  readonly from: number;
  readonly to: number;
  readonly entries: readonly ReportEntry[];
}

/** The result of comparing the reports. */
export interface Assessment {
  readonly clusterId: string;
  readonly clusterName: string;
  /** All reports, most advanced first. */
  readonly ranking: readonly RecoveryReport[];
  readonly best: RecoveryReport;
  /** Known hosts without a report. They are assumed to be lost. */
  readonly missing: readonly ReportHost[];
  /** The survivors know that every entry up to this index is committed. */
  readonly committed: number;
  /**
   * Entries of the most advanced survivor after `committed`. Clients may or may not have been told about them. They
   * take effect.
   */
  readonly kept: readonly ReportEntry[];
  /** Number of further such entries that the report does not describe, and `kept` therefore lacks. */
  readonly keptOmitted: number;
  readonly discarded: readonly Discarded[];
  /** Whether the missing hosts may have committed and acknowledged entries that no survivor has. */
  readonly mayBeLost: boolean;
  /** Voters of the last known configuration, and the voters among them without a report. */
  readonly voters: readonly NodeId[];
  readonly missingVoters: readonly NodeId[];
  readonly warnings: readonly string[];
}

/** Whether log position `a` is more advanced than `b`: a higher term, or the same term and a higher index. */
export function isMoreAdvanced(a: RecoveryReport['last'], b: RecoveryReport['last']): boolean {
  return a.term > b.term || (a.term === b.term && a.index > b.index);
}

/** Term of the entry at `index`; undefined if the log does not have it, or dropped it after applying it. */
function termAt(report: RecoveryReport, index: number): number | undefined {
  if (index > report.last.index) return undefined;
  let term: number | undefined;
  for (const run of report.terms) {
    if (run.from > index) break;
    term = run.term;
  }
  return term;
}

/** The last index up to which the logs of two survivors are identical (log matching, thesis section 3.5). */
export function lastCommonIndex(a: RecoveryReport, b: RecoveryReport): number {
  const bothCommitted = Math.min(a.commit, b.commit, a.last.index, b.last.index);
  for (let index = Math.min(a.last.index, b.last.index); index > bothCommitted; index--) {
    const inA = termAt(a, index);
    const inB = termAt(b, index);
    // A dropped entry was applied, so it is committed and nothing of it is lost.
    if (inA === inB || inA === undefined || inB === undefined) return index;
  }
  return bothCommitted;
}

/** Whether `nodes` alone are a quorum of `conf`. */
export function isQuorum(conf: ConfState, nodes: ReadonlySet<NodeId>): boolean {
  const hasMajority = (voters: readonly NodeId[]): boolean =>
    voters.length === 0 || voters.filter((id) => nodes.has(id)).length >= majoritySize(voters.length);
  return conf.voters.length > 0 && hasMajority(conf.voters) && hasMajority(conf.votersOutgoing);
}

/** Whether the last comparison found that the state of this survivor differs from another host's. */
export function stateDiffers({ host, hosts }: RecoveryReport): boolean {
  return hosts.some(({ id, differs }) => id === host.id && differs === true);
}

/** Throws unless there is at least one report, all are from one cluster, and no host has two. */
function checkReports(reports: readonly RecoveryReport[]): void {
  const [first, ...others] = reports;
  if (first === undefined) throw new N3xError(ERROR_CODES.invalid, 'there are no reports to compare');
  const foreign = others.find((report) => report.clusterId !== first.clusterId);
  if (foreign !== undefined) {
    throw new N3xError(
      ERROR_CODES.conflict,
      `the reports are from two clusters: ${first.host.name} is in ${first.clusterId}, ${foreign.host.name} in ${foreign.clusterId}`,
    );
  }
  const ids = new Set<number>();
  for (const { host } of reports) {
    if (ids.has(host.id)) throw new N3xError(ERROR_CODES.conflict, `there are two reports from host ${host.name}`);
    ids.add(host.id);
  }
}

/**
 * Compares reports of one cluster. `here` is the host that runs the comparison; it wins among equally advanced ones,
 * unless its state differs. Throws `N3X_CONFLICT` when the reports do not belong together, and `N3X_REFUSED` when none
 * of them has a state to continue from.
 */
export function assess(reports: readonly RecoveryReport[], here?: NodeId): Assessment {
  checkReports(reports);
  const isVoter = (report: RecoveryReport): boolean =>
    report.confStates.at(-1)?.voters.includes(report.host.id) === true;
  const ranking = [...reports].sort((a, b) => {
    if (isMoreAdvanced(a.last, b.last)) return -1;
    if (isMoreAdvanced(b.last, a.last)) return 1;
    // Among equally advanced hosts, prefer one whose state does not differ, then this host, then a voter, then the
    // lowest id.
    const bySoundState = Number(stateDiffers(a)) - Number(stateDiffers(b));
    const byThisHost = Number(b.host.id === here) - Number(a.host.id === here);
    return bySoundState || byThisHost || Number(isVoter(b)) - Number(isVoter(a)) || a.host.id - b.host.id;
  });
  const [best] = ranking;
  assert(best !== undefined, 'there is at least one report');
  if (best.clusterName === null) {
    throw new N3xError(
      ERROR_CODES.refused,
      `host ${best.host.name} had joined but not yet received the cluster's state: there is nothing to recover from`,
    );
  }
  const committed = Math.min(Math.max(...reports.map((report) => report.commit)), best.last.index);
  const reported = new Set(reports.map((report) => report.host.id));
  const conf = best.confStates.at(-1);
  const voters = conf === undefined ? [] : [...new Set([...conf.voters, ...conf.votersOutgoing])];
  const kept = best.tail.filter((entry) => entry.index > committed);
  return {
    clusterId: best.clusterId,
    clusterName: best.clusterName,
    ranking,
    best,
    missing: best.hosts.filter((host) => !reported.has(host.id) && host.membership !== 'lost'),
    committed,
    kept,
    keptOmitted: Math.max(0, best.last.index - committed - kept.length),
    discarded: ranking.slice(1).flatMap((other) => discardedOf(best, other)),
    mayBeLost: best.confStates.some((one) => isQuorum(one, unreportedVoters(one, reported))),
    voters,
    missingVoters: voters.filter((id) => !reported.has(id)),
    warnings: warningsOf(best, reports),
  };
}

/** Returns the voters of `conf` that have no report. */
function unreportedVoters(conf: ConfState, reported: ReadonlySet<NodeId>): ReadonlySet<NodeId> {
  return new Set([...conf.voters, ...conf.votersOutgoing].filter((id) => !reported.has(id)));
}

/** Returns the entries of `other` that the log of `best` lacks, and that the recovery therefore discards. */
function discardedOf(best: RecoveryReport, other: RecoveryReport): Discarded[] {
  const from = lastCommonIndex(best, other) + 1;
  if (from > other.last.index) return [];
  const entries = other.tail.filter((entry) => entry.index >= from);
  return [{ host: other.host.name, from, to: other.last.index, entries }];
}

function warningsOf(best: RecoveryReport, reports: readonly RecoveryReport[]): string[] {
  const warnings: string[] = [];
  if (!best.hosts.some((host) => host.id === best.host.id)) {
    warnings.push(`host ${best.host.name} had already been removed from the cluster`);
  }
  if (stateDiffers(best)) {
    warnings.push(
      `the state of ${best.host.name} differed from another host's, and becomes the cluster's: check its VMs and volumes afterwards`,
    );
  }
  for (const report of reports) {
    // Impossible, unless a store was reset to an older version or a report was edited.
    if (report.commit > best.last.index) {
      warnings.push(
        `host ${report.host.name} knows committed entries up to ${report.commit}, but the log of ${best.host.name} ends before that: one of the data directories is outdated or was changed`,
      );
    }
  }
  return warnings;
}
