/**
 * Checks that in a live migration, a paused guest resumes only from its newest memory. So once one side of a migration
 * has executed the guest, the other side never does.
 */

import type { MicroVm } from '../world/micro-vm.ts';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const GUEST_MEMORY = rule('S3 guest-memory', {
  summary: 'after one side of a live migration has executed the guest, the other side never does',
  promise: 'A guest that migrates live continues exactly where it was paused.',
  broken:
    'A guest went on with old or incomplete memory. Look at when the source let go, at the hand-over in the log, and at which host let the guest go on.',
  shows: ['entries', 'applies'],
});

type GuestProcess = Pick<MicroVm, 'name' | 'process' | 'transfer'>;

/** Follows the memory of guests from process to process. */
export class GuestMemoryChecker {
  /** Processes with the same memory share one record. `usedOn` names the host that has resumed from that memory. */
  readonly #copies = new WeakMap<object, { usedOn?: string }>();

  /** Records that the paused `target` now has the memory of the paused `source`. */
  copied(source: GuestProcess, target: GuestProcess): void {
    const memory = {};
    for (const { process } of [source, target]) if (process !== undefined) this.#copies.set(process, memory);
  }

  /** Checks a paused guest that is about to resume on `host`. Throws `Violation`. */
  continues(host: string, { name, process, transfer }: GuestProcess): void {
    const memory = process && this.#copies.get(process);
    if (memory === undefined) {
      if (transfer?.side === 'receiver')
        throw new Violation(GUEST_MEMORY, `VM ${name} goes on at ${host} without all its memory`);
      return;
    }
    memory.usedOn ??= host;
    if (memory.usedOn !== host)
      throw new Violation(GUEST_MEMORY, `VM ${name} goes on at ${host}, after it has done so at ${memory.usedOn}`);
  }
}
