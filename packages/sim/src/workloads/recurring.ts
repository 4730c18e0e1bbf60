/** Work of a workload that comes back after random pauses. */
import type { Random } from '@n3x/core/base/random';
import type { World } from '../world/world.ts';

/** Takes a step now and then, until it must stop. */
export abstract class Recurring {
  protected readonly world: World;
  protected readonly random: Random;
  protected isStopping = false;
  readonly #pauseMs: number;

  /** `pauseMs` is the mean time between two steps. */
  constructor(world: World, random: Random, pauseMs: number) {
    this.world = world;
    this.random = random;
    this.#pauseMs = pauseMs;
  }

  /** Begins. */
  start(): void {
    this.#later();
  }

  /** Takes no more steps. Pending work continues. */
  finish(): void {
    this.isStopping = true;
  }

  protected abstract step(): void;

  #later(): void {
    this.world.timeline.after(this.random.below(2 * this.#pauseMs), () => {
      if (this.isStopping) return;
      this.step();
      this.#later();
    });
  }
}
