/** The addresses of this machine, and the kernel's information about their interfaces. */
import { closeSync, openSync, readSync } from 'node:fs';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { contains, parseSubnet } from '@n3x/core/model/network/ip';

/** One address of an interface. */
export interface MachineAddress {
  /** As `os.networkInterfaces` writes it. */
  readonly address: string;
  readonly family: 4 | 6;
  readonly interface: string;
  readonly loopback: boolean;
  /**
   * Whether the address is likely to go away: a temporary IPv6 privacy address, a deprecated address, or a floating one
   * such as the cluster's virtual IP.
   */
  readonly passing: boolean;
}

/** The machine's network at one moment. */
export interface MachineNetwork {
  /** In the kernel's order. */
  readonly addresses: readonly MachineAddress[];
  /** Interfaces with a default route. */
  readonly defaultRoutes: ReadonlySet<string>;
}

/**
 * Maximum number of bytes read from a kernel table. Routers have long tables, but default routes are near the
 * beginning.
 */
const TABLE_BYTES = 64 * 1024;

/** Flags of an IPv6 address, of linux/if_addr.h: IFA_F_TEMPORARY and IFA_F_DEPRECATED. */
const TRANSIENT_FLAGS = 0x01 | 0x20;
/** Flags of a route, of linux/route.h: RTF_UP and RTF_REJECT. */
const UP = 0x1;
const REJECT = 0x200;

/**
 * Whether this is a /32 address within the subnet of another address of its interface, such as the cluster's virtual
 * IP. It may move to another machine.
 */
function isFloating({ cidr }: NetworkInterfaceInfo, ofInterface: readonly NetworkInterfaceInfo[]): boolean {
  const ownSubnet = parseSubnet(cidr ?? '');
  const subnets = ofInterface.flatMap((one) => parseSubnet(one.cidr ?? '') ?? []);
  return ownSubnet?.prefix === 32 && subnets.some((subnet) => subnet.prefix < 32 && contains(subnet, ownSubnet));
}

/** Reads the machine's network state. Unavailable information is left out. */
export function machineNetwork(): MachineNetwork {
  const passing = transientAddresses(readKernelTable('if_inet6'));
  const addresses = Object.entries(networkInterfaces()).flatMap(([name, list]) =>
    (list ?? []).map((entry): MachineAddress => {
      const family = entry.family === 'IPv6' ? 6 : 4;
      return {
        address: entry.address,
        family,
        interface: name,
        loopback: entry.internal,
        passing: family === 6 ? passing.has(entry.address) : isFloating(entry, list ?? []),
      };
    }),
  );
  return { addresses, defaultRoutes: defaultRoutes(readKernelTable('route'), readKernelTable('ipv6_route')) };
}

/** Interfaces with default routes, from the kernel's tables `route` and `ipv6_route`. */
export function defaultRoutes(ipv4: string, ipv6: string): Set<string> {
  const out = new Set<string>();
  for (const line of ipv4.split('\n')) {
    const [name, destination, , flags, , , , mask] = line.split('\t');
    if (name !== undefined && destination === '00000000' && mask === '00000000' && isRouteUsable(flags)) out.add(name);
  }
  for (const line of ipv6.split('\n')) {
    const [destination, length, , , , , , , flags, name] = line.trim().split(/\s+/);
    if (name !== undefined && length === '00' && /^0{32}$/.test(destination ?? '') && isRouteUsable(flags))
      out.add(name);
  }
  return out;
}

/** Temporary and deprecated addresses in the kernel's table `if_inet6`. */
export function transientAddresses(ipv6: string): Set<string> {
  const out = new Set<string>();
  for (const line of ipv6.split('\n')) {
    const [digits, , , , flags] = line.trim().split(/\s+/);
    if (digits === undefined || flags === undefined || !/^[0-9a-f]{32}$/.test(digits)) continue;
    if ((Number.parseInt(flags, 16) & TRANSIENT_FLAGS) === 0) continue;
    const groups = digits.match(/.{4}/g) ?? [];
    // `URL` shortens the address to the form that `os.networkInterfaces` uses.
    out.add(new URL(`http://[${groups.join(':')}]`).hostname.slice(1, -1));
  }
  return out;
}

function isRouteUsable(flags: string | undefined): boolean {
  const bits = Number.parseInt(flags ?? '0', 16);
  return (bits & UP) !== 0 && (bits & REJECT) === 0;
}

/** The beginning of a table in /proc/self/net. Empty if the table does not exist. */
function readKernelTable(name: string): string {
  const buffer = Buffer.allocUnsafe(TABLE_BYTES);
  let file: number;
  try {
    file = openSync(`/proc/self/net/${name}`, 'r');
  } catch {
    return '';
  }
  try {
    let length = 0;
    while (length < buffer.length) {
      const read = readSync(file, buffer, length, buffer.length - length, null);
      if (read === 0) break;
      length += read;
    }
    return buffer.toString('latin1', 0, length);
  } finally {
    closeSync(file);
  }
}
