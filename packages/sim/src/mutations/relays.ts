/** Planted bugs of agents that follow relays. */
import type { Mutation } from './mutation.ts';

/** The planted bugs of relays. */
export const RELAY_MUTATIONS: readonly Mutation[] = [
  {
    ...{ name: 'vote-through-relay', summary: 'a former agent gets a vote before the leader has heard it' },
    ...{ budget: 200, workload: 'relay-roles', profile: 'constrained', hosts: 5, durationMs: 30_000 },
    rewrites: [{ find: 'if (look.view.peers.get(id)?.isRelayed) return false;', replace: '' }],
  },
  {
    ...{ name: 'uplink-fails-all-over', summary: 'the leader takes the VMs of all agents when it hears none of them' },
    ...{ budget: 30, workload: 'relay-uplink', profile: 'calm', hosts: 3, durationMs: 45_000 },
    rewrites: [{ find: 'left * 4 <= agents', replace: 'false' }],
  },
  {
    ...{ name: 'late-agents-lose-vms', summary: 'after an outage, the leader waits only for the first agents' },
    ...{ budget: 30, workload: 'relay-uplink', profile: 'calm', hosts: 3, durationMs: 45_000 },
    rewrites: [{ find: 'return this.isInOutage(state, id, nowMs) ||', replace: 'return' }],
  },
  {
    ...{ name: 'election-ends-outage', summary: 'a new leader does not know that the agents are returning' },
    ...{ budget: 30, workload: 'relay-uplink', profile: 'calm', hosts: 3, durationMs: 45_000 },
    rewrites: [{ find: ' || state.host(id)?.inOutage === true', replace: '' }],
  },
  {
    ...{ name: 'agent-keeps-slow-relay', summary: 'an agent gets used to a relay that becomes slower and slower' },
    ...{ budget: 200, workload: 'relay-congestion', profile: 'calm', hosts: 3, durationMs: 50_000 },
    rewrites: [
      { find: 'else this.choice.answeredLate(from, this.#view);', replace: 'else this.choice.answered(from);' },
    ],
  },
  {
    ...{ name: 'bursts-pass', summary: 'the leader takes all changes, however far an agent is behind' },
    ...{ budget: 30, workload: 'relay-bursts', profile: 'calm', hosts: 3 },
    rewrites: [{ find: 'this.#tickBytes >= this.#roomBytes &&', replace: 'false &&' }],
  },
  {
    ...{ name: 'forwarded-bursts-pass', summary: 'only the clients of the leader wait for the agents' },
    ...{ budget: 30, workload: 'relay-bursts', profile: 'calm', hosts: 3 },
    rewrites: [{ find: ' && intake.passes([message.from, from], entry.data)', replace: '' }],
  },
  {
    ...{ name: 'burst-blocks-others', summary: 'the changes of other users wait behind a burst' },
    ...{ budget: 30, workload: 'relay-bursts', profile: 'calm', hosts: 3 },
    rewrites: [{ find: 'proposal.by.principal}`,', replace: '0}`,' }],
  },
  {
    ...{ name: 'servers-in-a-row', summary: 'a rollout takes the next server before the agents are back' },
    ...{ budget: 30, workload: 'relay-rollouts', profile: 'default', hosts: 3 },
    rewrites: [{ find: 'serverPauseMs: look.pauseMs', replace: 'serverPauseMs: 0' }],
  },
  {
    ...{ name: 'relay-feeds-uncommitted', summary: 'a relay passes on entries that are not committed' },
    ...{ budget: 30, workload: 'relay-clients', profile: 'contested', hosts: 3 },
    rewrites: [
      {
        find: 'entries(index + 1, this.#applied.index + 1, maxBytes)',
        replace: 'entries(index + 1, this.#mirror.lastIndex() + 1, maxBytes)',
      },
    ],
  },
  {
    ...{ name: 'relay-reads-alone', summary: 'a relay confirms reads from its own state' },
    ...{ budget: 30, workload: 'relay-clients', profile: 'flaky', hosts: 3 },
    rewrites: [
      {
        find: 'read: (done) => this.#prove(done),',
        replace: "read: (done) => done({ type: 'ready', index: this.state.index }),",
      },
    ],
  },
  {
    ...{ name: 'agent-reads-early', summary: 'an agent answers a confirmed read before it has the entries' },
    ...{ budget: 30, workload: 'relay-clients', profile: 'default', hosts: 3 },
    rewrites: [{ find: 'this.#parts.readConfirmed(read, index)', replace: 'this.#parts.readConfirmed(read, 0)' }],
  },
  {
    ...{ name: 'agent-keeps-term', summary: 'an agent takes entries without their term' },
    ...{ budget: 30, workload: 'relays', profile: 'default', hosts: 3 },
    rewrites: [{ find: "if (term > r.term || r.role !== 'follower')", replace: "if (r.role !== 'follower')" }],
  },
  {
    ...{ name: 'agent-feeds-agent', summary: 'an agent takes entries from another agent' },
    ...{ budget: 30, workload: 'relay-roles', profile: 'default', hosts: 3 },
    rewrites: [
      {
        find: "if (message.type === 'follow') return message;",
        replace: "if (message.type === 'follow' || message.type === 'feed') return message;",
      },
    ],
  },
  {
    ...{ name: 'lost-feed-stays-lost', summary: 'a relay never sends a feed again' },
    ...{ budget: 200, workload: 'relay-clients', profile: 'one-by-one', hosts: 3 },
    rewrites: [{ find: "wants === 'again' &&", replace: 'false &&' }],
  },
  {
    ...{ name: 'agent-waits-for-relay', summary: 'an agent stays with a relay that does not answer' },
    ...{ budget: 30, workload: 'relays', profile: 'one-by-one', hosts: 3, durationMs: 120_000 },
    rewrites: [{ find: 'else if (nowMs - this.#waitingSinceMs >= this.#patienceMs)', replace: 'else if (false)' }],
  },
  {
    ...{ name: 'relay-grants-alone', summary: 'a relay grants long leases without the leader' },
    ...{ budget: 30, workload: 'relays', profile: 'leases', hosts: 3, durationMs: 60_000 },
    rewrites: [
      {
        find: 'if (this.#gathering.renewal(from, message)) return undefined;',
        replace:
          "if (this.#gathering.renewal(from, message)) return void this.#parts.transport.send(from, { ...message, type: 'leaseGrant', index: 0, holdMs: 15_000, renewMs: 1_500 });",
      },
    ],
  },
  {
    ...{ name: 'agents-stay-with-leader', summary: 'agents take the leader as their relay like any other server' },
    ...{ budget: 30, workload: 'relays', profile: 'default', hosts: 3 },
    rewrites: [{ find: 'Number(id === view.leader)', replace: '0' }],
  },
  {
    ...{ name: 'agents-lack-leader', summary: 'agents keep no link to the leader although relays may soon end' },
    ...{ budget: 60, workload: 'relay-limit', profile: 'default', hosts: 4 },
    rewrites: [{ find: 'linksAll ? view.relays : kept', replace: 'kept' }],
  },
  {
    ...{ name: 'leader-feeds-agents', summary: 'the leader still replicates to agents that follow relays' },
    ...{ budget: 30, workload: 'relays', profile: 'default', hosts: 3 },
    rewrites: [{ find: 'consensus.node.setRelayed(relayed);', replace: '' }],
  },
];
