/** Planted bugs of linearizable reads, with heartbeats and with leases. */
import type { Tampering } from '../world/tampering.ts';
import { bug, type Mutation } from './mutation.ts';

/** The planted bugs of reads. */
export const READ_MUTATIONS: readonly Mutation[] = [
  bug(
    'read-without-a-round',
    'a leader answers reads without asking whether it still leads',
    { budget: 60, workload: 'reads', profile: 'sleepers' },
    { find: 'else r.reads.add(read, r.log.committed);', replace: 'else respond(r, read, r.log.committed);' },
  ),
  bug(
    'read-before-the-first-commit',
    'a new leader answers reads before it has committed an entry of its term',
    { budget: 100, workload: 'reads', profile: 'sleepers' },
    {
      find: 'if (!committedInTerm(r)) r.reads.postpone(read);',
      replace: "if (r.role !== 'leader') r.reads.postpone(read);",
    },
  ),
  bug(
    'only-voter-answers-at-once',
    'who votes alone answers reads before it has committed an entry of its term',
    { budget: 20, workload: 'alone', profile: 'disk' },
    {
      find: 'if (!committedInTerm(r)) r.reads.postpone(read);',
      replace: 'if (!committedInTerm(r) && !r.tracker.isSingleton()) r.reads.postpone(read);',
    },
  ),
  bug(
    'one-answer-confirms-a-read',
    'one follower that answers is enough for a read',
    { budget: 60, workload: 'reads', profile: 'sleepers' },
    {
      find: 'const round = r.tracker.quorumReached((id) => r.reads.ackedBy(id, r.id));',
      replace:
        'const round = Math.max(0, ...[...r.tracker.progress.keys()].filter((id) => id !== r.id).map((id) => r.reads.ackedBy(id, r.id)));',
    },
  ),
  bug(
    'read-before-it-is-applied',
    'a read is answered before the host has applied its index',
    { budget: 40, workload: 'reads', profile: 'slow-disks' },
    { find: 'if (group.index > index) rest.push(group);', replace: 'if (group.index < 0) rest.push(group);' },
  ),
  bug(
    'read-waits-for-ever',
    'a read that no leader confirms waits beyond its deadline',
    { budget: 20, workload: 'reads' },
    {
      find: 'const code = expiryCode(read, view);',
      replace: 'const code = read.id === undefined ? expiryCode(read, view) : null;',
    },
  ),
  bug(
    'read-answered-again',
    'a read stays on the list after it has failed',
    { budget: 20, workload: 'reads' },
    {
      find: "outcome: 'none' } });\n      return false;",
      replace: "outcome: 'none' } });\n      return true;",
      file: 'loop/pending',
    },
  ),
  bug(
    'lease-without-an-end',
    'a leader that once had a lease has it as long as it takes itself for the leader',
    { budget: 100, workload: 'reads', profile: 'lease-reads' },
    {
      find: 'return r.clock - sentAt + 2 <= r.config.electionTick - r.config.leaseMarginTicks;',
      replace: 'return sentAt >= 0;',
    },
  ),
  bug(
    'lease-counted-in-ticks',
    'leases are counted in ticks, which stand still while a process sleeps',
    { budget: 100, workload: 'reads', profile: 'lease-reads' },
    {
      find: "if (this.#options.reads === 'lease') this.#node.setClock(nowMs / this.#options.tickMs);",
      replace: 'void nowMs;',
    },
  ),
  bug(
    'lease-by-one-answer',
    'one follower that answers is enough for a lease',
    { budget: 100, workload: 'reads', profile: 'lease-reads' },
    {
      find: 'const sentAt = r.tracker.quorumReached((id) => (id === r.id ? r.clock : (r.leaseAcks.get(id) ?? -Infinity)));',
      replace: 'const sentAt = Math.max(...r.leaseAcks.values());',
    },
  ),
  bug(
    'lease-kept-in-a-transfer',
    'a leader reads by its lease after it has told another host to campaign',
    { budget: 100, workload: 'reads', profile: 'lease-reads', hosts: 3, durationMs: 30_000, make: handOverNowAndThen },
    { find: 'r.leaseForfeited = true;', replace: '' },
  ),
];

/** Ticks of a leader between two orders to hand over leadership. */
const HAND_OVER_TICKS = 12;

/** A world whose leaders must regularly hand over leadership. This is not a defect itself. */
function handOverNowAndThen(): Tampering {
  let ticks = 0;
  return {
    input: (host, input) => {
      if (input.type !== 'tick' || host.loop?.status.role !== 'leader') return [input];
      ticks++;
      return ticks % HAND_OVER_TICKS === 0 ? [input, { type: 'handOver' }] : [input];
    },
  };
}
