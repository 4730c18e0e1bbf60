/** When the guest agent shows readiness although the spec does not name it. */
import { same } from '../../machine/state/difference.ts';
import { DEFAULT_READINESS } from '../../model/vm/health.ts';
import { bootOf, type VmSpec } from '../../model/vm/vm.ts';

/**
 * Time in ms after the start from which an answer of the agent counts as ready; infinite if it never does. Many systems
 * have no login on the serial port. The login gets the first half of the time, because an agent starts before sshd.
 */
export function agentCountsAfterMs({ source, readiness, readyTimeoutSeconds }: VmSpec): number {
  const waitsForLogin = bootOf(source) !== undefined && same(readiness, DEFAULT_READINESS);
  return waitsForLogin ? (readyTimeoutSeconds * 1000) / 2 : Number.POSITIVE_INFINITY;
}
