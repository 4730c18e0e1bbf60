/**
 * The microVM driver's access to `DeviceLender`, which lends devices to VMs and keeps a record (a loan) for each VM. A
 * host that lends none never loads the lender's code.
 */
import type { NamedMapping } from '@n3x/core/model/device/device';
import { chipsetOf } from '@n3x/core/model/host/qemu';
import { bootOf } from '@n3x/core/model/vm/vm';
import type { DriverVm, ObservedVm } from '@n3x/core/ports/driver';
import { type Exec, exec } from '../../base/exec.ts';
import { namesIn } from '../../base/files.ts';
import type { AgentConfig } from '../../config/config.ts';
import type { DeviceLender, LenderOptions } from './device-lender.ts';
import type { DeviceHost } from './host-needs.ts';

/** The host that a configuration describes. */
export function deviceHostOf(
  { name, shareRoots, network }: Pick<AgentConfig, 'name' | 'shareRoots' | 'network'>,
  root = '/',
  run: Exec = exec,
): DeviceHost {
  return { name, root, shareRoots, links: [network.trunk, network.cluster, network.storage], exec: run };
}

/** The devices of the VMs of one host. */
export class VmDevices {
  readonly #options: LenderOptions;
  /** Resolves once the lender is loaded, if an earlier n3xd has left loans. */
  readonly #resumed: Promise<unknown>;
  #lender: Promise<DeviceLender> | undefined;
  #loadedLender: DeviceLender | undefined;

  /** Takes over the loans of an earlier n3xd. */
  constructor(options: LenderOptions) {
    this.#options = options;
    this.#resumed = namesIn(options.directory)
      .then((loans) => (loans.length === 0 ? undefined : this.#load()))
      .catch((error) => options.journal.log('warn', 'devices.failed', { error: String(error) }));
  }

  #load(): Promise<DeviceLender> {
    this.#lender ??= import('./device-lender.ts').then(({ DeviceLender }) => {
      this.#loadedLender = new DeviceLender(this.#options);
      return this.#loadedLender;
    });
    return this.#lender;
  }

  /** Calls `start` when the devices are ready for the VM, which has no process. */
  async lend(
    { name, spec }: DriverVm,
    runner: string,
    devices: readonly NamedMapping[],
    start: () => Promise<void>,
  ): Promise<void> {
    await this.#resumed;
    // A VM without devices does not load the lender, but uses one that is loaded already.
    const lender = await (devices.length === 0 ? this.#lender : this.#load());
    if (lender === undefined) return await start();
    await lender.refuseLent(name, runner);
    const boot = bootOf(spec.source);
    // Only q35 machines have PCIe root ports.
    const hasPorts = boot !== undefined && chipsetOf(boot.machine) === 'q35';
    await lender.lend({ name, devices, memoryMib: spec.memoryMib, hasPorts }, start);
  }

  /** Returns the observed VM with `lacks` set if it has lost a device. */
  withLostDevice(vm: ObservedVm): ObservedVm {
    const lacks = this.#loadedLender?.lacks(vm.name);
    return lacks === undefined ? vm : { ...vm, lacks };
  }

  /** Takes back the devices of a VM that was stopped. */
  async stopped(name: string): Promise<void> {
    await this.#resumed;
    await (await this.#lender)?.reconcile(name);
  }
}
