/**
 * Checks installs of new hosts. An *accept* is a user's command that admits a machine and names the disks to wipe. An
 * installer wipes a disk only once per accept that names the disk for the installer's current boot. Only an installer
 * whose key was accepted can join.
 */

import type { Install } from '@n3x/core/model/netboot/install';
import type { ObjectChange } from '@n3x/core/model/object';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const NAMED_DISKS = rule('named-disks', {
  summary: 'an installer wipes only the disks that an accept names for this boot, and only once',
  broken: 'Data is lost that nobody gave up. Look at the last accept, and at the disks of the machine.',
  shows: ['entries', 'applies'],
});

export const ACCEPTED_KEYS = rule('accepted-keys', {
  summary: 'only an accepted key gets a token, and no other key can use it',
  broken: 'The wrong machine can join, or the right one cannot. Look at the reports of its install.',
  shows: ['entries', 'applies'],
});

/** The rules about installs. They know the log, and what really happens to disks. */
export class InstallChecker {
  readonly counts = { accepts: 0, wipes: 0, installsDone: 0, installsCut: 0 };
  /** The installs that the log has allowed to write, by their index. */
  readonly #allowed = new Map<number, Install>();
  /** The indexes of the installs that have wiped their disks. */
  readonly #wipedInstalls = new Set<number>();

  applied(changes: readonly ObjectChange[]): void {
    for (const { object } of changes) {
      if (object?.kind !== 'install') continue;
      if (object.step === 'building') this.counts.accepts++;
      if (object.step === 'writing') this.#allowed.set(object.createdIndex, object);
    }
  }

  /** Checks an installer, identified by its key, that gets a join token and files. */
  granted(peerId: string): void {
    if (![...this.#allowed.values()].some((one) => one.peerId === peerId))
      throw new Violation(ACCEPTED_KEYS, `${peerId} gets a token, and nobody has accepted it`);
  }

  /**
   * Checks an installer that wipes the disks with the serial numbers `serials`. `allSerials` are the serial numbers of
   * all disks in its machine.
   */
  wiped(peerId: string, createdIndex: number, serials: readonly string[], allSerials: readonly string[]): void {
    const violation = (how: string) => new Violation(NAMED_DISKS, `${peerId} wipes ${serials.join(' and ')} ${how}`);
    const install = this.#allowed.get(createdIndex);
    if (install?.peerId !== peerId) throw violation('without the permission of the log');
    if (this.#wipedInstalls.has(createdIndex)) throw violation('again, without a new accept');
    // A serial number that occurs twice identifies no disk.
    const identifiedSerials = Object.values(install.wipe).filter(
      (one) => allSerials.indexOf(one) === allSerials.lastIndexOf(one),
    );
    if (serials.some((one) => !identifiedSerials.includes(one)))
      throw violation(`although the accept identifies ${identifiedSerials.join() || 'none'}`);
    this.#wipedInstalls.add(createdIndex);
    this.counts.wipes++;
  }
}
