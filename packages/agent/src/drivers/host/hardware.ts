/** Reads the PCI and USB hardware of a host from sysfs (the kernel's sysfs-bus-pci and sysfs-bus-usb). It changes nothing. */
import { basename, join } from 'node:path';
import { serialSchema } from '@n3x/core/model/device/device';
import { readFile, readlink, realpath } from '../../base/disk.ts';
import { namesIn, unlessMissing } from '../../base/files.ts';

/** A PCI function or a USB device. */
export interface Hardware {
  readonly type: 'pci' | 'usb';
  /** A PCI address, or a USB port. */
  readonly address: string;
  /** Vendor and product in hex, as in `8086:15b8`. */
  readonly id: string;
  readonly description: string;
  /** In hex: class and subclass for PCI, the class for USB. */
  readonly class: string;
  readonly serial: string | null;
  /** Its IOMMU group. Null for USB devices, and without an IOMMU. */
  readonly group: number | null;
  /** The kernel driver that is bound to it. */
  readonly driver: string | null;
  /** Its real directory in sysfs. All devices that are attached to it lie below that. */
  readonly path: string;
  /** The device file that QEMU opens to use it. */
  readonly node: string;
}

const VENDORS: Readonly<Record<string, string>> = {
  '8086': 'Intel',
  '1002': 'AMD',
  '1022': 'AMD',
  '10de': 'NVIDIA',
  '10ec': 'Realtek',
};
const CLASSES: Readonly<Record<string, string>> = {
  '01': 'storage controller',
  '0106': 'SATA controller',
  '0108': 'NVMe disk',
  '02': 'NIC',
  '03': 'GPU',
  '04': 'sound or video card',
  '06': 'chipset',
  '0c03': 'USB controller',
  '12': 'accelerator',
};
const PCI_BRIDGE = '0604';
const USB_HUB = '09';

/** Reads a sysfs attribute. Returns an empty string if it is missing, or if its device has just been unplugged. */
export async function readAttribute(...path: string[]): Promise<string> {
  return ((await unlessMissing(readFile(join(...path), 'utf8'), 'ENODEV')) ?? '').trim();
}

/** The last part of a link's target. */
export async function linkTargetName(...path: string[]): Promise<string | null> {
  const target = await unlessMissing(readlink(join(...path)));
  return target === undefined ? null : basename(target);
}

/** The links in a directory of sysfs whose names match, each with its real path. */
export async function entriesOf(directory: string, names = /./): Promise<[name: string, path: string][]> {
  const found: [string, string][] = [];
  for (const name of (await namesIn(directory)).filter((one) => names.test(one))) {
    const path = await unlessMissing(realpath(join(directory, name)));
    if (path !== undefined) found.push([name, path]);
  }
  return found;
}

/**
 * Lists all PCI functions except bridges, which stay with the host. `root` is the directory that contains `sys` and
 * `dev`.
 */
export async function readPci(root: string): Promise<Hardware[]> {
  const found: Hardware[] = [];
  // Skip longer PCI domains. They lie behind Intel's VMD, and can only be passed through together with that controller.
  for (const [address, path] of await entriesOf(join(root, 'sys/bus/pci/devices'), /^\w{4}:/)) {
    // The four digits after `0x`. Of a class, that keeps the class and the subclass.
    const hex = async (name: string) => (await readAttribute(path, name)).slice(2, 6);
    const [vendor, product, classCode] = await Promise.all([hex('vendor'), hex('device'), hex('class')]);
    if (classCode === PCI_BRIDGE) continue;
    const [group, driver] = await Promise.all([linkTargetName(path, 'iommu_group'), linkTargetName(path, 'driver')]);
    const description =
      `${VENDORS[vendor] ?? ''} ${CLASSES[classCode] ?? CLASSES[classCode.slice(0, 2)] ?? `device of class ${classCode}`}`.trim();
    found.push({
      type: 'pci',
      address,
      id: `${vendor}:${product}`,
      description,
      class: classCode,
      serial: null,
      driver,
      path,
      group: group === null ? null : Number(group),
      node: join(root, `dev/vfio/${group}`),
    });
  }
  return found;
}

/** Names of the interfaces of a USB device. Drivers bind to these. */
export async function interfacesOf(path: string): Promise<string[]> {
  return (await namesIn(path)).filter((name) => name.startsWith(`${basename(path)}:`));
}

/** All USB devices but hubs. */
export async function readUsb(root: string): Promise<Hardware[]> {
  const found: Hardware[] = [];
  for (const [address, path] of await entriesOf(join(root, 'sys/bus/usb/devices'), /^\d+-[\d.]+$/)) {
    const names = ['idVendor', 'idProduct', 'bDeviceClass', 'serial', 'busnum', 'devnum', 'manufacturer', 'product'];
    const [vendor, product, classCode = '', serial, bus, deviceNumber, ...words] = await Promise.all(
      names.map((name) => readAttribute(path, name)),
    );
    if (classCode === USB_HUB || !bus || !deviceNumber) continue;
    const [first] = await interfacesOf(path);
    found.push({
      type: 'usb',
      address,
      id: `${vendor}:${product}`,
      description: words.join(' ').trim(),
      class: classCode,
      group: null,
      path,
      serial: serialSchema.safeParse(serial).data ?? null,
      driver: first === undefined ? null : await linkTargetName(path, first, 'driver'),
      node: join(root, 'dev/bus/usb', bus.padStart(3, '0'), deviceNumber.padStart(3, '0')),
    });
  }
  return found;
}
