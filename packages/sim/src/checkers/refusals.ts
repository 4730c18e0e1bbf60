/** Checks that no controller or worker floods the log by repeating a command that is refused. */
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { AppliedProposal } from './reference-machine.ts';

export const REFUSED_WAITS = rule('refused-work-waits', {
  summary: 'a host whose own command keeps being refused waits before it tries again',
  broken: 'A host proposes the same command after each refusal. Look at the error, and at the key of that decision.',
  shows: ['applies'],
});

/** Maximum number of refusals of one command within `WINDOW_MS`. */
const REPEATS_MAX = 20;
const WINDOW_MS = 5_000;
/**
 * Matches the request id of a command that a daemon proposes by itself. The group identifies the host and the start of
 * its daemon.
 */
const OWN_REQUEST = /^(h\d+\.[^:]+)\.\d+$/;

/** Counts the refusals of each command, in all workloads. */
export class RefusalChecker {
  readonly #windows = new Map<string, { readonly sinceMs: number; count: number }>();

  /** Throws `Violation` if a daemon's own command has been refused too often within the window. */
  applied({ index, proposal: { requestId, command, atMs }, result }: AppliedProposal): void {
    // A duplicate of an entry gets the result of the first.
    if (result.ok || result.index !== index) return;
    const proposer = OWN_REQUEST.exec(requestId)?.[1];
    if (proposer === undefined) return;
    const key = `${proposer} ${JSON.stringify(command)}`;
    const window = this.#windows.get(key);
    if (window === undefined || Math.abs(atMs - window.sinceMs) > WINDOW_MS) {
      this.#windows.set(key, { sinceMs: atMs, count: 1 });
      return;
    }
    window.count++;
    if (window.count <= REPEATS_MAX) return;
    const frequency = `${window.count} times within ${WINDOW_MS} ms`;
    throw new Violation(REFUSED_WAITS, `${command.type} was refused ${frequency}: ${result.error.message}`);
  }
}
