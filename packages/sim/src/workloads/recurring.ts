/** The base class for workload activity that repeats after random pauses. */
import type { Random } from '@n3x/core/base/random';
import type { World } from '../world/world.ts';

/** Takes a step now and then, until it must stop. */
export abstract class RecurringActivity {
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

  /** Schedules the first step. */
  start(): void {
    this.#scheduleStep();
  }

  /** Takes no more steps. Pending work continues. */
  finish(): void {
    this.isStopping = true;
  }

  protected abstract step(): void;

  #scheduleStep(): void {
    this.world.timeline.after(this.random.below(2 * this.#pauseMs), () => {
      if (this.isStopping) return;
      this.step();
      this.#scheduleStep();
    });
  }
}
