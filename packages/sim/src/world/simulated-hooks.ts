/** Hooks that take a machine out of some service before its turn in a rollout, and put it back afterwards. */

import type { ObservedSystem, ObservedTurn, TurnForHooks } from '@n3x/core/ports/system';

/** The hooks of one machine. */
export class SimulatedHooks {
  /** Whether the machine has any. */
  exist = false;
  /**
   * The machine's true state in the service, for the checkers. `leaving`: the `before` hook has begun, or failed.
   * `stuck`: the `after` hook has failed.
   */
  service: 'in' | 'leaving' | 'out' | 'stuck' = 'in';
  /** The turn that is recorded on the machine's disk. */
  #recordedTurn: TurnForHooks | undefined;
  /** The results of the hooks, which only the daemon remembers. */
  #outcomes: Pick<ObservedTurn, 'before' | 'after'> = {};

  /** What a daemon sees. */
  get observed(): Pick<ObservedSystem, 'hasHooks' | 'turn'> {
    return {
      ...(this.exist && { hasHooks: true }),
      ...(this.#recordedTurn && { turn: { ...this.#recordedTurn, ...this.#outcomes } }),
    };
  }

  /** Records the turn, and begins the `before` hook. */
  begin(turn: TurnForHooks): void {
    this.#recordedTurn = turn;
    this.#outcomes = {};
    this.service = 'leaving';
  }

  /** A hook ends. */
  end(hook: 'before' | 'after', ok: boolean): void {
    this.#outcomes = { ...this.#outcomes, [hook]: { ok, message: ok ? '' : `the hook ${hook} its turn failed` } };
    if (ok) this.service = hook === 'before' ? 'out' : 'in';
    else if (hook === 'after' && this.service !== 'in') this.service = 'stuck';
  }

  /** Removes the record of the turn from the disk. */
  forget(): void {
    this.#recordedTurn = undefined;
  }

  /** The daemon ends. */
  detach(): void {
    this.#outcomes = {};
  }
}
