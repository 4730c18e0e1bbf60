/**
 * Tracks the attempts and back-offs of the actions on each VM. Unlike other workers' back-offs, it also counts
 * successful starts, because a guest may exit again immediately.
 */
import { backoffDelay } from '../../base/backoff.ts';
import type { Pin } from '../../model/vm/built.ts';
import { STOP_IGNORED } from '../../model/vm/ignored-stop.ts';
import { CANCELLED, type DriverAction, type DriverOutcome, NO_LEASE, type ObservedVm } from '../../ports/driver.ts';
import type { ActionFailure, Attempt as LaneAttempt } from '../attempts.ts';

/** If a process ran for this long, in ms, its next start counts as the first one again. */
export const BACKOFF_RESET_MS = 60_000;

/** The latest attempt at one kind of action on one VM. */
export interface Attempt extends LaneAttempt {
  /** Monotonic time at which the attempt ended. */
  readonly atMs: number;
  /** Absent when it succeeded. */
  readonly failure?: ActionFailure;
  /** The versions of the sources that this attempt has looked up. The build itself is still to come. */
  readonly found?: readonly Pin[];
}

/** The part that the reconciler reads. */
export interface BackoffView {
  /** The latest attempt of this kind for this purpose. */
  attempt(name: string, type: DriverAction['type'], purpose: string): Attempt | undefined;
  /** Whether the back-off of any action on the VM ends after `nowMs`. */
  isWaiting(name: string, nowMs: number): boolean;
  /** Whether an action on the VM has ended since the driver's last observation, which is therefore outdated. */
  stale(name: string): boolean;
  /**
   * Monotonic time since which every observation found the guest of the current process unhealthy; undefined while it
   * is healthy.
   */
  unhealthySinceMs(name: string): number | undefined;
}

/**
 * Returns the key under which attempts at an action are counted. For a build it includes the generation and the epoch,
 * for a start the generation and the number of restarts. So a user who changes something or requests a restart skips
 * the back-off.
 */
export function purposeOf(action: DriverAction): string {
  switch (action.type) {
    case 'build':
      return `${action.vm.uid}/${action.vm.generation}/${action.vm.epoch}`;
    case 'start':
      if (action.incoming !== undefined) return `${action.vm.uid}/incoming/${action.vm.epoch}`;
      return `${action.vm.uid}/${action.vm.generation}/${action.restarts}`;
    case 'send':
    case 'resume':
      return `${action.uid}/${action.move}`;
    case 'insert':
      return `${action.uid}/${action.cdroms.join()}`;
    case 'keys':
      return `${action.uid}/${action.wanted.generation}`;
    case 'switch':
    case 'keep':
      return `${action.uid}/${action.generation}/${action.attempt}`;
    case 'plug':
      return `${action.uid}/${action.volumes.map(({ uid }) => uid).join()}`;
    case 'stop':
    case 'remove':
      return action.uid;
  }
}

/** The back-offs of one host's VMs. Call `keep` to forget the VMs that have left the host. */
export class Backoff implements BackoffView {
  readonly #stale = new Set<string>();
  readonly #attempts = new Map<string, Map<DriverAction['type'], Attempt>>();
  /** By name, for the latest start: when its process was first seen gone. Null while it runs. */
  readonly #endedMs = new Map<string, number | null>();
  #unhealthy: ReadonlyMap<string, { readonly pid: number; readonly sinceMs: number }> = new Map();

  attempt(name: string, type: DriverAction['type'], purpose: string): Attempt | undefined {
    const attempt = this.#attempts.get(name)?.get(type);
    return attempt?.purpose === purpose ? attempt : undefined;
  }

  isWaiting(name: string, nowMs: number): boolean {
    for (const { notBeforeMs } of this.#attempts.get(name)?.values() ?? [])
      if (nowMs < notBeforeMs && notBeforeMs !== Number.POSITIVE_INFINITY) return true;
    return false;
  }

  stale(name: string): boolean {
    return this.#stale.has(name);
  }

  unhealthySinceMs(name: string): number | undefined {
    return this.#unhealthy.get(name)?.sinceMs;
  }

  /** Records that an action has ended. Call this once for each action, before the next reconciliation. */
  ended(action: DriverAction, outcome: DriverOutcome, nowMs: number): void {
    const name = action.type === 'build' || action.type === 'start' ? action.vm.name : action.name;
    // An ignored stop counts only for its own request, so that it delays neither the next one nor a kill.
    const isIgnored = action.type === 'stop' && !outcome.ok && outcome.reason === STOP_IGNORED;
    const purpose = (isIgnored ? action.spares : undefined) ?? purposeOf(action);
    this.#stale.add(name);
    // A cancelled action says nothing about the next attempt.
    if (!outcome.ok && outcome.reason === CANCELLED) return;
    const byType = this.#attempts.get(name) ?? new Map<DriverAction['type'], Attempt>();
    if (outcome.ok && outcome.found !== undefined) {
      byType.set(action.type, { purpose, attempts: 0, atMs: nowMs, notBeforeMs: nowMs, found: outcome.found });
      this.#attempts.set(name, byType);
      return;
    }
    const before = this.attempt(name, action.type, purpose);
    const endedMs = action.type === 'start' ? this.#endedMs.get(name) : undefined;
    if (action.type === 'start') this.#endedMs.delete(name);
    const ranLongEnough =
      before !== undefined && endedMs !== undefined && (endedMs ?? nowMs) - before.atMs >= BACKOFF_RESET_MS;
    // A start that failed because the host had no lease does not count as an attempt. It still gets the shortest pause,
    // in case the watchdog has lost its files.
    const hadNoLease = !outcome.ok && outcome.reason === NO_LEASE;
    const attempts = (before === undefined || ranLongEnough ? 0 : before.attempts) + (hadNoLease ? 0 : 1);
    const isFinal = !outcome.ok && !outcome.retriable;
    const waitMs = backoffDelay(hadNoLease ? 1 : attempts);
    byType.set(action.type, {
      purpose,
      attempts,
      atMs: nowMs,
      notBeforeMs: isFinal ? Number.POSITIVE_INFINITY : nowMs + waitMs,
      ...(outcome.ok || hadNoLease ? {} : { failure: outcome }),
    });
    // After a start, earlier attempts to stop the VM or to set its ssh keys no longer matter.
    if (action.type === 'start') byType.delete('stop');
    if (action.type === 'start') byType.delete('keys');
    if (action.type === 'remove' && outcome.ok) this.#attempts.delete(name);
    else this.#attempts.set(name, byType);
  }

  /** Records an observation of the driver. Call this for each one. */
  observed(vms: readonly ObservedVm[], nowMs: number): void {
    this.#stale.clear();
    const before = this.#unhealthy;
    const unhealthy = new Map<string, { pid: number; sinceMs: number }>();
    this.#unhealthy = unhealthy;
    for (const vm of vms) {
      if (vm.process === undefined) {
        // The driver reports only changes, so the process has run until now.
        if (this.#endedMs.get(vm.name) === null) this.#endedMs.set(vm.name, nowMs);
        continue;
      }
      const { pid } = vm.process;
      const known = before.get(vm.name);
      if (vm.unhealthy === true && vm.frozen !== true && vm.runState === undefined)
        unhealthy.set(vm.name, known?.pid === pid ? known : { pid, sinceMs: nowMs });
      if (this.#attempts.has(vm.name)) this.#endedMs.set(vm.name, null);
    }
  }

  /** Forgets all VMs except these. */
  keep(names: Pick<ReadonlySet<string>, 'has'>): void {
    for (const name of this.#attempts.keys()) if (!names.has(name)) this.#attempts.delete(name);
    for (const name of this.#endedMs.keys()) if (!this.#attempts.has(name)) this.#endedMs.delete(name);
  }
}
