/**
 * Generates the dnsmasq files of a host's DNS and DHCP servers. The main server knows the names of all VMs, and that of
 * a view only some. The main server gives addresses only to guests of its host, and the cluster has chosen them, so the
 * hosts need no coordination.
 */

import { NAME_DOMAIN } from '@n3x/core/model/network/network-limits';
import { localName } from '@n3x/core/model/vm/vm-name';
import type { HostNetwork, HostNetworks, NameView } from '@n3x/core/ports/networks';
import { nameServerOf } from './addresses.ts';
import { LINK_PREFIX, namesOf } from './links.ts';

/** The content of the files. A change of `config` needs a new process, a change of the others a signal. */
export interface NameFiles {
  readonly config: string;
  readonly hosts: string;
  readonly reservations: string;
}

/** The paths and settings that the configuration needs. */
export interface NameServerSettings {
  readonly hosts: string;
  readonly reservations: string;
  readonly pid: string;
  /** The user that the server runs as. */
  readonly user: string;
  /** Whether another program of the host uses port 53. The server then serves only DHCP. */
  readonly isPortTaken: boolean;
}

/** Lines that make a server answer the reverse lookups of these networks itself. */
function reverseZones(networks: readonly HostNetwork[]): string[] {
  return networks.flatMap(({ subnets }) => subnets.map((subnet) => `rev-server=${subnet}`));
}

function isIpv4(address: string): boolean {
  return !address.includes(':');
}

/** The lines of configuration for what a network's guests get by DHCP. */
function dhcpLines(network: HostNetwork): string[] {
  const subnet = network.subnets.find(isIpv4);
  if (subnet === undefined) return [];
  const { bridge } = namesOf(network);
  const [subnetAddress] = subnet.split('/');
  const option = (name: string, value: string | number) => `dhcp-option-force=tag:${bridge},option:${name},${value}`;
  const gateway = (network.external?.routers ?? network.gateways).find(isIpv4)?.split('/')[0];
  const servers = network.dns.length > 0 ? network.dns.filter(isIpv4) : [nameServerOf(network) ?? []].flat();
  return [
    `dhcp-range=${subnetAddress},static,1h`,
    // Forced, because not every guest asks for it.
    option('mtu', network.mtu),
    option('domain-name', `${network.name}.${NAME_DOMAIN}`),
    ...(gateway === undefined ? [] : [option('router', gateway)]),
    ...(servers.length === 0 ? [] : [option('dns-server', servers.join())]),
  ];
}

function text(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n`).join('');
}

/** The configuration that all servers have. */
function commonLines(places: Omit<NameServerSettings, 'isPortTaken'>): string[] {
  return [
    `user=${places.user}`,
    `pid-file=${places.pid}`,
    // Bridges may appear after the server has started, or be recreated.
    'bind-dynamic',
    'no-hosts',
    `local=/${NAME_DOMAIN}/`,
    `addn-hosts=${places.hosts}`,
    // A short name has the addresses of all networks of its VM. A guest gets that of its own network, if there is one.
    'localise-queries',
  ];
}

function hostsText({ names, shortNames = [] }: Pick<HostNetworks, 'names' | 'shortNames'>): string {
  return text([
    ...names.flatMap(({ name, addresses }) => addresses.map((one) => `${one} ${name}.${NAME_DOMAIN}`)),
    ...shortNames.flatMap(({ name, addresses }) => addresses.map((one) => `${one} ${name}`)),
  ]);
}

/** The files of a host's main server. `hasResolved`: the host uses systemd-resolved. */
export function nameFiles(wanted: HostNetworks, places: NameServerSettings, hasResolved: boolean): NameFiles {
  const config = [
    ...commonLines(places),
    ...(places.isPortTaken ? ['port=0'] : []),
    `interface=${LINK_PREFIX}br*`,
    'except-interface=lo',
    `dhcp-hostsfile=${places.reservations}`,
    'dhcp-ignore=tag:!known',
    // A lease tells a guest its host name. dnsmasq would also resolve that name, so keep it in a domain that nobody
    // asks for. An option for each guest needs tags in the reservations, with which dnsmasq 2.90 does not survive a reload.
    'dhcp-ignore-names',
    'dhcp-fqdn',
    'domain=lease.invalid',
    'dhcp-authoritative',
    'leasefile-ro',
    ...wanted.networks.flatMap(dhcpLines),
    // The router of a VLAN may know its other machines, but resolved would pass such a lookup back to this server.
    ...reverseZones(wanted.networks.filter(({ external }) => external === undefined || hasResolved)),
  ];
  const reservations = wanted.networks.flatMap(({ guests }) =>
    guests.flatMap(({ vm, mac, addresses }) => {
      const address = addresses.find(isIpv4);
      // dnsmasq would read these names as keywords.
      const name = ['ignore', 'infinite'].includes(localName(vm)) ? '' : `,${localName(vm)}`;
      return address === undefined ? [] : [`${mac},${address}${name}`];
    }),
  );
  return { config: text(config), hosts: hostsText(wanted), reservations: text(reservations) };
}

/** The files of a view's server, which listens on these `addresses`. `networks` are all those of the host. */
export function viewFiles(
  view: NameView & { readonly port: number; readonly networks: readonly HostNetwork[] },
  addresses: readonly string[],
  networks: readonly HostNetwork[],
  places: Omit<NameServerSettings, 'isPortTaken'>,
): Pick<NameFiles, 'config' | 'hosts'> {
  // systemd-resolved would pass reverse lookups on to the main server. On a guest's own VLAN with a router, that router
  // may know the other machines.
  const hidden = networks.filter((network) => network.external === undefined || !view.networks.includes(network));
  const config = [
    ...commonLines(places),
    `port=${view.port}`,
    ...addresses.map((address) => `listen-address=${address}`),
    ...reverseZones(hidden),
  ];
  return { config: text(config), hosts: hostsText(view) };
}
