/** Checks that a confined agent gets only commands about its own host into the log. */
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { AppliedProposal } from './reference-machine.ts';

export const AGENTS_CONFINED = rule('access agents-confined', {
  summary: 'in a cluster with users, an agent gets only commands about its own host into the log',
  promise: 'In a cluster with users, hosts take only those proposals from an agent that concern its own host.',
  broken:
    'A forbidden proposal is in the log. Look at the host that received it: did it lead, or did it pass the proposal on?',
  shows: ['entries', 'applies'],
});

/** Looks for forbidden proposals of agents in the committed log. */
export class AgentChecker {
  /** `ownProposalsTaken` is the control: it shows that allowed proposals do reach the log by the same route. */
  readonly counts = { forbiddenProposals: 0, ownProposalsTaken: 0 };
  /** The route (sender and receiver) of each forbidden proposal, by request id. */
  readonly #forbidden = new Map<string, string>();
  readonly #allowed = new Set<string>();

  /** Records that an agent sends a proposal that must not reach the log. `route` names its sender and receiver. */
  forbid(requestId: string, route: string): void {
    this.#forbidden.set(requestId, route);
    this.counts.forbiddenProposals++;
  }

  /** An agent sends a proposal about its own host. */
  allow(requestId: string): void {
    this.#allowed.add(requestId);
  }

  /** An entry was applied for the first time on any host. Its result does not matter. */
  applied({ index, proposal: { requestId, command } }: AppliedProposal): void {
    if (this.#allowed.delete(requestId)) this.counts.ownProposalsTaken++;
    const route = this.#forbidden.get(requestId);
    if (route === undefined) return;
    throw new Violation(AGENTS_CONFINED, `entry ${index} is ${command.type} (request ${requestId}), sent ${route}`);
  }
}
