/**
 * Writes the passed-through devices and shared folders of one start as a file for QEMU's `-readconfig`. Guests name
 * devices by address, so **slots must not change**.
 */

/** One function of a PCI device on the host. `id` is `VENDOR:DEVICE`. */
interface PciFunction {
  readonly address: string;
  readonly id: string;
}

/** Whether a function is the GPU in an Intel processor, which has its own rules (QEMU's docs/igd-assign.txt). */
export function isIntelGraphics({ address, id }: PciFunction): boolean {
  return address === '0000:00:02.0' && id.startsWith('8086:');
}

/** The devices and folders that a host has prepared for a start, each list in the order of the spec. */
export interface PreparedDevices {
  /** The functions of each PCI device. Its option ROM belongs to the first function. */
  readonly pci: readonly { readonly functions: readonly PciFunction[]; readonly rom?: string | undefined }[];
  /** The path of each USB device's node on the host. */
  readonly usb: readonly string[];
  readonly shares: readonly { readonly tag: string; readonly socket: string }[];
  /**
   * Whether each PCI device sits behind its own PCIe root port, as drivers of graphics cards expect. Only q35 machines
   * get ports.
   */
  readonly hasPorts: boolean;
}

/** Slots of the root bus that `qemu-arguments.ts` leaves free. PCI devices take four. */
const SLOTS = { pci: 13, usb: 17, shares: 26 };

type Properties = Readonly<Record<string, string | number>>;

function section(group: string, id: string, properties: Properties): string {
  const lines = Object.entries(properties).map(([key, value]) => `  ${key} = "${value}"\n`);
  return `[${group} "${id}"]\n${lines.join('')}`;
}

/** Returns the properties that put a device at a PCI slot and function number. */
function pciAddress(slot: number, functionNumber = 0): Properties {
  return { addr: `${slot.toString(16)}.${functionNumber}`, multifunction: 'on' };
}

/**
 * Returns QEMU's id and properties for the USB device at this position of the spec. After a replug it gets the same
 * port in the guest.
 */
export function usbDevice(at: number, node: string): { readonly id: string; readonly properties: Properties } {
  return {
    id: `n3x-usb${at}`,
    properties: { driver: 'usb-host', bus: 'n3x-usb.0', port: String(at + 1), hostdevice: node },
  };
}

/** The ROM for Intel's graphics installs a copy of the host's OpRegion, which Windows needs. */
function romProperties(target: PciFunction, romfile: string): Properties {
  return { romfile, ...(isIntelGraphics(target) && { 'x-igd-opregion': 'on' }) };
}

function* sections({ pci, usb, shares, hasPorts }: PreparedDevices): Generator<string> {
  for (const [at, { tag, socket }] of shares.entries()) {
    const id = `n3x-share${at}`;
    yield section('chardev', id, { backend: 'socket', path: socket });
    // The driver for Windows needs the long queue.
    yield section('device', id, {
      driver: 'vhost-user-fs-pci',
      chardev: id,
      tag,
      'queue-size': 1024,
      ...pciAddress(SLOTS.shares, at),
    });
  }
  if (usb.length > 0)
    // `p2` and `p3` are the numbers of USB 2 and USB 3 ports.
    yield section('device', 'n3x-usb', { driver: 'qemu-xhci', p2: 8, p3: 8, ...pciAddress(SLOTS.usb) });
  for (const { id, properties } of usb.map((node, at) => usbDevice(at, node))) yield section('device', id, properties);
  for (const [at, { functions, rom }] of pci.entries()) {
    const bus = `n3x-pci${at}`;
    const slot = SLOTS.pci + at;
    if (hasPorts) yield section('device', bus, { driver: 'pcie-root-port', chassis: 200 + at, ...pciAddress(slot) });
    for (const [number, one] of functions.toSorted((a, b) => (a.address < b.address ? -1 : 1)).entries()) {
      const where = hasPorts ? { bus, ...pciAddress(0, number) } : pciAddress(slot, number);
      const firmware = rom !== undefined && one === functions[0] ? romProperties(one, rom) : {};
      yield section('device', `${bus}-${number}`, { driver: 'vfio-pci', host: one.address, ...where, ...firmware });
    }
  }
}

/** The text of the file. */
export function deviceConfig(devices: PreparedDevices): string {
  return [...sections(devices)].join('');
}
