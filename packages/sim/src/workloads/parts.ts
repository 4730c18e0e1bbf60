/** Defines the plug-in interface for a feature that only some workloads exercise, such as images or installs. */
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import type { AppliedProposal } from '../checkers/reference-machine.ts';
import type { Trace } from '../trace/trace.ts';
import type { WorldObserver } from '../world/observer.ts';
import type { Tampering } from '../world/tampering.ts';

/** What one feature adds to a run: its simulated drivers, its checker, and its users. */
export interface WorkloadFeature {
  /**
   * The feature's checker. `applied` is called with the changes of the agreed state, and `counts` has the statistics
   * for the run's report.
   */
  readonly checker: {
    readonly counts: Readonly<Record<string, number>>;
    applied(changes: readonly ObjectChange[], applied: AppliedProposal | undefined): void;
  };
  /** Watches events on the simulated hosts. */
  readonly observer?: WorldObserver;
  /** Time in ms that the feature needs to settle, in addition to the cluster's time. */
  readonly settleMs?: number;
  /** Returns the hooks `inner`, extended so that every daemon is connected to the feature's simulated drivers. */
  around(inner: Tampering): Tampering;
  /** Starts the users. */
  start(trace: Trace): void;
  /** Stops the users, and ends the feature's own faults. */
  finish(): void;
  /** Returns the first reason why the feature has not settled, or undefined once it has. */
  whyNotSettled(state: ClusterState): string | undefined;
}
