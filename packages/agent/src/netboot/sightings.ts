/**
 * Tracks the machines that have recently reported to a boot server. The list is in memory only, so non-members cannot
 * grow the log.
 */

import type { Discovered } from '@n3x/core/api/netboot-routes';
import { INSTALLER_SILENCE_MS } from '@n3x/core/model/netboot/install';

/** Maximum number of machines that nobody has accepted: in all, and behind one address. */
export const UNACCEPTED_MAX = 64;
export const PER_ADDRESS_MAX = 8;

/**
 * A sighting is a machine's latest report. A full list ignores new unaccepted keys, so a flood cannot push out a
 * machine that is already listed.
 */
export class MachineSightings {
  readonly #all = new Map<string, { readonly machine: Discovered; readonly atMs: number }>();
  readonly #isAccepted: (peerId: string) => boolean;

  constructor(isAccepted: (peerId: string) => boolean) {
    this.#isAccepted = isAccepted;
  }

  /** Takes a report. `nowMs` is monotonic. */
  add(machine: Discovered, nowMs: number): void {
    const others = this.list(nowMs).filter(({ peerId }) => peerId !== machine.peerId && !this.#isAccepted(peerId));
    const sameAddress = others.filter(({ address }) => address === machine.address);
    const hasRoom = others.length < UNACCEPTED_MAX && sameAddress.length < PER_ADDRESS_MAX;
    if (hasRoom || this.#isAccepted(machine.peerId)) this.#all.set(machine.peerId, { machine, atMs: nowMs });
  }

  /** Drops the machines that have fallen silent, and returns the rest in the order of their first reports. */
  list(nowMs: number): Discovered[] {
    for (const [peerId, { atMs }] of this.#all) if (nowMs - atMs > INSTALLER_SILENCE_MS) this.#all.delete(peerId);
    return [...this.#all.values()].map(({ machine }) => machine);
  }
}
