/** The plain values on a host: one disk per VM, and the files for the host itself. */
import { join } from 'node:path';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { canOpen } from '@n3x/core/machine/secret/readers';
import { secretsOf } from '@n3x/core/machine/secret/uses';
import { isForHost, type Secret } from '@n3x/core/model/secret';
import { isHalted } from '@n3x/core/model/vm';
import { localName } from '@n3x/core/model/vm-name';
import type { DriverVm } from '@n3x/core/ports/driver';
import { KeyedQueue } from '../base/keyed-queue.ts';
import { findOwner } from '../base/owner.ts';
import { secretsDisk } from './disk.ts';
import type { Keyring } from './keyring.ts';
import { MemoryFolder } from './memory-folder.ts';
import type { SecretsHost } from './secrets-host.ts';

/** The plain values on one host. They outlive n3xd, but not a reboot. */
export class Delivery {
  readonly #host: SecretsHost;
  readonly #keyring: Keyring;
  readonly #disks: MemoryFolder;
  readonly #files: MemoryFolder;
  readonly #queue = new KeyedQueue();
  /** The `valueIndex` in each file of the host. */
  #written = new Map<string, number>();
  /** Why the last update of the host's files has failed. Empty if it has not. */
  problem = '';

  constructor(host: SecretsHost, keyring: Keyring) {
    this.#host = host;
    this.#keyring = keyring;
    this.#disks = new MemoryFolder(join(host.runDir, 'vm-secrets'));
    this.#files = new MemoryFolder(join(host.runDir, 'secrets'));
  }

  /** Writes the disk of a VM with the newest values, and returns its path. */
  async writeDisk(vm: Pick<DriverVm, 'name' | 'spec'>): Promise<string> {
    const files = new Map<string, Buffer>();
    for (const name of secretsOf(vm.name, vm.spec)) {
      const secret = this.#host.shell.state.table('secret').get(name);
      if (secret === undefined) throw new N3xError('N3X_NOT_FOUND', `secret ${name} does not exist any more`);
      files.set(localName(name), await this.#keyring.open(secret));
    }
    const owner = await findOwner();
    return await this.#queue.run('disks', () => this.#disks.write(vm.name, secretsDisk(files), owner));
  }

  /** Removes the disk of a VM. */
  async removeDisk(vm: string): Promise<void> {
    await this.#queue.run('disks', () => this.#disks.keepOnly((name) => name !== vm));
  }

  /** Removes the disks of VMs that have ended without a stop, and will not start here again. */
  async sweepDisks(): Promise<void> {
    const isWanted = (name: string): boolean => {
      const vm = this.#host.shell.state.vm(name);
      return vm?.assignment?.hostId === this.#host.hostId && vm.power === 'running' && !isHalted(vm);
    };
    await this.#queue.run('disks', () => this.#disks.keepOnly(isWanted));
  }

  /** Brings the host's files to its copy of the state. A file keeps its old value until the new one can be read. */
  async updateFiles(): Promise<void> {
    try {
      await this.#update();
      this.problem = '';
    } catch (error) {
      this.problem = describeError(error);
      throw error;
    }
  }

  /** Whether the host has a file of this secret, with any value. */
  hasFile(name: string): Promise<boolean> {
    return this.#files.has(name);
  }

  /** Whether the host's file has the newest value. */
  isWritten({ name, valueIndex }: Secret): boolean {
    return this.#written.get(name) === valueIndex;
  }

  async #update(): Promise<void> {
    const { state } = this.#host.shell;
    const host = state.host(this.#host.hostId);
    if (host === undefined) return;
    const wanted = [...state.table('secret').all()].filter((secret) => isForHost(secret, host.name));
    const present = await this.#files.keepOnly((name) => wanted.some((secret) => secret.name === name));
    this.#written = new Map([...this.#written].filter(([name]) => present.includes(name)));
    for (const secret of wanted) {
      if (this.isWritten(secret) || !canOpen(host, secret)) continue;
      await this.#files.write(secret.name, await this.#keyring.open(secret));
      this.#written.set(secret.name, secret.valueIndex);
    }
  }

  /** Removes all values. */
  async removeAll(): Promise<void> {
    await this.#files.keepOnly(() => false);
    await this.#queue.run('disks', () => this.#disks.keepOnly(() => false));
  }
}
