/** Failures of a simulated driver's actions. */
import { CANCELLED, type DriverAction, type DriverOutcome } from '@n3x/core/ports/driver';

/** A failed action that may be retried. */
export function refusal(reason: string, message: string): DriverOutcome {
  return { ok: false, reason, message, retriable: true };
}

/** Returns the outcome of an action that hung or failed at random. */
export function failure(action: DriverAction, hung: boolean): DriverOutcome {
  return hung
    ? refusal('TimedOut', `the simulated ${action.type} hung`)
    : refusal(action.type === 'build' ? 'BuildFailed' : 'StartFailed', `the simulated ${action.type} failed`);
}

/** The outcome of a build that the loop has cancelled. */
export const BUILD_CANCELLED: DriverOutcome = {
  ok: false,
  reason: CANCELLED,
  message: 'it is no longer needed',
  retriable: true,
};
