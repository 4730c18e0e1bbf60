/**
 * Lends devices to the VMs of a host, and takes them back. A loan is the record of the devices that one VM has. It is
 * written before anything changes, in a directory that only root can write, so that the next n3xd can finish what this
 * one has begun.
 */
import { join } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import { DEVICES_FILE } from '@n3x/core/guest/devices';
import { type Mapping, mappingSchema, type NamedMapping } from '@n3x/core/model/device/device';
import { mappingText } from '@n3x/core/model/device/device-uses';
import type { JournalPort } from '@n3x/core/ports/journal';
import { deviceConfig, isIntelGraphics, type PreparedDevices } from '@n3x/core/runner/device-config';
import { z } from 'zod';
import { writeFileAtomically } from '../../base/atomic-file.ts';
import { lchown, mkdir, readFile, rm } from '../../base/disk.ts';
import { DriverFailure } from '../../base/failure.ts';
import { namesIn, readJsonFile, unlessMissing } from '../../base/files.ts';
import { KeyedQueue } from '../../base/keyed-queue.ts';
import { readBootId } from '../../base/process-identity.ts';
import { withDeadline } from '../../base/waiting.ts';
import { type Hardware, linkTargetName, readAttribute, readPci, readUsb } from '../host/hardware.ts';
import { findForeignProcesses } from '../microvm/foreign-process.ts';
import { readRunner } from '../microvm/runner.ts';
import { bindPci, bindVfio, hasNodeOpen, plugUsb, probeUsb, VFIO } from './binding.ts';
import { type DeviceHost, whyNeeded } from './host-needs.ts';
import { Inventory, matches } from './inventory.ts';
import { type ShareHost, startShare, stopShare, watchShare } from './shares.ts';

/** Time in ms between two polls, while there are loans. */
const POLL_MS = 2_000;
/** Time in ms before a failed step is repeated. */
const RETRY_MS = 10_000;

const loanSchema = z.object({
  bootId: z.string(),
  /** The hardware or folder that each of the VM's devices means on this host. */
  mappings: z.array(mappingSchema),
  /** The PCI functions, with their driver and their sysfs `driver_override` from before the loan. */
  functions: z.array(z.object({ address: z.string(), driver: z.string().nullable(), override: z.string() })),
});
type Loan = z.infer<typeof loanSchema>;

/** What a lender needs. */
export interface LenderOptions extends DeviceHost, ShareHost {
  /** Has a file for each loan. */
  readonly directory: string;
  readonly journal: Pick<JournalPort, 'log'>;
  /** Called when the result of {@link DeviceLender.lacks} has changed. */
  readonly onChange: () => void;
  /** Ends the polls. */
  readonly signal: AbortSignal;
}

/** A VM that is about to start, and the devices that it needs. */
export interface Borrower {
  readonly name: string;
  readonly devices: readonly NamedMapping[];
  readonly memoryMib: number;
  /** Whether each PCI device gets its own PCIe root port. Only q35 machines have such ports. */
  readonly hasPorts: boolean;
}

type CheckedDevices = readonly { readonly mapping: NamedMapping; readonly hardware: readonly Hardware[] }[];

function inUse(what: string, vm: string): DriverFailure {
  return new DriverFailure('Collision', `${what} is in use by ${vm} on this host: stop that VM`, true);
}

/** The loans of one host. */
export class DeviceLender {
  readonly #host: LenderOptions;
  /** Serialises work by VM. The empty key serialises the check for conflicting loans. */
  readonly #queue = new KeyedQueue();
  readonly #failures = new Map<string, { readonly error: string; readonly atMs: number }>();
  /** By VM: the description of a device that it has lost. */
  readonly #lostDevices = new Map<string, string>();
  /** By VM, for each of its shared folders in order: a check of whether its virtiofsd still runs. */
  readonly #shares = new Map<string, (() => Promise<boolean>)[]>();
  #timer: NodeJS.Timeout | undefined;

  constructor(options: LenderOptions) {
    this.#host = options;
    this.#schedulePoll();
  }

  /** Describes in one line which device a running VM has lost, as of the last poll. */
  lacks(vm: string): string | undefined {
    return this.#lostDevices.get(vm);
  }

  #setLostDevice(vm: string, lack: string | undefined): void {
    if (lack === this.#lostDevices.get(vm)) return;
    if (lack === undefined) this.#lostDevices.delete(vm);
    else this.#lostDevices.set(vm, lack);
    this.#host.onChange();
  }

  /**
   * Gives a device node to `uid`, by default the VMs' user. The group stays, because udev may have set it for a service
   * of the host.
   */
  async #chownNode(node: string, uid = this.#host.layout.owner?.uid ?? 0): Promise<void> {
    if (this.#host.layout.owner !== undefined) await lchown(node, uid, -1);
  }

  #loanPath(vm: string): string {
    return join(this.#host.directory, `${vm}.json`);
  }

  async #vmsWithLoans(): Promise<string[]> {
    return (await namesIn(this.#host.directory)).flatMap((file) => /^(.+)\.json$/.exec(file)?.[1] ?? []);
  }

  /** Reads a VM's loan. A loan from an earlier boot is ignored, because a reboot ends all loans. */
  async #readLoan(vm: string): Promise<Loan | undefined> {
    const loan = await readJsonFile(this.#loanPath(vm), loanSchema);
    return loan?.bootId === (await readBootId()) ? loan : undefined;
  }

  /** Prepares the devices of a VM that has no process, and calls `start`. If that fails, the host gets them back. */
  lend(vm: Borrower, start: () => Promise<void>): Promise<void> {
    return this.#queue.run(vm.name, async () => {
      await this.#takeBack(vm.name);
      try {
        if (vm.devices.length > 0) await this.#prepare(vm, await this.#reserve(vm));
        await start();
      } catch (error) {
        await this.#reconcile(vm.name);
        throw error;
      } finally {
        this.#schedulePoll();
      }
    });
  }

  /** Refuses a runner whose own `pci-setup` script would take a PCI function that is lent to another VM. */
  async refuseLent(name: string, runner: string): Promise<void> {
    const { pciDevices } = await readRunner(runner);
    for (const vm of pciDevices.length === 0 ? [] : await this.#vmsWithLoans()) {
      const lent = (await this.#readLoan(vm))?.functions.find(({ address }) => pciDevices.includes(address));
      if (lent !== undefined && vm !== name) throw inUse(lent.address, vm);
    }
  }

  /** Checks the devices, and writes the loan. */
  async #reserve({ name, devices, memoryMib }: Borrower): Promise<CheckedDevices> {
    const inventory = await Inventory.read(this.#host);
    const checked: CheckedDevices[number][] = [];
    for (const mapping of devices) {
      const hardware = await inventory.check(mapping).catch((error: unknown) => {
        throw new DriverFailure('DeviceUnusable', `device ${mapping.name}: ${describeError(error)}`, true, error);
      });
      checked.push({ mapping, hardware });
    }
    const all = checked.flatMap(({ hardware }) => hardware);
    if (all.some(({ type }) => type === 'pci')) await this.#checkMemlockLimit(memoryMib);
    await this.#queue.run('', async () => {
      await this.#refuseHeld(name, inventory, all);
      // Another loan may have ended since the inventory was read.
      const wanted = (await readPci(this.#host.root)).filter((one) => devices.some((its) => matches(its, one)));
      const functions: Loan['functions'] = [];
      for (const { address, driver, path } of wanted) {
        functions.push({
          address,
          driver,
          override: (await readAttribute(path, 'driver_override')).replace('(null)', ''),
        });
      }
      const loan: Loan = { bootId: await readBootId(), mappings: devices.map(({ name: _, ...one }) => one), functions };
      await mkdir(this.#host.directory, { recursive: true, mode: 0o700 });
      await writeFileAtomically(this.#loanPath(name), JSON.stringify(loan), 0o600);
    });
    return checked;
  }

  /**
   * Refuses hardware that another VM on this host holds. The cluster's log cannot rule that out, because it does not
   * know VMs from before a recovery, or the devices in users' own flakes.
   */
  async #refuseHeld(name: string, inventory: Inventory, wanted: readonly Hardware[]): Promise<void> {
    const { layout } = this.#host;
    if (wanted.length === 0) return;
    for (const vm of new Set([...(await this.#vmsWithLoans()), ...(await layout.names())])) {
      if (vm === name) continue;
      const loan = await this.#readLoan(vm);
      const booted = await layout.readLink(vm, 'booted');
      // The PCI devices that the other VM's own flake declares.
      const flakeDevices = booted === undefined ? [] : (await readRunner(booted)).pciDevices;
      const held = wanted.find(
        (one) => flakeDevices.includes(one.address) || loan?.mappings.some((its) => inventory.touches(its, one)),
      );
      if (held !== undefined) throw inUse(held.address, vm);
    }
  }

  /**
   * Refuses the start if the limit on locked memory is too low, because VFIO locks all memory of a guest. The units of
   * microvm.nix allow that, and root needs no permission.
   */
  async #checkMemlockLimit(memoryMib: number): Promise<void> {
    const { hasUnits, layout, name } = this.#host;
    if (hasUnits || layout.owner === undefined) return;
    const limit = /^Max locked memory +(\d+)/m.exec(await readFile('/proc/self/limits', 'utf8'))?.[1];
    if (limit === undefined || Number(limit) > memoryMib * 2 ** 20) return;
    throw new DriverFailure(
      'DeviceUnusable',
      `a VM with a PCI device must lock its memory: start n3xd on ${name} with LimitMEMLOCK=infinity`,
      true,
    );
  }

  /**
   * Starts the shares, binds PCI functions to VFIO, gives the nodes to the VMs' user, and writes the VM's device file.
   */
  async #prepare({ name, hasPorts }: Borrower, checked: CheckedDevices): Promise<void> {
    const host = this.#host;
    const pci: PreparedDevices['pci'][number][] = [];
    const usb: string[] = [];
    const shares: PreparedDevices['shares'][number][] = [];
    for (const { mapping, hardware } of checked) {
      if (mapping.type === 'folder')
        shares.push({ tag: mapping.name, socket: await startShare(host, name, shares.length, mapping.path) });
      else if (mapping.type === 'usb') usb.push(...hardware.map(({ node }) => node));
      else {
        for (const one of hardware) await bindVfio(host, one, host.hasUnits);
        pci.push(mapping);
      }
    }
    // Wait for udev, so that it does not change the owner of a new node after n3xd has set it. A host without udev has
    // nothing to wait for.
    if (pci.length > 0) await host.exec(['udevadm', 'settle', '--timeout=5'], { timeoutMs: RETRY_MS });
    for (const { node } of checked.flatMap(({ hardware }) => hardware)) await this.#chownNode(node);
    await host.layout.writeFile(name, DEVICES_FILE, deviceConfig({ pci, usb, shares, hasPorts }));
  }

  /** Ends a VM's loan: stops its shares, returns its hardware to the host's drivers, and deletes the record. */
  async #takeBack(vm: string): Promise<void> {
    const host = this.#host;
    const loan = await this.#readLoan(vm);
    this.#shares.delete(vm);
    this.#setLostDevice(vm, undefined);
    if (loan !== undefined) {
      const { mappings, functions } = loan;
      for (const at of mappings.filter(({ type }) => type === 'folder').keys()) await stopShare(host.layout, vm, at);
      // Intel graphics stay with VFIO until a reboot, because the host's driver may fault on that GPU after a guest has
      // used it.
      const intelGpu = mappings.flatMap((one) => (one.type === 'pci' ? one.functions : [])).find(isIntelGraphics);
      for (const { address, driver, override } of functions) {
        if (address === intelGpu?.address) continue;
        // Many drivers refuse a GPU that a guest has used. The next guest can still have it.
        const refusal = await bindPci(host, address, driver, override);
        if (refusal !== undefined) host.journal.log('warn', 'devices.failed', { vm, error: refusal.message });
      }
      for (const one of [...(await readPci(host.root)), ...(await readUsb(host.root))]) {
        if (!mappings.some((its) => matches(its, one))) continue;
        await unlessMissing(this.#chownNode(one.node, 0));
        if (one.type === 'usb') await probeUsb(host, one);
      }
      host.journal.log('info', 'devices.takenBack', { vm });
    }
    await rm(this.#loanPath(vm), { force: true });
  }

  /**
   * Takes the devices of a VM back if its process has ended. Otherwise it replugs USB devices, and notes lost ones.
   * Never rejects: a failure is logged and tried again.
   */
  reconcile(vm: string): Promise<void> {
    return this.#queue.run(vm, () => this.#reconcile(vm));
  }

  async #reconcile(vm: string): Promise<void> {
    const { layout, journal } = this.#host;
    try {
      const loan = await this.#readLoan(vm);
      // A VM is `managed` by n3x, with a record of its current run, or `foreign`, so that its processes must be
      // searched.
      const claim = await layout.claim(vm);
      const run = claim.kind === 'managed' ? claim.marker.run : null;
      const mayBeRunning =
        claim.kind === 'foreign' ? (await findForeignProcesses(layout.directory(vm))).length > 0 : run !== null;
      if (loan === undefined || !mayBeRunning) await this.#takeBack(vm);
      else if (run?.pid != null) {
        const unplugged = await this.#replug(vm, run.pid, loan);
        this.#setLostDevice(vm, (await this.#findLostDevice(vm, loan)) ?? unplugged);
      }
      this.#failures.delete(vm);
    } catch (cause) {
      const error = describeError(cause);
      if (this.#failures.get(vm)?.error !== error) journal.log('warn', 'devices.failed', { vm, error });
      this.#failures.set(vm, { error, atMs: performance.now() });
    }
  }

  /** Describes a share or PCI device that the VM has lost, and that only a restart brings back. */
  async #findLostDevice(vm: string, { mappings, functions }: Loan): Promise<string | undefined> {
    const { layout, root, name } = this.#host;
    const restart = `run \`n3xctl vm restart ${vm}\``;
    const shares = this.#shares.get(vm) ?? [];
    this.#shares.set(vm, shares);
    for (const [at, mapping] of mappings.filter(({ type }) => type === 'folder').entries()) {
      const isShareRunning = shares[at] ?? (await watchShare(layout, vm, at));
      shares[at] = isShareRunning;
      if (!(await isShareRunning())) return `virtiofsd for its ${mappingText(mapping)} has ended: ${restart}`;
    }
    for (const { address } of functions) {
      if ((await linkTargetName(root, 'sys/bus/pci/devices', address, 'driver')) !== VFIO)
        return `it has lost its PCI device ${address}: see dmesg on ${name}, and ${restart}`;
    }
    return undefined;
  }

  /**
   * Passes replugged USB devices to QEMU, because they have a new device node. Returns why the VM still lacks a USB
   * device, if it does.
   */
  async #replug(vm: string, pid: number, { mappings }: Loan): Promise<string | undefined> {
    const host = this.#host;
    const wanted = mappings.filter(({ type }) => type === 'usb');
    const all = wanted.length === 0 ? [] : await readUsb(host.root);
    // Gives QEMU the device of one mapping, unless it has it open. Returns why that is impossible, if it is.
    const plug = async (at: number, mapping: Mapping): Promise<string | undefined> => {
      const candidates = all.filter((one) => matches(mapping, one));
      for (const { node } of candidates) if (await hasNodeOpen(pid, node)) return undefined;
      const [found, duplicate] = candidates;
      if (found === undefined) return `is gone: plug it into ${host.name} again`;
      if (duplicate !== undefined) return `is in ${host.name} more than once: unplug the other`;
      const needed = await whyNeeded(host, found);
      if (needed !== undefined) return `${needed}: release that on ${host.name}`;
      await this.#chownNode(found.node);
      if (await withDeadline(plugUsb(pid, at, found.node), RETRY_MS, 'the answer of QEMU', () => undefined))
        host.journal.log('info', 'devices.replugged', { vm, port: found.address });
      return undefined;
    };
    let lack: string | undefined;
    for (const [at, mapping] of wanted.entries()) {
      const why = await plug(at, mapping).catch((error) => `does not reach the guest: ${describeError(error)}`);
      if (why !== undefined) lack ??= `its ${mappingText(mapping)} ${why}`;
    }
    return lack;
  }

  #schedulePoll(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#poll().catch((error) => {
        this.#host.journal.log('warn', 'devices.failed', { error: describeError(error) });
        this.#schedulePoll();
      });
    }, POLL_MS).unref();
  }

  /**
   * Checks each VM with a loan, unless it is busy or has failed recently. The polls go on only while there are loans.
   */
  async #poll(): Promise<void> {
    if (this.#host.signal.aborted) return;
    for (const vm of await this.#vmsWithLoans()) {
      const isDue = performance.now() >= (this.#failures.get(vm)?.atMs ?? -RETRY_MS) + RETRY_MS;
      if (isDue && !this.#queue.keys().has(vm)) void this.reconcile(vm);
      this.#schedulePoll();
    }
  }
}
