/**
 * The worker of follows. The leader advances them. Every host reports when its running system differs from the one that
 * a follow gave it.
 */
import type { ClusterState } from '../../machine/state/state.ts';
import { type Follow, hasBegun } from '../../model/follow/follow.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import type { FollowAction } from '../../ports/follow.ts';
import { type Schedule, type WholeTurn, Worker } from '../worker.ts';
import { type Actions, Follower } from './follower.ts';

/** Reacts to a change of a follow immediately, and to the progress of hosts and guests at its next poll. */
export class FollowWorker extends Worker<'follow', FollowAction, WholeTurn> {
  /** By the name of the follow. */
  readonly #followers = new Map<string, Follower>();
  #system: string | undefined;
  readonly #actions: Actions = {
    begin: (action) => this.begin(this.host.ports.follow, action),
    cancel: (token) => {
      this.running.delete(token);
      this.host.ports.follow?.cancel(token);
    },
  };
  protected override readonly schedule: Schedule = {
    needs: 'follow',
    revision: (state) => state.table('follow').version,
  };

  override handle(input: DriverInput, nowMs: number): void {
    if (input.type === 'systemObserved') this.#system = input.system.running;
    if (input.type !== 'followDone') return;
    const action = this.ended(input.token);
    if (action !== undefined) this.#followers.get(action.follow.name)?.done(input.token, input.outcome, nowMs);
  }

  protected override isSettled(state: ClusterState): boolean {
    return state.table('follow').size + this.#followers.size === 0;
  }

  protected reconcile(turn: WholeTurn): void {
    const follows = turn.state.table('follow');
    for (const [name, follower] of this.#followers) {
      if (turn.isLeader && follows.get(name)?.modifiedIndex === follower.follow.modifiedIndex) continue;
      follower.stop();
      this.#followers.delete(name);
    }
    for (const follow of follows.all()) {
      this.#reportSystem(follow);
      if (!turn.isLeader) continue;
      const { name, modifiedIndex: seen } = follow;
      const follower = this.#followers.get(name) ?? new Follower(follow, this.#actions);
      this.#followers.set(name, follower);
      const step = follower.next(turn);
      if (step !== undefined) this.host.offer(`follow/${name}`, { type: 'followControl', name, seen, step });
    }
  }

  /**
   * Reports this host's running system if the follow has recorded another one, except during a deployment. `runs` is
   * the last reported system, and `system` the deployed one.
   */
  #reportSystem(follow: Follow): void {
    const { name } = follow;
    const { id: hostId } = this.host;
    const system = this.#system;
    const own = follow.hosts.find((one) => one.hostId === hostId);
    if (own === undefined || system === undefined || hasBegun(follow) || (own.runs ?? own.system) === system) return;
    this.host.offer(`followSystem/${name}`, { type: 'followSystem', name, hostId, system });
  }
}
