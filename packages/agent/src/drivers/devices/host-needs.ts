/**
 * Finds out whether a host needs a piece of hardware itself, for a disk or for a network link. In doubt, the hardware
 * counts as needed.
 */
import { join } from 'node:path';
import { isWithin } from '@n3x/core/model/device/device-uses';
import { constants, open } from '../../base/disk.ts';
import { type Exec, toolEnvironment } from '../../base/exec.ts';
import { hasCode, namesIn } from '../../base/files.ts';
import { entriesOf, type Hardware, linkTargetName } from '../host/hardware.ts';

/** What the code for devices needs to know of its host. */
export interface DeviceHost {
  readonly name: string;
  /** The directory with `sys` and `dev`. Tests use their own. */
  readonly root: string;
  /** The directories within which folders may be shared with VMs. */
  readonly shareRoots: readonly string[];
  /** The network interfaces that the host's configuration names. Null for a setting that names none. */
  readonly links: readonly (string | null)[];
  readonly exec: Exec;
}

/**
 * Whether the host uses a disk. File systems, swap, LVM, RAID and ZFS claim their disks, and then an exclusive open
 * fails (open(2), `O_EXCL`).
 */
async function usesDisk({ root }: DeviceHost, name: string): Promise<boolean> {
  try {
    await (await open(join(root, 'dev', name), constants.O_RDONLY | constants.O_EXCL | constants.O_NONBLOCK)).close();
    return false;
  } catch (error) {
    return !hasCode(error, 'ENOMEDIUM');
  }
}

/** Whether the host uses a network interface: it is configured, carries another interface, or has a global address. */
async function usesLink({ links, exec }: DeviceHost, name: string, path: string): Promise<boolean> {
  // An `upper_*` entry means that a bridge, a bond or a VLAN is built on this interface.
  if (links.includes(name) || (await namesIn(path)).some((one) => one.startsWith('upper_'))) return true;
  const { code, stdout } = await exec(['ip', '-o', 'address', 'show', 'dev', name, 'scope', 'global'], {
    env: toolEnvironment(),
    timeoutMs: 10_000,
  });
  return code !== 0 || stdout.trim() !== '';
}

/**
 * Returns why the host needs this hardware, as a phrase to follow its address. Undefined if the host does not need it.
 */
export async function whyNeeded(host: DeviceHost, hardware: Hardware): Promise<string | undefined> {
  // PCI class 06 is a bridge.
  if (hardware.type === 'pci' && hardware.class.startsWith('06')) return 'is part of the chipset';
  // If its driver were unbound, the virtual functions would disappear from the host and from other VMs.
  if ((await linkTargetName(hardware.path, 'virtfn0')) !== null) return 'serves virtual functions (SR-IOV)';
  // The entries of a sysfs directory that belong to this hardware.
  const attached = async (directory: string) =>
    (await entriesOf(join(host.root, directory))).filter(([, path]) => isWithin(path, hardware.path));
  for (const [name] of await attached('sys/block')) {
    // With NVMe multipath, the controller has only a hidden path to its disk.
    const disk = name.replace(/^(nvme\d+)c\d+/, '$1');
    if (await usesDisk(host, disk)) return `holds the host's disk ${disk}`;
  }
  for (const [name, path] of await attached('sys/class/net')) {
    if (await usesLink(host, name, path)) return `holds the host's link ${name}`;
  }
  return undefined;
}
