/**
 * Simulates a machine that is being installed. It runs the installer's real logic, on disks whose device names change,
 * and with a simulated disko (the tool that partitions and formats them).
 */

import type { Random } from '@n3x/core/base/random';
import { Installer, type InstallerAction } from '@n3x/core/host/netboot/installer';
import type { InstallerAnswer, InstallerReport } from '@n3x/core/host/netboot/messages';
import { SAMPLE_INSTALL, SAMPLE_LAYOUT, sampleMachine } from '@n3x/core/machine/netboot/sample';
import type { BareMachine } from '@n3x/core/model/host/hardware';

/** What the machine needs of its run. */
export interface InstallerWorld {
  after(delayMs: number, run: () => void): void;
  /** Sends a report to a boot server. The answer may come late, or never. */
  report(server: string, peerId: string, report: InstallerReport, onAnswer: (answer: InstallerAnswer) => void): void;
  /**
   * A wipe has destroyed the disks with these `serials`, out of `all` disks of the machine. `createdIndex` identifies
   * the install.
   */
  wiped(peerId: string, createdIndex: number, serials: readonly string[], all: readonly string[]): void;
  /** The new system has booted with this key and token. */
  booted(peerId: string, name: string, token: string): void;
}

/** The hosts that serve netboot. */
export const BOOT_SERVERS = ['n1', 'n2'];
/** The partition labels of the layout that is installed. */
const LABELS = Object.values(SAMPLE_LAYOUT.disks).flat();

/** One machine. */
export class SimulatedInstaller {
  /** The id of the installer's key. It changes with each boot. */
  peerId = '';
  /** The hardware that the installer found when it last looked. */
  machine: BareMachine;
  /** The action that is under way. */
  action: InstallerAction | undefined;
  /** Whether actions fail at random. */
  isFlaky = true;
  readonly #name: string;
  readonly #world: InstallerWorld;
  readonly #random: Random;
  #actualHardware: BareMachine;
  #installer = new Installer();
  #boots = 0;
  /** The join token that was written to the new system. */
  #token = '';

  constructor(name: string, mac: string, world: InstallerWorld, random: Random) {
    this.#name = name;
    this.#world = world;
    this.#random = random;
    this.#actualHardware = sampleMachine([], mac);
    this.machine = this.#actualHardware;
    this.replug();
    this.boot();
    for (const server of BOOT_SERVERS) this.#keepReporting(server);
  }

  /**
   * Changes the disks at random. The disk with serial `A` stays, the other disk varies, and the kernel may find them in
   * a different order.
   */
  replug(): void {
    const secondDiskVariants = [{ serial: 'A' }, { serial: 'B', labels: LABELS }, { serial: 'B', pools: ['zfs:tank'] }];
    const firstDisk = { serial: 'A', pools: ['zfs:tank'], labels: this.#random.below(2) === 0 ? LABELS : [] };
    const disks = [firstDisk, secondDiskVariants[this.#random.below(8)] ?? { serial: 'B' }];
    this.#actualHardware = sampleMachine(
      this.#random.below(2) === 0 ? disks : disks.reverse(),
      this.#actualHardware.macs[0],
    );
  }

  /** Starts the installer again with a new key, as after a power cut. */
  boot(): void {
    this.peerId = `key-${this.#name}-${++this.#boots}`;
    this.#installer = new Installer();
    this.action = undefined;
    this.machine = this.#actualHardware;
  }

  #keepReporting(server: string): void {
    this.#world.after(200 + this.#random.below(400), () => {
      const installer = this.#installer;
      this.#world.report(
        server,
        this.peerId,
        { machine: this.machine, wants: installer.stepToRecordAt(server) },
        (answer) => {
          if (installer === this.#installer) this.#perform(installer.heard(server, answer));
        },
      );
      this.#keepReporting(server);
    });
  }

  /** Carries out an action of the installer after a random delay, and then the action that follows from its result. */
  #perform(action: InstallerAction | undefined): void {
    if (action === undefined) return;
    this.action = action;
    if (action.type === 'layOut' && action.script === SAMPLE_INSTALL.wipe) this.#wipe(action);
    this.#world.after(50 + this.#random.below(600), () => {
      if (this.action !== action) return;
      this.action = undefined;
      if (action.type === 'reboot') {
        this.#world.booted(this.peerId, action.order.name, this.#token);
        return this.boot();
      }
      if (this.isFlaky && this.#random.below(12) === 0)
        return this.#perform(this.#installer.failed(action, 'I/O error'));
      if (action.type === 'write') this.#token = action.grant.token;
      if (action.type === 'look') this.machine = this.#actualHardware;
      this.#perform(this.#installer.done(action, this.machine));
    });
  }

  /**
   * Reports the disks that a wipe destroys. Besides the given disks, disko destroys the pools on them, and may format
   * any partition that has one of its labels.
   */
  #wipe({ devices, order }: InstallerAction & { type: 'layOut' }): void {
    const { disks } = this.#actualHardware;
    const namedDisks = disks.filter(({ name }) => [...devices.values()].includes(name));
    const isDestroyed = (disk: (typeof disks)[number]): boolean =>
      namedDisks.some((one) => one === disk || one.pools.some((pool) => disk.pools.includes(pool))) ||
      disk.labels.length > 0;
    const serials = (of: typeof disks) => of.map(({ serial }) => serial);
    this.#world.wiped(this.peerId, order.createdIndex, serials(disks.filter(isDestroyed)), serials(disks));
  }
}
