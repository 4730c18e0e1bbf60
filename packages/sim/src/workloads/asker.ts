/**
 * Simulates users who send a request now and then through a random running host, choosing it from that host's state.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Trace } from '../trace/trace.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';
import { RecurringActivity } from './recurring.ts';

/** Time limit for a request, in ms. */
const TIMEOUT_MS = 5_000;

/** Draws an item of a list. Undefined when the list is empty. */
export type PickRandom = <T>(from: readonly T[]) => T | undefined;

/** The requests of a group of users. */
export interface SimulatedUsersOptions<T extends Command> {
  /** Prefix of their request ids. */
  readonly name: string;
  /** Mean time between two requests, in ms. */
  readonly pauseMs: number;
  /** The next requests. Empty when there is nothing to request. */
  readonly choose: (state: ClusterState, through: SimulatedHost, pick: PickRandom) => readonly T[];
  /** Text for the trace, after `somebody`. */
  readonly text: (command: T) => string;
}

/** Sends requests until it must stop. */
export class SimulatedUsers<T extends Command> extends RecurringActivity {
  readonly #trace: Trace;
  readonly #options: SimulatedUsersOptions<T>;
  #sequence = 1;

  constructor(world: World, random: Random, trace: Trace, asking: SimulatedUsersOptions<T>) {
    super(world, random, asking.pauseMs);
    this.#trace = trace;
    this.#options = asking;
  }

  protected step(): void {
    const pick: PickRandom = (from) => from[this.random.below(Math.max(1, from.length))];
    const through = pick(this.world.hosts.filter((host) => host.isUp));
    const state = through?.loop?.state;
    if (through === undefined || state?.cluster === undefined) return;
    const { name, choose, text } = this.#options;
    for (const command of choose(state, through, pick)) {
      this.#trace.record({ type: 'note', text: `somebody ${text(command)}` });
      through.command(`${name}.${this.#sequence++}`, command, TIMEOUT_MS, () => undefined);
    }
  }
}
