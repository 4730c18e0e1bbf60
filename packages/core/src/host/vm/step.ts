/** Defines the result of the rules for one VM: its status, and the action to start. */
import type { DriverAction } from '../../ports/driver.ts';
import type { TrialResult } from './build-trial.ts';
import type { Seen } from './seen.ts';

/** The next step for one VM. */
export interface Step {
  readonly action?: DriverAction;
  readonly seen: Seen;
  /** The verdict on a new build. */
  readonly gate?: TrialResult;
}
