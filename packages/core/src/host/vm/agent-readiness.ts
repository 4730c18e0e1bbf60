/** Decides when an answer of the guest agent counts as readiness, although the spec does not ask for that probe. */
import { same } from '../../machine/state/difference.ts';
import { DEFAULT_READINESS } from '../../model/vm/health.ts';
import { bootOf, type VmSpec } from '../../model/vm/vm.ts';

/**
 * Returns the time in ms after the start from which an answer of the guest agent counts as ready; infinite if it never
 * does. This is a fallback, since many systems have no login prompt on the serial port. The first half of the timeout
 * waits only for that prompt, because the agent starts before sshd.
 */
export function agentCountsAfterMs({ source, readiness, readyTimeoutSeconds }: VmSpec): number {
  const waitsForLogin = bootOf(source) !== undefined && same(readiness, DEFAULT_READINESS);
  return waitsForLogin ? (readyTimeoutSeconds * 1000) / 2 : Number.POSITIVE_INFINITY;
}
