/** Remembers, between reconciliations, the starts and stops that wait because of the start order. */
import type { ClusterState } from '../../machine/state/state.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import type { Reconciliation } from './pass.ts';
import type { StartWait } from './start-order.ts';

/** The waits, by the uid of the VM. The maps are inputs of the next reconciliation. */
export class OrderWaits {
  readonly startWaits = new Map<string, StartWait>();
  /** The VMs that were stopped only to start again, each with the key of that request. */
  readonly restarting = new Map<string, string>();
  stopWaits: ReadonlyMap<string, number> = new Map();

  /** Call this when a start has succeeded, so that the VM's next start waits again. */
  started(uid: string): void {
    this.restarting.delete(uid);
    this.#markWaitUsed(uid);
  }

  #markWaitUsed(uid: string): void {
    const wait = this.startWaits.get(uid);
    if (wait !== undefined && wait.isUsed !== true) this.startWaits.set(uid, { ...wait, isUsed: true });
  }

  /** Call this with the result of each reconciliation of a host. */
  remember(result: Reconciliation, state: ClusterState, hostId: number, observed: readonly ObservedVm[]): void {
    if (result.stopWaits.length + this.stopWaits.size > 0) this.stopWaits = new Map(result.stopWaits);
    for (const [uid, wait] of result.startWaits) this.startWaits.set(uid, wait);
    for (const [uid, startKey] of result.restarting) this.restarting.set(uid, startKey);
    if (this.startWaits.size + this.restarting.size === 0) return;
    // Mark the wait of every VM with a process as used. An earlier daemon's start may take effect late, and a start
    // that has failed may have left a process.
    for (const { managed, process } of observed) if (managed && process) this.#markWaitUsed(managed.uid);
    const here = new Set([...state.vmsOnHost(hostId)].map(({ uid }) => uid));
    for (const byUid of [this.startWaits, this.restarting])
      for (const uid of byUid.keys()) if (!here.has(uid)) byUid.delete(uid);
  }
}
