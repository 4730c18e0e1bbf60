/**
 * The state machine of the installer, which runs on a bare machine. It executes each order (an install that a boot
 * server assigns to it) once.
 *
 * It stores nothing on disk, and has a new key at each start. So a reboot can neither resume an install nor wipe the
 * disks again.
 */

import { chooseDisks, wipes } from '../../machine/netboot/disks.ts';
import { clip } from '../../machine/state/transaction.ts';
import type { BareMachine } from '../../model/host/hardware.ts';
import type { InstallerAnswer, InstallerReport, InstallOrder } from './messages.ts';

/** The server's permission to write to the disks, with the join token and the files to install. */
type Grant = NonNullable<InstallerAnswer['grant']>;

/**
 * One action. Only `layOut` and `write` change disks. The script is from disko, the tool that partitions and mounts
 * them.
 */
export type InstallerAction = { readonly order: InstallOrder; readonly server: string } & (
  | /** Fetch disko's script into memory. */ { readonly type: 'fetch'; readonly script: string }
  /** Read the hardware again. */
  | { readonly type: 'look' }
  /** Run the script, with these devices for the disks of the layout. */
  | { readonly type: 'layOut'; readonly script: string; readonly devices: ReadonlyMap<string, string> }
  /** Write the files, the system, and last the key with its token. Then unmount. */
  | { readonly type: 'write'; readonly grant: Grant }
  | { readonly type: 'reboot' }
);

function scriptOf(order: InstallOrder): string {
  return wipes(order) ? order.built.wipe : order.built.mount;
}

/** Runs one action at a time. `heard` and `done` return the next action to start, if there is one. */
export class Installer {
  #job: { readonly order: InstallOrder; readonly server: string } | undefined;
  #wants: InstallerReport['wants'];
  #grant: Grant | undefined;
  #isBusy = false;

  /** Returns the install step that the next report asks this server to record. */
  stepToRecordAt(server: string): InstallerReport['wants'] {
    return server === this.#job?.server ? this.#wants : undefined;
  }

  /** Handles a server's answer to a report. */
  heard(server: string, { order, grant }: InstallerAnswer): InstallerAction | undefined {
    if (this.#isBusy || order === undefined) return undefined;
    // Take on an order only if it is ready, and newer than the last one.
    if (order.createdIndex > (this.#job?.order.createdIndex ?? 0) && order.step === 'ready') {
      this.#job = { order, server };
      return this.#begin({ type: 'fetch', ...this.#job, script: scriptOf(order) });
    }
    // Otherwise continue only once the server has recorded the step that this installer asked for.
    if (order.createdIndex !== this.stepToRecordAt(server)?.createdIndex) return undefined;
    if (this.#wants?.step === 'installed' && order.step === 'installed')
      return this.#begin({ type: 'reboot', order, server });
    if (this.#wants?.step !== 'writing' || grant === undefined) return undefined;
    this.#grant = grant;
    return this.#begin({ type: 'look', order, server });
  }

  /** Handles an action that has succeeded. After `look`, `machine` must be the hardware that it found. */
  done({ type, order, server }: InstallerAction, machine: BareMachine): InstallerAction | undefined {
    if (type === 'write') return this.#want(order, 'installed');
    if (type === 'layOut') return this.#grant && { type: 'write', order, server, grant: this.#grant };
    if (type === 'reboot') return undefined;
    // Check the disks after `fetch`, before asking for permission to write, and again after `look`.
    const choice = chooseDisks(machine, order);
    if ('error' in choice) return this.#want(order, 'failed', choice.error.message);
    if (type === 'fetch') return this.#want(order, 'writing');
    const devices = new Map([...choice.disks].map(([name, disk]) => [name, disk.name]));
    return { type: 'layOut', order, server, script: scriptOf(order), devices };
  }

  /** Handles an action that has failed. There is no retry until an admin accepts the machine again. */
  failed({ order }: InstallerAction, message: string): undefined {
    return this.#want(order, 'failed', message);
  }

  #begin(action: InstallerAction): InstallerAction {
    this.#isBusy = true;
    this.#wants = undefined;
    return action;
  }

  /** Ends the current work, and sets the step that the next reports ask the server to record. */
  #want({ createdIndex }: InstallOrder, step: 'writing' | 'installed' | 'failed', message = ''): undefined {
    this.#isBusy = false;
    this.#grant = undefined;
    this.#wants = { createdIndex, step, message: clip(message, 1024) };
    return undefined;
  }
}
