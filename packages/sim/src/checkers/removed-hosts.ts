/**
 * Checks removed hosts: one that returns starts no VM once a member has refused it, and no member wrongly believes that
 * it was removed.
 */
import type { LoopInput } from '@n3x/core/loop/input';
import type { LoopStatus } from '@n3x/core/loop/status';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const REMOVED_HOSTS = rule('S3 removed-hosts', {
  summary: 'a removed host starts no VM once a member has refused it, and no member takes itself for removed',
  promise:
    'The VMs of a removed host may run elsewhere, so it starts none after a member has refused it. A member that has missed a join does not call the new host removed.',
  broken:
    'A removed host started a VM, or a member took itself for removed. Look at who refused and who accepted it, and at which joins and removals they had applied.',
  shows: ['applies'],
});

/** Watches how hosts react when a member refuses their connection. */
export class RemovedHostChecker implements WorldObserver {
  readonly counts = { refusedWithVms: 0, toldOfRemoval: 0 };
  readonly #committedState: () => ClusterState | undefined;
  /**
   * The members that have refused each host since its daemon started. A member that accepts the host later is dropped,
   * because a crash may have set its state back.
   */
  readonly #refusers = new Map<ObservedHost, Set<number>>();
  /** The hosts that have learnt of their removal. */
  readonly #informedHosts = new Set<ObservedHost>();

  constructor(committedState: () => ClusterState | undefined) {
    this.#committedState = committedState;
  }

  stopped(host: ObservedHost): void {
    this.#refusers.delete(host);
  }

  /** Call this with every input of a host. */
  input(host: ObservedHost, input: LoopInput): void {
    if (input.type === 'peer' && input.connected) this.#refusers.get(host)?.delete(input.id);
    if (input.type !== 'refused' || this.#committedState()?.host(host.id) !== undefined) return;
    if (!this.#refusers.has(host) && host.loop?.state.indexes.onHost(host.id).size) this.counts.refusedWithVms++;
    this.#refusers.set(host, (this.#refusers.get(host) ?? new Set<number>()).add(input.id));
  }

  /** Call this when a host asks its driver to start a VM. */
  starts(host: ObservedHost): void {
    const [by] = this.#refusers.get(host) ?? [];
    if (by !== undefined)
      throw new Violation(REMOVED_HOSTS, `${host.name} starts a VM after host ${by} has refused it`);
  }

  /** Checks that a host which believes that it was removed (`takenOut`) really was, or is leaving. */
  settled(host: ObservedHost, status: LoopStatus): void {
    if (!status.takenOut) return;
    this.counts.toldOfRemoval = this.#informedHosts.add(host).size;
    const member = this.#committedState()?.host(host.id);
    if (member !== undefined && member.membership !== 'leaving')
      throw new Violation(REMOVED_HOSTS, `${host.name} is a member, but says that it was removed`);
  }
}
