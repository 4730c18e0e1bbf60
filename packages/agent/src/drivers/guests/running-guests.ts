/**
 * Gives snapshots and volume growth access to the running guests of a host, and blocks starts and stops of the VM
 * meanwhile. A note is an empty file in the VM's directory. It records that n3xd has paused or frozen the guest, or is
 * copying its volumes.
 */

import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import { isMigrationUnderWay } from '@n3x/core/ports/live';
import { DriverFailure } from '../../base/failure.ts';
import { discard } from '../../base/guarded-files.ts';
import { KeyedQueue } from '../../base/keyed-queue.ts';
import type { GuestAgents } from '../guest-agent/guest-agents.ts';
import { findForeignProcesses } from '../microvm/foreign-process.ts';
import type { Layout } from '../microvm/layout.ts';
import { readLive } from '../microvm/live-file.ts';
import type { Marker } from '../microvm/marker.ts';
import { readRunner } from '../microvm/runner.ts';

/** Finds the process of a VM that n3x manages. */
interface Inspector {
  inspect(name: string, marker: Marker): Promise<{ readonly pid: number | undefined } | undefined>;
}

/** What n3xd may have done to a guest and must undo. */
export type GuestNote = 'paused' | 'frozen' | 'copying' | 'pool-full';

/** A guest whose process runs. */
export interface RunningGuest {
  readonly name: string;
  readonly pid: number;
  readonly hypervisor: string;
  /** By uid: why a volume that needs a storage daemon has none. */
  readonly unserved?: Readonly<Record<string, string>> | undefined;
  /**
   * Writes the note `what` if the flag is true, and otherwise removes it. The next n3xd reads the note if this daemon
   * is killed together with its undo guard (the process that would resume or thaw the guest).
   */
  note(what: GuestNote, isSet: boolean): Promise<void>;
}

/** By pid: lets only one part of n3xd at a time pause a guest, or rely on its pause. Stops do not queue here. */
export const PAUSES = new KeyedQueue();

/** The guests of a host. */
export interface Guests {
  /**
   * Runs `work` with the guest, or with undefined if it does not run. Starts and stops of the VM wait for it, and it
   * waits for them. Rejects if somebody else has started the VM meanwhile.
   */
  hold<T>(name: string, work: (guest: RunningGuest | undefined) => Promise<T>): Promise<T>;
}

/** The guests in a state directory. */
export class RunningGuests implements Guests {
  /** Serialises the starts and stops of each VM. Builds do not queue here: they may take an hour. */
  readonly turns = new KeyedQueue();
  readonly #layout: Layout;
  readonly #supervisorOf: (marker: Marker) => Inspector;
  readonly #agents: Pick<GuestAgents, 'notePause'>;

  constructor(layout: Layout, supervisorOf: (marker: Marker) => Inspector, agents: Pick<GuestAgents, 'notePause'>) {
    this.#agents = agents;
    this.#layout = layout;
    this.#supervisorOf = supervisorOf;
  }

  hold<T>(name: string, work: (guest: RunningGuest | undefined) => Promise<T>): Promise<T> {
    return this.turns.run(name, async () => {
      const pid = await this.#findPid(name);
      if (pid !== undefined && isMigrationUnderWay((await readLive(this.#layout, name)).transfer)) {
        throw new DriverFailure('HostError', `${name} is in a live migration: try again when that has ended`, true);
      }
      const result = await work(pid === undefined ? undefined : await this.#describeGuest(name, pid));
      const pidAfterwards = await this.#findPid(name);
      if (pidAfterwards === undefined || pidAfterwards === pid) return result;
      throw new DriverFailure('HostError', `${name} was started without n3x meanwhile: try again`, true);
    });
  }

  /**
   * Resumes and thaws the guests that an earlier n3xd has left paused or frozen, according to its notes. Never rejects.
   */
  async recover(
    undo: Readonly<Record<'paused' | 'frozen', (guest: RunningGuest) => Promise<void>>>,
    journal: JournalPort,
  ): Promise<void> {
    const failed = (error: unknown) => journal.log('warn', 'microvm.notResumed', { error: describeError(error) });
    const recoverOne = async (name: string): Promise<void> => {
      // Resume first, because a paused guest cannot thaw.
      for (const what of ['paused', 'frozen'] as const) {
        if (!(await this.#layout.has(name, noteFile(what)))) continue;
        await this.hold(name, async (guest) => {
          if (guest !== undefined) await undo[what](guest).catch(failed);
          if (guest !== undefined) this.#agents.notePause(guest, false);
          await discard(this.#layout.path(name, noteFile(what)));
        });
      }
    };
    try {
      await Promise.all((await this.#layout.names()).map((name) => recoverOne(name).catch(failed)));
    } catch (error) {
      failed(error);
    }
  }

  /** The guests in which an earlier n3xd has begun to copy volumes. Notes of guests that have ended are removed. */
  async copying(): Promise<RunningGuest[]> {
    const found: RunningGuest[] = [];
    for (const name of await this.#layout.names()) {
      const note = this.#layout.path(name, noteFile('copying'));
      if (!(await this.#layout.has(name, noteFile('copying')))) continue;
      const pid = await this.#findPid(name);
      if (pid === undefined) await discard(note);
      else found.push(await this.#describeGuest(name, pid));
    }
    return found;
  }

  /** Returns the pid of a VM's process, whether n3x manages the VM or not. Undefined if it has none. */
  async #findPid(name: string): Promise<number | undefined> {
    const claim = await this.#layout.claim(name);
    if (claim.kind === 'free') return undefined;
    if (claim.kind === 'managed') return (await this.#supervisorOf(claim.marker).inspect(name, claim.marker))?.pid;
    return (await findForeignProcesses(this.#layout.directory(name)))[0]?.pid;
  }

  async #describeGuest(name: string, pid: number): Promise<RunningGuest> {
    const layout = this.#layout;
    const runner = (await layout.readLink(name, 'booted')) ?? layout.path(name, 'current');
    const { hypervisor = 'qemu' } = await readRunner(runner);
    const note = async (what: GuestNote, isSet: boolean): Promise<void> => {
      if (what === 'paused') this.#agents.notePause({ name, pid }, isSet);
      if (isSet) await layout.writeFile(name, noteFile(what), '');
      else await discard(layout.path(name, noteFile(what)));
    };
    const { unserved } = hypervisor === 'qemu' ? {} : await readLive(layout, name);
    return { name, pid, hypervisor, unserved, note };
  }
}

/** The name of a note in the directory of its VM. */
export function noteFile(what: GuestNote): string {
  return `.n3x-${what}`;
}
