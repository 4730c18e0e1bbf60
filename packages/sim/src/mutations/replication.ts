/** Planted bugs of replication: which entries a follower accepts and acknowledges, and the leader's conclusions. */
import { ONE_ENTRY_PER_MESSAGE } from './circumstances.ts';
import { bug, type Mutation } from './mutation.ts';
/** The planted bugs of replication that are edits of the core. */
export const REPLICATION_MUTATIONS: readonly Mutation[] = [
  bug(
    'previous-term-unchecked',
    'a follower takes entries after an entry of another term',
    { budget: 40, workload: 'writes', profile: 'contested' },
    {
      find: "if (!this.matches(index, term)) return { result: 'mismatch' };",
      replace: "if (index > this.lastIndex()) return { result: 'mismatch' };",
    },
  ),
  bug(
    'conflict-ignored',
    'a follower keeps the entries it has, whatever their terms',
    { budget: 40, workload: 'writes', profile: 'contested' },
    {
      find: 'if (!this.matches(entry.index, entry.term)) return entry.index;',
      replace: 'if (entry.index > this.lastIndex()) return entry.index;',
    },
  ),
  bug(
    'late-append-cuts-the-log',
    'entries that come late or twice cut off what follows them',
    { budget: 100, workload: 'writes', profile: 'contested' },
    {
      find: 'const conflict = this.#firstDifference(entries);',
      replace: 'const conflict = entries.find((entry) => entry.index > this.committed)?.index;',
    },
  ),
  bug(
    'heartbeat-commits-too-much',
    'heartbeats carry the commit index also to those whose logs may differ',
    { budget: 60, workload: 'writes', profile: 'contested' },
    { find: 'const commit = Math.min(progress.match, r.log.committed);', replace: 'const commit = r.log.committed;' },
  ),
  bug(
    'old-term-committed-by-count',
    'a leader commits an entry of an earlier term once a majority has it',
    { budget: 200, workload: 'writes', profile: 'contested' },
    { find: 'r.log.maybeCommit(index, r.term)', replace: 'r.log.maybeCommit(index, r.log.term(index) ?? 0)' },
    ONE_ENTRY_PER_MESSAGE,
  ),
  bug(
    'match-from-a-refusal',
    'a leader takes the place that a follower proposes to try for one that matches',
    { budget: 60, workload: 'writes', profile: 'contested' },
    {
      find: 'if (progress.maybeDecreaseTo(m.index, hint)) {',
      replace: 'if (progress.maybeUpdate(m.rejectHint) || progress.maybeDecreaseTo(m.index, hint)) {',
    },
  ),
  bug(
    'acknowledges-before-it-is-durable',
    'a follower acknowledges entries before they are written',
    { budget: 40, workload: 'writes', profile: 'contested' },
    {
      find: 'r.acknowledge(m.from, outcome.last);',
      replace:
        'r.acknowledge(m.from, outcome.last);\n    const early = r.messagesAfterAppend.pop();\n    if (early !== undefined) r.send(early);',
    },
  ),
  bug(
    'leader-counts-what-it-has-not-written',
    "a leader's own entries count for the majority before they are durable",
    { budget: 60, workload: 'writes', profile: 'contested' },
    {
      find: 'const index = r.tracker.committed();',
      replace:
        'const index = r.tracker.quorumReached((id) => (id === r.id ? r.log.lastIndex() : (r.tracker.progress.get(id)?.match ?? 0)));',
    },
  ),
  bug(
    'old-leader-obeyed',
    'a follower takes entries from a leader of an earlier term',
    { budget: 300, workload: 'writes', profile: 'contested' },
    {
      find: 'm.term !== 0 && m.term < r.term',
      replace: "m.term !== 0 && m.term < r.term && !(m.type === 'MsgApp' && r.role === 'follower')",
    },
  ),
  bug(
    'new-leader-drops-its-tail',
    'a new leader begins after what it knows to be committed',
    { budget: 40, workload: 'writes', profile: 'contested' },
    {
      find: 'const first = this.log.lastIndex() + 1;',
      replace:
        'const first = (this.log.term(this.log.lastIndex()) === term ? this.log.lastIndex() : this.log.committed) + 1;',
    },
  ),
  bug(
    'mismatch-unanswered',
    'a follower passes over entries that do not follow its log without a word',
    { budget: 40, workload: 'writes', profile: 'contested' },
    {
      find: 'const hint = r.log.findConflictByTerm(',
      replace: 'if (m.index > 0) return STEPPED;\n  const hint = r.log.findConflictByTerm(',
    },
  ),
  bug(
    'probe-never-resumes',
    'an answer to a heartbeat does not end the wait for a lost probe',
    { budget: 40, workload: 'writes', profile: 'contested' },
    { find: 'progress.recentActive = true;\n      progress.paused = false;', replace: 'progress.recentActive = true;' },
  ),
  bug(
    'window-never-freed',
    'acknowledged messages go on counting as under way',
    { budget: 40, workload: 'writes', profile: 'calm' },
    { find: 'progress.inflights.freeTo(m.index);', replace: '' },
  ),
];
