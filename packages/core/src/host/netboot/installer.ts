/**
 * The decisions of an installer. It keeps nothing on a disk, and each start has a new key. So no reboot can go on with an
 * install, or wipe again. It takes each order once.
 */

import { chooseDisks, wipes } from '../../machine/netboot/disks.ts';
import { clip } from '../../machine/state/transaction.ts';
import type { BareMachine } from '../../model/host/hardware.ts';
import type { InstallerAnswer, InstallerReport, InstallOrder } from './messages.ts';

type Grant = NonNullable<InstallerAnswer['grant']>;

/** One action. Only `layOut` and `write` change disks. */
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

/** Its methods return the action to begin. There is one at a time. */
export class Installer {
  #job: { readonly order: InstallOrder; readonly server: string } | undefined;
  #wants: InstallerReport['wants'];
  #grant: Grant | undefined;
  #isBusy = false;

  /** What the next report to a server asks for. */
  wantsOf(server: string): InstallerReport['wants'] {
    return server === this.#job?.server ? this.#wants : undefined;
  }

  /** A server has answered. */
  heard(server: string, { order, grant }: InstallerAnswer): InstallerAction | undefined {
    if (this.#isBusy || order === undefined) return undefined;
    if (order.createdIndex > (this.#job?.order.createdIndex ?? 0) && order.step === 'ready') {
      this.#job = { order, server };
      return this.#begin({ type: 'fetch', ...this.#job, script: scriptOf(order) });
    }
    if (order.createdIndex !== this.wantsOf(server)?.createdIndex) return undefined;
    if (this.#wants?.step === 'installed' && order.step === 'installed')
      return this.#begin({ type: 'reboot', order, server });
    if (this.#wants?.step !== 'writing' || grant === undefined) return undefined;
    this.#grant = grant;
    return this.#begin({ type: 'look', order, server });
  }

  /** An action has succeeded. After `look`, `machine` must be what that has found. */
  done({ type, order, server }: InstallerAction, machine: BareMachine): InstallerAction | undefined {
    if (type === 'write') return this.#want(order, 'installed');
    if (type === 'layOut') return this.#grant && { type: 'write', order, server, grant: this.#grant };
    if (type === 'reboot') return undefined;
    const choice = chooseDisks(machine, order);
    if ('error' in choice) return this.#want(order, 'failed', choice.error.message);
    if (type === 'fetch') return this.#want(order, 'writing');
    const devices = new Map([...choice.disks].map(([name, disk]) => [name, disk.name]));
    return { type: 'layOut', order, server, script: scriptOf(order), devices };
  }

  /** An action has failed. Only a new `accept` brings another attempt. */
  failed({ order }: InstallerAction, message: string): undefined {
    return this.#want(order, 'failed', message);
  }

  #begin(action: InstallerAction): InstallerAction {
    this.#isBusy = true;
    this.#wants = undefined;
    return action;
  }

  #want({ createdIndex }: InstallOrder, step: 'writing' | 'installed' | 'failed', message = ''): undefined {
    this.#isBusy = false;
    this.#grant = undefined;
    this.#wants = { createdIndex, step, message: clip(message, 1024) };
    return undefined;
  }
}
