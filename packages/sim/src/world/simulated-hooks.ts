/** Hooks that take a machine out of some service before its turn in a rollout, and put it back afterwards. */

import type { HookedTurn, ObservedSystem, ObservedTurn } from '@n3x/core/ports/system';

/** The hooks of one machine. */
export class SimulatedHooks {
  /** Whether the machine has any. */
  exist = false;
  /** The truth, for the checkers. `leaving`: the first hook has begun, or failed. `stuck`: the second one has failed. */
  service: 'in' | 'leaving' | 'out' | 'stuck' = 'in';
  #noted: HookedTurn | undefined;
  #outcomes: Pick<ObservedTurn, 'before' | 'after'> = {};

  /** What a daemon sees. */
  get observed(): Pick<ObservedSystem, 'hasHooks' | 'turn'> {
    return {
      ...(this.exist && { hasHooks: true }),
      ...(this.#noted && { turn: { ...this.#noted, ...this.#outcomes } }),
    };
  }

  /** The first hook begins. */
  begin(turn: HookedTurn): void {
    this.#noted = turn;
    this.#outcomes = {};
    this.service = 'leaving';
  }

  /** A hook ends. */
  end(hook: 'before' | 'after', ok: boolean): void {
    this.#outcomes = { ...this.#outcomes, [hook]: { ok, message: ok ? '' : `the hook ${hook} its turn failed` } };
    if (ok) this.service = hook === 'before' ? 'out' : 'in';
    else if (hook === 'after' && this.service !== 'in') this.service = 'stuck';
  }

  /** Removes the note from the disk. */
  forget(): void {
    this.#noted = undefined;
  }

  /** The daemon ends. */
  detach(): void {
    this.#outcomes = {};
  }
}
