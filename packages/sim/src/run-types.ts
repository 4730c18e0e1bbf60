/** The options and the result of one run. */
import type { TimedFault } from './faults/fault.ts';
import type { Profile } from './profiles/profile.ts';
import type { TraceEvent } from './trace/event.ts';
import type { History } from './workloads/history.ts';
import type { ScriptedOperation, Workload } from './workloads/operation.ts';
import type { Tampering } from './world/tampering.ts';
import type { World } from './world/world.ts';

export interface RunOptions {
  /** A safe integer. */
  readonly seed: number;
  readonly hosts: number;
  /** Duration of load and faults in virtual ms. */
  readonly durationMs: number;
  readonly profile: Profile;
  readonly workload: Workload;
  /** Replaces the faults drawn from the profile. */
  readonly faults?: readonly TimedFault[];
  /** Replaces the operations drawn from the workload. */
  readonly operations?: readonly ScriptedOperation[];
  /** Hooks that alter what passes between a host's loop and the world, to plant a bug. */
  readonly tampering?: Tampering;
  /** Whether a VM on two hosts ends the run. Default: only if all clocks stay within the error that leases tolerate. */
  readonly enforceVmOnce?: boolean;
  /** Receives every line of the trace. */
  readonly onLine?: (line: string) => void;
  /** Receives every event of the trace, and messages also when they are sent. */
  readonly onEvent?: (atMs: number, event: TraceEvent) => void;
  /** Whether the result has all operations. By default, a long run keeps only recent ones, to save memory. */
  readonly wholeHistory?: boolean;
  /** Called once per virtual second. It must not change anything. */
  readonly onSecond?: (atMs: number, world: World) => void;
}

export interface RunResult {
  readonly seed: number;
  readonly verdict: 'passed' | 'violated';
  /** The violated rule, and the evidence. */
  readonly violation?: { readonly rule: string; readonly message: string; readonly atMs: number };
  /** The code, or else the class, of the error that ended a daemon, if that is the violation. */
  readonly crashedBy?: string;
  /** Digest of the trace. It is always the same for the same options. */
  readonly digest: string;
  readonly virtualMs: number;
  /** Virtual time in ms from the last fault until the cluster had settled. */
  readonly convergedAfterMs?: number;
  /** End of the setup. Times of faults and scripted operations count from here. */
  readonly workAtMs: number;
  /** All faults, whether drawn, aimed or given. They reproduce the same run. */
  readonly faults: readonly TimedFault[];
  readonly history: History;
  readonly counts: Readonly<Record<string, number>>;
}
