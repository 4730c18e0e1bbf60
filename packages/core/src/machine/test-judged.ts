/** A sample cluster for tests that checks the invariants after every command. */
import type { Command } from './command.ts';
import type { CommandResult } from './command-result.ts';
import { checkInvariants, checkStep } from './invariants.ts';
import { SampleCluster } from './sample.ts';

/** `apply` throws when a command breaks an invariant. */
export class JudgedCluster extends SampleCluster {
  override apply(command: Command, options: { requestId?: string; atMs?: number } = {}): CommandResult {
    const result = super.apply(command, options);
    const wrong = [...checkInvariants(this.state), ...checkStep(this.state, this.last.objectChanges)];
    if (wrong.length > 0) throw new Error(wrong.join('; '));
    return result;
  }
}
