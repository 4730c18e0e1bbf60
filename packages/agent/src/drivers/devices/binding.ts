/**
 * Rebinds PCI and USB devices between the host's kernel drivers and a VM (the kernel's driver-api/vfio). Each step may
 * be repeated.
 */

import { join } from 'node:path';
import { usbDevice } from '@n3x/core/runner/device-config';
import { readlink } from '../../base/disk.ts';
import { IN_UNIT, toolEnvironment } from '../../base/exec.ts';
import { DriverFailure } from '../../base/failure.ts';
import { exists, namesIn, unlessGone } from '../../base/files.ts';
import { withDeadline } from '../../base/waiting.ts';
import { type Hardware, interfacesOf, linkTargetName } from '../host/hardware.ts';
import { onPath } from '../host/qemu.ts';
import { controlSocket } from '../qmp/process-arguments.ts';
import { Qmp } from '../qmp/qmp.ts';
import { CommandRefused } from '../qmp/request.ts';
import type { DeviceHost } from './host-needs.ts';

/** The driver that hands a PCI function to a process. */
export const VFIO = 'vfio-pci';
const STEP_TIMEOUT_MS = 30_000;

/**
 * The devices with a step that has not returned. A process that waits in a kernel driver cannot be killed, so no second
 * one is started.
 */
const busyDevices = new Set<string>();

/** Runs one step as a child process. Returns its failure, if any, and rejects if it hangs. */
async function runStep(
  { exec, name }: DeviceHost,
  device: string,
  what: string,
  argv: readonly [string, ...string[]],
): Promise<DriverFailure | undefined> {
  const failure = (why: string) => new DriverFailure('DeviceUnusable', `${name} cannot ${what}: ${why}`, true);
  const hangFailure = failure(`a driver hangs; end the programs that use the device, or reboot ${name}`);
  if (busyDevices.has(device)) throw hangFailure;
  busyDevices.add(device);
  const work = exec(argv, { env: toolEnvironment(), timeoutMs: STEP_TIMEOUT_MS }).finally(() =>
    busyDevices.delete(device),
  );
  const result = await withDeadline(work, STEP_TIMEOUT_MS + 1000, what, () => undefined).catch(() => undefined);
  if (result === undefined || result.timedOut) throw hangFailure;
  return result.code === 0 ? undefined : failure(`${result.spawnError ?? result.stderr.trim()}; see dmesg there`);
}

/**
 * Writes to a sysfs file through a child process. The kernel driver may never return, and must not block a thread of
 * n3xd.
 */
function write(host: DeviceHost, device: string, file: string, text: string): Promise<DriverFailure | undefined> {
  return runStep(host, device, `write "${text}" to ${file}`, ['/bin/sh', '-c', 'echo "$1" >"$2"', 'sh', text, file]);
}

function throwIfFailed(failure: DriverFailure | undefined): void {
  if (failure !== undefined) throw failure;
}

/**
 * Gives a PCI function to VFIO, and loads its modules if necessary. With `hasUnits`, modprobe runs in its own systemd
 * unit, because the sandbox of n3xd forbids loading modules.
 */
export async function bindVfio(host: DeviceHost, { address, path }: Hardware, hasUnits: boolean): Promise<void> {
  if (!(await exists(join(host.root, 'sys/bus/pci/drivers', VFIO)))) {
    const argv = [(await onPath('modprobe')) ?? 'modprobe', '-a', VFIO, 'vfio_iommu_type1'] as const;
    throwIfFailed(
      await runStep(host, path, `load the module ${VFIO}`, hasUnits ? [...IN_UNIT, '--wait', ...argv] : argv),
    );
  }
  throwIfFailed(await bindPci(host, address, VFIO, VFIO));
}

/**
 * Gives a PCI function to a driver, or to none, and leaves `override` as its `driver_override`. Returns a failure if that
 * driver refuses it or is gone. The function then has no driver.
 */
export async function bindPci(
  host: DeviceHost,
  address: string,
  driver: string | null,
  override: string,
): Promise<DriverFailure | undefined> {
  const path = join(host.root, 'sys/bus/pci/devices', address);
  if (!(await exists(path))) return undefined;
  throwIfFailed(await write(host, path, join(path, 'driver_override'), override));
  const currentDriver = await linkTargetName(path, 'driver');
  if (currentDriver === driver) return undefined;
  if (currentDriver !== null) throwIfFailed(await write(host, path, join(path, 'driver/unbind'), address));
  if (driver === null) return undefined;
  return await write(host, path, join(host.root, `sys/bus/pci/drivers/${driver}/bind`), address);
}

/** Lets the host's drivers take a USB device again, because a killed QEMU does not hand it back. */
export async function probeUsb(host: DeviceHost, { path }: Hardware): Promise<void> {
  for (const name of await interfacesOf(path)) {
    if ((await linkTargetName(path, name, 'driver')) === null)
      throwIfFailed(await write(host, path, join(host.root, 'sys/bus/usb/drivers_probe'), name));
  }
}

/**
 * Whether a process has this device node open. The node of an unplugged device shows as deleted, so it does not match.
 */
export async function hasNodeOpen(pid: number, node: string): Promise<boolean> {
  for (const fd of await namesIn(`/proc/${pid}/fd`)) {
    if ((await unlessGone(readlink(`/proc/${pid}/fd/${fd}`))) === node) return true;
  }
  return false;
}

/**
 * Replaces one USB device of a running QEMU, given by its position among the VM's USB devices. Returns false if QEMU is
 * still starting, and so opens the node itself, or if it has the node open already.
 */
export async function plugUsb(pid: number, position: number, node: string): Promise<boolean> {
  const socket = await controlSocket(pid);
  if (socket === undefined || !(await exists(socket.path))) return false;
  using qmp = await Qmp.open(socket);
  if (await hasNodeOpen(pid, node)) return false;
  const { id, properties } = usbDevice(position, node);
  await qmp.execute('device_del', { id }).catch((error: unknown) => {
    // An earlier attempt may have removed the device.
    if (!(error instanceof CommandRefused && error.errorClass === 'DeviceNotFound')) throw error;
  });
  await qmp.execute('device_add', { ...properties, id });
  return true;
}
