/** The state that all checks of a cluster test share. */
import type { Context } from '../../invocation/context.ts';
import type { Checks } from './checks.ts';
import type { Guests } from './guests.ts';
import type { Scope } from './scope.ts';

/** One run of the test. */
export interface TestRun {
  /** For requests and waits. It prints nothing. */
  readonly context: Context;
  readonly scope: Scope;
  readonly checks: Checks;
  readonly guests: Guests;
  /** A directory on this machine that is deleted after the test. */
  readonly scratch: string;
}
