/** Chooses the addresses that other hosts use to reach this one. */
import type { LanExit } from './lan-sockets.ts';
import { type MachineAddress, type MachineNetwork, machineNetwork } from './machine-network.ts';

/** Maximum number of announced addresses, which is the limit in a host's record. */
const MAX_ADDRESSES = 16;

/**
 * Quality of an address for other hosts. Lower is better. `chosen` is a specific address that the host was told to
 * listen on.
 */
const RANK = { chosen: 0, defaultRoute: 1, other: 2, virtual: 3, linkLocal: 4, loopback: 5, never: 6 } as const;

/** Taps and bridges of n3x have the gateway's address, which is the same on every host. */
const OWN_LINKS = /^n3[x-]/;

/** Other interfaces between a host and its own guests or containers. */
const VIRTUAL =
  /^(?:docker|br-[0-9a-f]{12}$|veth|virbr|vnet|vmnet|lxcbr|lxdbr|incusbr|podman|cni|cali|flannel|tap|macvtap|microvm|vm-|vboxnet)/;

/**
 * The configured addresses, or the listening ones. An unspecified address (`0.0.0.0`, `::`) stands for all addresses of
 * the machine's interfaces. Addresses on the interface of a default route come first, and addresses on bridges and taps
 * for guests last. A link-local IPv4 address is announced only if there is no better one, and loopback only if there is
 * no other address.
 */
export function announcedAddresses(
  configured: readonly string[] | null,
  listening: readonly string[],
  network: MachineNetwork = machineNetwork(),
): string[] {
  if (configured !== null) return configured.slice(0, MAX_ADDRESSES);
  const ranked = new Map<string, number>();
  for (const address of listening) {
    const parts = /^\/ip([46])\/([^/]+)(\/.*)$/.exec(address);
    if (parts === null) {
      ranked.set(address, RANK.chosen);
      continue;
    }
    const [, family = '', ip = '', rest = ''] = parts;
    if (ip !== '0.0.0.0' && ip !== '::') {
      const known = network.addresses.find((own) => own.address === ip);
      ranked.set(address, known?.loopback === true ? RANK.loopback : RANK.chosen);
      continue;
    }
    for (const own of network.addresses) {
      if (String(own.family) !== family) continue;
      const text = `/ip${family}/${own.address}${rest}`;
      if (!ranked.has(text)) ranked.set(text, rank(own, network));
    }
  }
  const best = Math.min(RANK.never, ...ranked.values());
  // Announce everything up to the rank `virtual`. A worse rank counts only if there is nothing better.
  const worstAccepted = Math.max(best, RANK.virtual);
  return [...ranked]
    .filter(([, rank]) => rank <= worstAccepted && rank < RANK.never)
    .sort(([, a], [, b]) => a - b)
    .map(([address]) => address)
    .slice(0, MAX_ADDRESSES);
}

/** Interfaces to other machines, for multicast. Empty for a host that others reach only through loopback. */
export function lanExits(addresses: readonly string[], network: MachineNetwork = machineNetwork()): LanExit[] {
  if (isLoopbackOnly(addresses)) return [];
  const exits = new Map<string, LanExit>();
  for (const { family, address, interface: name, loopback } of network.addresses) {
    if (loopback || OWN_LINKS.test(name) || VIRTUAL.test(name)) continue;
    const via = family === 4 ? address : `::%${name}`;
    exits.set(via, { family, via });
  }
  return [...exits.values()].slice(0, MAX_ADDRESSES);
}

/** Whether all these addresses are loopback addresses, which no other machine can reach. */
export function isLoopbackOnly(addresses: readonly string[]): boolean {
  return addresses.every((address) => /^\/ip(?:4\/127\.|6\/::1\/)/.test(address));
}

function rank(own: MachineAddress, { defaultRoutes }: MachineNetwork): number {
  // A link-local IPv6 address needs an interface, and its name differs between hosts.
  if (/^fe[89ab]/i.test(own.address)) return RANK.never;
  if (own.loopback) return RANK.loopback;
  // A `passing` address is one that the kernel will soon drop, such as a temporary IPv6 address.
  if (own.passing) return RANK.never;
  if (own.address.startsWith('169.254.')) return RANK.linkLocal;
  if (defaultRoutes.has(own.interface)) return RANK.defaultRoute;
  if (OWN_LINKS.test(own.interface)) return RANK.never;
  return VIRTUAL.test(own.interface) ? RANK.virtual : RANK.other;
}
