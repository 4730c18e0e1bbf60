/** An agent only proposes commands about its own host. */
import { Violation } from '../world/observer.ts';
import type { AppliedProposal } from './reference-machine.ts';

/** Name of the rule. */
export const AGENTS_CONFINED = 'access agents-confined';

/** Looks for forbidden proposals of agents in the committed log. */
export class AgentRules {
  /** `ownProposalsTaken` shows that the same way leads into the log for a proposal that is allowed. */
  readonly counts = { forbiddenProposals: 0, ownProposalsTaken: 0 };
  readonly #forbidden = new Map<string, string>();
  readonly #allowed = new Set<string>();

  /** An agent sends a proposal that must not reach the log. `way` names its sender and receiver. */
  forbid(requestId: string, way: string): void {
    this.#forbidden.set(requestId, way);
    this.counts.forbiddenProposals++;
  }

  /** An agent sends a proposal about its own host. */
  allow(requestId: string): void {
    this.#allowed.add(requestId);
  }

  /** An entry was applied for the first time on any host. Its result does not matter. */
  applied({ index, proposal: { requestId, command } }: AppliedProposal): void {
    if (this.#allowed.delete(requestId)) this.counts.ownProposalsTaken++;
    const way = this.#forbidden.get(requestId);
    if (way === undefined) return;
    throw new Violation(AGENTS_CONFINED, `entry ${index} is ${command.type} (request ${requestId}), sent ${way}`);
  }
}
