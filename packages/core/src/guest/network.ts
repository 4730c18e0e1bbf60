/**
 * The network of a guest that is described inline. It has two parts: files for systemd-networkd in the guest, which
 * finds interfaces by MAC (systemd.network(5)), and commands for the runner's tap-up script on the host, which route
 * addresses to a tap.
 *
 * A routed tap connects just the host and one guest. The host has the same link-local address on every tap, and the
 * guest has its own address without a subnet. So guests reach each other only through the host.
 */
import { ADDRESS_BITS, FAMILIES, type Family } from '../model/network/ip.ts';
import { NAME_DOMAIN } from '../model/network/network-limits.ts';
import type { AllocatedAddress } from '../model/network/vm-address.ts';
import type { Allocation, InlineSource } from '../model/vm/vm.ts';

/** The host's address as a routed guest sees it. */
const HOST_ADDRESS: Readonly<Record<Family, string>> = { ipv4: '169.254.0.1', ipv6: 'fe80::1' };
/** The same address as configured on the tap. */
const HOST_ON_TAP: Readonly<Record<Family, string>> = { ipv4: '169.254.0.1/32', ipv6: 'fe80::1/64' };
const EVERYTHING: Readonly<Record<Family, string>> = { ipv4: '0.0.0.0/0', ipv6: '::/0' };

interface Interface {
  readonly given: AllocatedAddress;
  readonly mac: string;
  readonly tap: string;
  readonly routed: boolean;
}

/** The interfaces that are on a network. */
function interfacesOf(source: InlineSource, allocation: Allocation): Interface[] {
  return (allocation.addresses ?? []).map((given) => {
    const asked = source.interfaces[given.position];
    return {
      given,
      mac: allocation.macs[given.position] ?? '',
      tap: allocation.interfaceNames[given.position] ?? '',
      routed: asked?.type === 'tap' && asked.routed === true,
    };
  });
}

/**
 * The lines of networkd's files, by their paths below `/run`. The settings are in a drop-in, so that they still count
 * when a module adds to the same network, which replaces the main file.
 */
export function networkFiles(source: InlineSource, allocation: Allocation): Record<string, string[]> {
  const files: Record<string, string[]> = {};
  for (const { position, mac, mtu, addresses, dns, domains, routes, usesDhcp } of guestNetworks(source, allocation)) {
    const path = `systemd/network/10-n3x-${position}.network`;
    files[path] = ['# The settings are in the drop-in.'];
    files[`${path}.d/n3x.conf`] = [
      '[Match]',
      `MACAddress=${mac}`,
      ...(mtu === undefined ? [] : ['[Link]', `MTUBytes=${mtu}`]),
      '[Network]',
      ...addresses.map((address) => `Address=${address}`),
      ...dns.map((server) => `DNS=${server}`),
      ...domains.map((domain) => `Domains=${domain}`),
      // By default the client id depends on the machine id and the link's name. Routers reserve addresses by MAC.
      // A guest that released its lease at the shutdown could get another address after a move.
      ...(usesDhcp ? ['DHCP=ipv4', '[DHCPv4]', 'ClientIdentifier=mac', 'SendRelease=false'] : []),
      ...routes.flatMap(({ to, via, isOnLink }) => [
        '[Route]',
        `Destination=${to}`,
        via === undefined ? 'Scope=link' : `Gateway=${via}`,
        ...(isOnLink ? ['GatewayOnLink=true'] : []),
      ]),
    ];
  }
  return files;
}

/** The settings of each interface that is on a network, whatever configures the guest. */
export function guestNetworks(source: InlineSource, allocation: Allocation) {
  // Only one interface per IP version gets a default route, because two would conflict.
  const defaults = new Set<Family>();
  return interfacesOf(source, allocation).map(({ given, mac, routed }) => {
    const addresses: string[] = [];
    const routes: { to: string; via?: string; isOnLink?: boolean }[] = [];
    for (const family of FAMILIES) {
      const ip = given[family];
      if (ip === undefined) continue;
      addresses.push(`${ip.address}/${routed ? ADDRESS_BITS[family] : ip.prefix}`);
      // An IPv6 link-local address needs no route.
      if (routed && family === 'ipv4') routes.push({ to: HOST_ON_TAP.ipv4 });
      const via = routed ? HOST_ADDRESS[family] : ip.gateway;
      if (via === undefined || defaults.has(family)) continue;
      defaults.add(family);
      routes.push({ to: EVERYTHING[family], via, isOnLink: routed });
    }
    const { position, mtu, dns = [], network } = given;
    // So that a name without a domain means a VM on the same network.
    const domains = mtu === undefined ? [] : [`${network}.${NAME_DOMAIN}`];
    return { position, mac, mtu, addresses, dns, domains, routes, usesDhcp: given.bridge !== undefined };
  });
}

/**
 * Commands for the host, after the taps were created. `$ip` is iproute2's program. Their effects disappear with the tap.
 */
export function routeCommands(source: InlineSource, allocation: Allocation): string[] {
  const routed = interfacesOf(source, allocation).filter((one) => one.routed);
  return routed.flatMap(({ given, tap }) => [
    `$ip link set dev ${tap} up`,
    ...FAMILIES.flatMap((family) => {
      const ip = given[family];
      if (ip === undefined) return [];
      const version = family === 'ipv4' ? '-4' : '-6';
      return [
        `echo 1 >/proc/sys/net/${family}/conf/${tap}/forwarding`,
        `$ip ${version} address replace ${HOST_ON_TAP[family]} dev ${tap}${family === 'ipv4' ? ' scope link' : ' nodad'}`,
        `$ip ${version} route replace ${ip.address}/${ADDRESS_BITS[family]} dev ${tap}`,
      ];
    }),
  ]);
}
