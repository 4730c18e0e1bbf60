/**
 * Hooks between a host's loop and its world, through which a test can plant a defect or a workload can add drivers.
 * Without hooks, the plain code runs.
 */
import type { LoopInput } from '@n3x/core/loop/input';
import type { LoopOptions } from '@n3x/core/loop/options';
import type { Ports } from '@n3x/core/ports/ports';
import type { StoredState } from '@n3x/core/ports/storage';
import type { ObservedHost } from './observer.ts';

/** The hooks that replace a loop's ports, stored state, inputs or options. */
export interface Tampering {
  /** Wraps the ports of a new loop. `deliver` passes an input to the loop later, like the world does. */
  ports?(host: ObservedHost, ports: Ports, deliver: (input: LoopInput) => void): Ports;
  /** Replaces `stored`, which a daemon reads at its start. */
  stored?(host: ObservedHost, stored: StoredState): StoredState;
  /** Replaces `input`. */
  input?(host: ObservedHost, input: LoopInput): readonly LoopInput[];
  /** Replaces the options of a new loop. */
  options?(options: LoopOptions): LoopOptions;
}
