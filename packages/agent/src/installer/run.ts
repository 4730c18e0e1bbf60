/**
 * `n3xd installer`: reports a machine to its boot servers, and carries out the install order that a server has for the
 * machine's key.
 */

import { setTimeout } from 'node:timers/promises';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { Installer, type InstallerAction } from '@n3x/core/host/netboot/installer';
import type { BareMachine } from '@n3x/core/model/host/hardware';
import { disksText } from '@n3x/core/model/host/hardware-text';
import { readFile } from '../base/disk.ts';
import { createIdentity, type Identity, identityKey } from '../store/identity.ts';
import { BootServerLink, codeOfKey } from '../transport/installer-link.ts';
import { PeerNode } from '../transport/node.ts';
import { fetchClosure, layOut, readMachine, rebootMachine, releaseDisks, writeHost } from './machine.ts';

/** Time in ms between two reports to a server. */
const REPORT_MS = 3_000;
/**
 * Time in ms between two polls of an idle machine. Each prints the machine's code again, the short form of its key by
 * which an admin accepts it.
 */
const POLL_MS = 15_000;

const PROGRESS_TEXTS = {
  fetch: 'fetches its layout',
  look: 'checks its disks',
  layOut: 'lays out its disks',
  write: 'writes its system',
  reboot: 'is installed, and reboots',
} as const;

function say(line: string): void {
  process.stdout.write(`n3x: ${line}\n`);
}

/**
 * Returns the addresses of the boot servers by their keys, from `given` or else the kernel command line. Any server
 * could order a wipe, so an address without a key is refused.
 */
async function serversOf(given: readonly string[] | undefined): Promise<Map<string, string[]>> {
  const words =
    given ??
    (await readFile('/proc/cmdline', 'utf8')).split(/\s+/).flatMap((word) => /^n3x\.server=(.*)/.exec(word)?.[1] ?? []);
  const servers = new Map<string, string[]>();
  for (const word of words.length === 0 ? [''] : words) {
    const [, address, key] = /^(\/.+\/tcp\/\d+)\/p2p\/(\w+)$/.exec(word) ?? [];
    if (address === undefined || key === undefined) {
      const what = word === '' ? 'the installer knows no boot server' : `"${word}" is not an address with a key`;
      throw new N3xError(
        'N3X_CONFIG',
        `${what}: set n3x.installer.servers as "n3xctl host list --discovered -o wide" says`,
      );
    }
    servers.set(key, [...(servers.get(key) ?? []), address]);
  }
  return servers;
}

/** Does the I/O for the `Installer` state machine: reports to the servers, and performs the actions that it returns. */
class Shell {
  readonly #installer = new Installer();
  readonly #identity: Identity;
  #machine: BareMachine;
  #isBusy = false;

  constructor(identity: Identity, machine: BareMachine) {
    this.#identity = identity;
    this.#machine = machine;
  }

  /** While idle, prints the machine's code and reads its hardware again, because disks may be plugged in or out. */
  async watch(): Promise<never> {
    for (; ; await setTimeout(POLL_MS)) {
      if (this.#isBusy) continue;
      say(`the code of this machine is ${codeOfKey(this.#identity.peerId)}. It has ${disksText(this.#machine)}`);
      await this.#readHardware().catch((error: unknown) => say(describeError(error)));
    }
  }

  /**
   * Reports to one boot server for ever, and starts the actions that follow from its answers. Reports continue during
   * the work, so the server knows that the machine has not restarted.
   */
  async reportForever(link: BootServerLink): Promise<never> {
    for (let shownError = ''; ; await setTimeout(REPORT_MS)) {
      try {
        const answer = await link.report({ machine: this.#machine, wants: this.#installer.stepToRecordAt(link.name) });
        const action = this.#installer.heard(link.name, answer);
        if (action !== undefined) void this.#runActions(action, link);
        if (answer.order === undefined) link.hangUp();
        if (shownError !== '') say(`the boot server ${link.name} answers again`);
        shownError = '';
      } catch (error) {
        link.hangUp();
        if (shownError !== describeError(error))
          say(`the boot server ${link.name} does not answer, trying again: ${describeError(error)}`);
        shownError = describeError(error);
      }
    }
  }

  async #readHardware(): Promise<BareMachine> {
    this.#machine = await readMachine();
    return this.#machine;
  }

  /** Performs `first`, and each action that the state machine returns after it. */
  async #runActions(first: InstallerAction, link: BootServerLink): Promise<void> {
    this.#isBusy = true;
    for (let action: InstallerAction | undefined = first; action !== undefined;) {
      const current: InstallerAction = action;
      say(`${current.order.name} ${PROGRESS_TEXTS[current.type]}`);
      try {
        await this.#perform(current, link);
        action = this.#installer.done(
          current,
          current.type === 'look' || current.type === 'fetch' ? await this.#readHardware() : this.#machine,
        );
      } catch (error) {
        await releaseDisks(current.order)
          .then(() => this.#readHardware())
          .catch((cause: unknown) => say(describeError(cause)));
        action = this.#installer.failed(current, describeError(error));
      }
    }
    const wants = this.#installer.stepToRecordAt(link.name);
    if (wants?.step === 'failed') say(`the install has failed: ${wants.message}`);
    this.#isBusy = false;
  }

  async #perform(action: InstallerAction, link: BootServerLink): Promise<void> {
    if (action.type === 'fetch') await fetchClosure(link, action.script);
    if (action.type === 'layOut') await layOut(action);
    if (action.type === 'write') await writeHost(action, link, this.#identity);
    if (action.type === 'reboot') await rebootMachine();
  }
}

/** Runs until the machine reboots. Its key is new, and reaches a disk only at the end of an install. */
export async function runInstaller(given: readonly string[] | undefined): Promise<void> {
  const servers = await serversOf(given);
  const identity = await createIdentity();
  const shell = new Shell(identity, await readMachine());
  const key = { peerId: identity.peerId, privateKey: identityKey(identity, 'the new key') };
  const node = await PeerNode.start({ identity: key, listen: [], log: () => undefined });
  await Promise.all([
    shell.watch(),
    ...[...servers].map((server) => shell.reportForever(new BootServerLink(node, ...server))),
  ]);
}
