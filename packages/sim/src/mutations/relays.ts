/** Planted bugs of agents that use relays. */
import { bug, type Mutation } from './mutation.ts';

/** The planted bugs of relays. */
export const RELAY_MUTATIONS: readonly Mutation[] = [
  bug(
    'vote-through-relay',
    'a former agent gets a vote before the leader has heard it',
    { budget: 200, workload: 'relay-roles', profile: 'constrained', hosts: 5, durationMs: 30_000 },
    { find: 'if (situation.view.peers.get(id)?.isRelayed) return false;', replace: '' },
  ),
  bug(
    'uplink-fails-all-over',
    'the leader takes the VMs of all agents when it hears none of them',
    { budget: 30, workload: 'relay-uplink', profile: 'calm', hosts: 3, durationMs: 45_000 },
    { find: 'left * 4 <= agents', replace: 'false' },
  ),
  bug(
    'late-agents-lose-vms',
    'after an outage, the leader waits only for the first agents',
    { budget: 30, workload: 'relay-uplink', profile: 'calm', hosts: 3, durationMs: 45_000 },
    { find: 'return this.isInOutage(state, id, nowMs) ||', replace: 'return' },
  ),
  bug(
    'election-ends-outage',
    'a new leader does not know that the agents are returning',
    { budget: 30, workload: 'relay-uplink', profile: 'calm', hosts: 3, durationMs: 45_000 },
    { find: ' || state.host(id)?.inOutage === true', replace: '' },
  ),
  bug(
    'agent-keeps-slow-relay',
    'an agent gets used to a relay that becomes slower and slower',
    { budget: 200, workload: 'relay-congestion', profile: 'calm', hosts: 3, durationMs: 50_000 },
    { find: 'else this.choice.answeredLate(from, this.#view);', replace: 'else this.choice.answered(from);' },
  ),
  bug(
    'bursts-pass',
    'the leader takes all changes, however far an agent is behind',
    { budget: 30, workload: 'relay-bursts', profile: 'calm', hosts: 3 },
    { find: 'this.#tickBytes >= this.#roomBytes &&', replace: 'false &&' },
  ),
  bug(
    'forwarded-bursts-pass',
    'only the clients of the leader wait for the agents',
    { budget: 30, workload: 'relay-bursts', profile: 'calm', hosts: 3 },
    { find: ' && intake.passes([message.from, from], entry.data)', replace: '' },
  ),
  bug(
    'burst-blocks-others',
    'the changes of other users wait behind a burst',
    { budget: 30, workload: 'relay-bursts', profile: 'calm', hosts: 3 },
    { find: 'proposal.by.principal}`,', replace: '0}`,' },
  ),
  bug(
    'servers-in-a-row',
    'a rollout takes the next server before the agents are back',
    { budget: 30, workload: 'relay-rollouts', profile: 'default', hosts: 3 },
    { find: 'serverPauseMs: situation.pauseMs', replace: 'serverPauseMs: 0' },
  ),
  bug(
    'relay-feeds-uncommitted',
    'a relay passes on entries that are not committed',
    { budget: 30, workload: 'relay-clients', profile: 'contested', hosts: 3 },
    {
      find: 'entries(index + 1, this.#applied.index + 1, maxBytes)',
      replace: 'entries(index + 1, this.#mirror.lastIndex() + 1, maxBytes)',
    },
  ),
  bug(
    'relay-reads-alone',
    'a relay confirms reads from its own state',
    { budget: 30, workload: 'relay-clients', profile: 'flaky', hosts: 3 },
    {
      find: 'read: (done) => this.#prove(done),',
      replace: "read: (done) => done({ type: 'ready', index: this.state.index }),",
    },
  ),
  bug(
    'agent-reads-early',
    'an agent answers a confirmed read before it has the entries',
    { budget: 30, workload: 'relay-clients', profile: 'default', hosts: 3 },
    { find: 'this.#parts.readConfirmed(read, index)', replace: 'this.#parts.readConfirmed(read, 0)' },
  ),
  bug(
    'agent-keeps-term',
    'an agent takes entries without their term',
    { budget: 30, workload: 'relays', profile: 'default', hosts: 3 },
    { find: "if (term > r.term || r.role !== 'follower')", replace: "if (r.role !== 'follower')" },
  ),
  bug(
    'agent-feeds-agent',
    'an agent takes entries from another agent',
    { budget: 30, workload: 'relay-roles', profile: 'default', hosts: 3 },
    {
      find: "if (message.type === 'subscribe') return message;",
      replace: "if (message.type === 'subscribe' || message.type === 'feed') return message;",
    },
  ),
  bug(
    'lost-feed-stays-lost',
    'a relay never sends a feed again',
    { budget: 200, workload: 'relay-clients', profile: 'one-by-one', hosts: 3 },
    { find: "wants === 'again' &&", replace: 'false &&' },
  ),
  bug(
    'agent-waits-for-relay',
    'an agent stays with a relay that does not answer',
    { budget: 30, workload: 'relays', profile: 'one-by-one', hosts: 3, durationMs: 120_000 },
    { find: 'else if (nowMs - this.#waitingSinceMs >= this.#patienceMs)', replace: 'else if (false)' },
  ),
  bug(
    'relay-grants-alone',
    'a relay grants long leases without the leader',
    { budget: 30, workload: 'relays', profile: 'leases', hosts: 3, durationMs: 60_000 },
    {
      find: 'if (this.#gathering.renewal(from, message)) return undefined;',
      replace:
        "if (this.#gathering.renewal(from, message)) return void this.#parts.transport.send(from, { ...message, type: 'leaseGrant', index: 0, durationMs: 15_000, renewMs: 1_500 });",
    },
  ),
  bug(
    'agents-stay-with-leader',
    'agents take the leader as their relay like any other server',
    { budget: 30, workload: 'relays', profile: 'default', hosts: 3 },
    { find: 'Number(id === view.leader)', replace: '0' },
  ),
  bug(
    'agents-lack-leader',
    'agents keep no link to the leader although relays may soon end',
    { budget: 60, workload: 'relay-limit', profile: 'default', hosts: 4 },
    { find: 'linksAll ? view.relays : kept', replace: 'kept' },
  ),
  bug(
    'leader-feeds-agents',
    'the leader still replicates to agents that use relays',
    { budget: 30, workload: 'relays', profile: 'default', hosts: 3 },
    { find: 'consensus.node.setRelayed(relayed);', replace: '' },
  ),
];
