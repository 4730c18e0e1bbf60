/** What the benchmark and a process with agents tell each other. */
import type { StoredState } from '@n3x/core/ports/storage';

/** The first message to the process. */
export interface FleetOrder {
  readonly clusterId: string;
  readonly stored: StoredState;
  readonly agents: readonly { readonly hostId: number; readonly key: Uint8Array }[];
}

/** Each later message. */
export interface Question {
  readonly fromMs: number;
  /** Lets the agents begin their part of a rollout. */
  readonly startsSystems?: true;
  readonly collectsGarbage?: true;
}

/** The answer to each message. */
export interface AgentCounts {
  /** Agents without a lease. */
  readonly unleased: number;
  /** When the youngest of the present leases began. */
  readonly sinceMs: number;
  /** Leases that began at `fromMs` or later, and have ended. */
  readonly lapses: number;
}

/** Monotonic time in ms, which is the same in all processes. */
export function machineMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}
