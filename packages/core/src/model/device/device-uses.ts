/**
 * Helpers for the devices that a VM's spec uses, and for their mappings. A mapping says which hardware or folder a
 * device is on one host. This file imports no schema, so the web UI can import it.
 */

import type { InlineSource, VmSpec } from '../vm/vm.ts';
import type { Device, Mapping } from './device.ts';

const NONE: readonly never[] = [];

/** Names of the PCI and USB devices of a spec. On each host, only one VM can use such a device. */
export function claimedDevices({ source }: Pick<VmSpec, 'source'>): readonly string[] {
  return (source.kind === 'inline' && source.devices) || NONE;
}

/** The folders of a spec. */
export function sharesOf({ source }: Pick<VmSpec, 'source'>): Readonly<NonNullable<InlineSource['shares']>> {
  return (source.kind === 'inline' && source.shares) || NONE;
}

/** Names of all devices of a spec, with its folders. */
export function usedDevices(spec: Pick<VmSpec, 'source'>): readonly string[] {
  const shares = sharesOf(spec);
  return shares.length === 0 ? claimedDevices(spec) : [...claimedDevices(spec), ...shares.map(({ name }) => name)];
}

/** Returns the type of a device, which all its mappings share. */
export function deviceType({ mappings }: Pick<Device, 'mappings'>): Mapping['type'] {
  return mappings[0]?.type ?? 'folder';
}

/** Returns a device's mapping for one host. */
export function mappingOn(device: Pick<Device, 'mappings'> | undefined, host: string): Mapping | undefined {
  return device?.mappings.find((one) => one.host === host);
}

/** Whether a path is a directory or lies in it. */
export function isWithin(path: string, directory: string): boolean {
  return `${path}/`.startsWith(directory.endsWith('/') ? directory : `${directory}/`);
}

/**
 * Whether two mappings of one host may refer to the same hardware or folder. Nested folders overlap, because a guest
 * could replace the inner folder with a symbolic link.
 */
export function overlap(a: Mapping, b: Mapping): boolean {
  if (a.type === 'pci' && b.type === 'pci')
    return a.functions.some(({ address }) => b.functions.some((one) => one.address === address));
  if (a.type === 'folder' && b.type === 'folder') return isWithin(a.path, b.path) || isWithin(b.path, a.path);
  if (a.type !== 'usb' || b.type !== 'usb' || a.id !== b.id) return false;
  // One mapping names a port and the other a serial number: that device may be plugged into that port.
  return (a.port === undefined) !== (b.port === undefined) || (a.port === b.port && a.serial === b.serial);
}

/** For example `USB 10c4:ea60 at port 1-2`. */
export function mappingText(mapping: Mapping): string {
  if (mapping.type === 'folder') return `folder ${mapping.path}`;
  if (mapping.type === 'pci')
    return `PCI ${mapping.functions.map(({ address, id }) => `${address} (${id})`).join(', ')}${mapping.rom === undefined ? '' : ` with the ROM ${mapping.rom}`}`;
  return `USB ${mapping.id} ${mapping.port === undefined ? `with serial ${mapping.serial}` : `at port ${mapping.port}`}`;
}

/** Reason in the status of a running VM that has lost a device or a folder, and the code of its warning. */
export const DEVICE_MISSING = 'DeviceMissing';
