/** Finds what only the host knows about the limits of its guests: its addresses, closed networks and name servers. */
import { networkInterfaces } from 'node:os';
import { formatAddress, parseAddress } from '@n3x/core/model/network/ip';
import { readIfThere } from '../../base/files.ts';
import { LINK_PREFIX } from './links.ts';

/** From the section `[network]`: `cluster` names an interface, and `storage` an interface or an address. */
export interface LinkSettings {
  readonly cluster: string | null;
  readonly storage: string | null;
}

/** An address of the host, with the length of its subnet's prefix. */
export interface LinkAddress {
  readonly link: string;
  readonly address: string;
  readonly prefix: number;
}

/** A default route. Only for IPv4 is its gateway known. */
export interface DefaultRoute {
  readonly link: string;
  readonly gateway?: string;
}

/** The storage network, and the cluster network if it is a separate one. */
export interface ClosedNetworks {
  readonly links: readonly string[];
  readonly subnets: readonly string[];
}

export interface Surroundings {
  readonly closed: ClosedNetworks;
  /** The host's name servers. Guests may ask them on a closed network too. */
  readonly resolvers: readonly string[];
  /** The VXLAN links of k3s. */
  readonly flannelLinks: readonly string[];
}

/** The addresses at which other machines may reach the host, IPv4 first. Those on n3x's own links are left out. */
export function linkAddresses(): LinkAddress[] {
  return Object.entries(networkInterfaces())
    .flatMap(([label, all = []]) =>
      all
        .filter(({ internal, address }) => !internal && !label.startsWith(LINK_PREFIX) && !/^fe[89ab]/i.test(address))
        // A further IPv4 address may have a label such as `eth0:1`.
        .map(({ address, cidr }) => ({
          link: label.split(':')[0] ?? '',
          address,
          prefix: Number(cidr?.split('/')[1]),
        })),
    )
    .sort((a, b) => Number(a.address.includes(':')) - Number(b.address.includes(':')));
}

function subnetOf({ address, prefix }: Omit<LinkAddress, 'link'>): string[] {
  const parsed = parseAddress(address);
  if (parsed === undefined || !(prefix > 0)) return [];
  const hostBits = BigInt((parsed.family === 'ipv4' ? 32 : 128) - prefix);
  return [`${formatAddress({ ...parsed, value: (parsed.value >> hostBits) << hostBits })}/${prefix}`];
}

/**
 * Decides which networks guests must not reach. A network with a default route is the guests' way out, and stays open.
 * So does the cluster network of a host that has no other.
 */
export function closedNetworks(
  { cluster, storage }: LinkSettings,
  addresses: readonly LinkAddress[],
  routes: readonly DefaultRoute[],
): ClosedNetworks {
  const isWayOut = (link: string) => routes.some((route) => route.link === link);
  const storageValue = parseAddress(storage ?? '')?.value;
  const storageAddress = addresses.find(({ address }) => parseAddress(address)?.value === storageValue);
  const storageLink = storageValue === undefined ? storage : storageAddress?.link;
  const hasOtherLink = addresses.some(({ link }) => link !== cluster && link !== storageLink);
  const links: string[] = [];
  if (storageValue === undefined && storage !== null && !isWayOut(storage)) links.push(storage);
  if (cluster !== null && !isWayOut(cluster) && (routes.length > 0 || hasOtherLink)) links.push(cluster);
  const subnets = addresses.filter(({ link }) => links.includes(link)).flatMap(subnetOf);
  if (storageAddress !== undefined) {
    // Its link may also carry the LAN, so only its subnet is closed, unless that is the LAN.
    const { link, address, prefix } = storageAddress;
    const [subnet] = subnetOf(storageAddress);
    const isLan = routes.some((route) =>
      route.gateway === undefined || address.includes(':')
        ? route.link === link && (route.gateway === undefined) === address.includes(':')
        : subnetOf({ address: route.gateway, prefix })[0] === subnet,
    );
    const isOnlySubnet = addresses.flatMap(subnetOf).every((one) => one === subnet);
    if (subnet !== undefined && !isLan && !isOnlySubnet) subnets.push(subnet);
  }
  return { links, subnets: [...new Set(subnets)].sort() };
}

async function linesOf(path: string): Promise<string[][]> {
  return ((await readIfThere(path)) ?? '').split('\n').map((line) => line.trim().split(/\s+/));
}

/** The default routes, from the kernel's tables in /proc. These have addresses as hexadecimal numbers. */
async function defaultRoutes(): Promise<DefaultRoute[]> {
  const ipv4 = (await linesOf('/proc/self/net/route'))
    .filter((fields) => fields[1] === '00000000' && fields[7] === '00000000')
    .map(([link = '', , gateway = '']) => ({ link, gateway: Buffer.from(gateway, 'hex').reverse().join('.') }));
  const ipv6 = (await linesOf('/proc/self/net/ipv6_route'))
    .filter((fields) => fields[1] === '00' && fields[9] !== 'lo')
    .map((fields) => ({ link: fields[9] ?? '' }));
  return [...ipv4, ...ipv6];
}

/** Looks at the host. It starts no program. */
export async function findSurroundings(settings: LinkSettings, addresses = linkAddresses()): Promise<Surroundings> {
  const resolvers = (await linesOf('/etc/resolv.conf')).flatMap(([word, address = '']) =>
    word === 'nameserver' && parseAddress(address) !== undefined ? [address] : [],
  );
  const flannelLinks = addresses.flatMap(({ link }) => (/^flannel(?:-v6)?\.\d+$/.test(link) ? link : []));
  return { closed: closedNetworks(settings, addresses, await defaultRoutes()), resolvers, flannelLinks };
}
