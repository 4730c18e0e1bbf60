/** Planted bugs of configurations: which one counts, and when it may change. */
import { bug, type Mutation } from './mutation.ts';

/** The planted bugs of configurations. */
export const CONFIGURATION_MUTATIONS: readonly Mutation[] = [
  bug(
    'old-half-alone-commits',
    'in a joint configuration the old voters alone commit',
    { budget: 60, workload: 'membership' },
    {
      find: 'return jointCommitted(this.config.voters, this.#match);',
      replace:
        'const { incoming, outgoing } = this.config.voters;\n    return jointCommitted({ incoming: outgoing.size > 0 ? outgoing : incoming, outgoing: new Set() }, this.#match);',
    },
  ),
  bug(
    'new-half-alone-commits',
    'in a joint configuration the new voters alone commit',
    { budget: 60, workload: 'membership' },
    {
      find: 'return jointCommitted(this.config.voters, this.#match);',
      replace: 'return jointCommitted({ incoming: this.config.voters.incoming, outgoing: new Set() }, this.#match);',
    },
  ),
  bug(
    'old-half-alone-elects',
    'in a joint configuration the votes of the old voters alone elect',
    { budget: 400, workload: 'membership', profile: 'elections' },
    {
      find: 'jointVote(this.config.voters, this.#votes)',
      replace:
        'jointVote({ incoming: this.config.voters.outgoing.size > 0 ? this.config.voters.outgoing : this.config.voters.incoming, outgoing: new Set() }, this.#votes)',
    },
  ),
  bug(
    'learners-count',
    'what learners have counts for the majority',
    { budget: 60, workload: 'membership' },
    {
      find: 'return jointCommitted(this.config.voters, this.#match);',
      replace: 'return jointCommitted({ incoming: new Set(this.progress.keys()), outgoing: new Set() }, this.#match);',
    },
  ),
  bug(
    'two-changes-at-once',
    'a leader begins a configuration change while another is under way',
    { budget: 60, workload: 'membership' },
    { find: 'if (r.pendingConfIndex > r.log.applied) {', replace: 'if (r.pendingConfIndex < 0) {' },
    {
      find: 'confChangePending: consensus.applied.index < this.#confChangeIndex,',
      replace: 'confChangePending: false,',
    },
  ),
];
