/**
 * Generates the dnsmasq files of a host's DNS and DHCP server. Every server knows the names of all VMs. It gives
 * addresses only to guests of its host, and the cluster has chosen them, so the servers need no coordination.
 */

import { NAME_DOMAIN } from '@n3x/core/model/network/network-limits';
import { localName } from '@n3x/core/model/vm/vm-name';
import type { HostNetwork, HostNetworks } from '@n3x/core/ports/networks';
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

/** The files for a host. */
export function nameFiles({ networks, names }: HostNetworks, places: NameServerSettings): NameFiles {
  const config = [
    `user=${places.user}`,
    ...(places.isPortTaken ? ['port=0'] : []),
    `pid-file=${places.pid}`,
    // Bridges may appear after the server has started, or be recreated.
    'bind-dynamic',
    `interface=${LINK_PREFIX}br*`,
    'except-interface=lo',
    'no-hosts',
    `local=/${NAME_DOMAIN}/`,
    `addn-hosts=${places.hosts}`,
    `dhcp-hostsfile=${places.reservations}`,
    'dhcp-ignore=tag:!known',
    'dhcp-authoritative',
    'leasefile-ro',
    ...networks.flatMap(dhcpLines),
  ];
  const hosts = names.flatMap(({ name, addresses }) => addresses.map((one) => `${one} ${name}.${NAME_DOMAIN}`));
  const reservations = networks.flatMap(({ guests }) =>
    guests.flatMap(({ vm, mac, addresses }) => {
      const address = addresses.find(isIpv4);
      // dnsmasq would read these names as keywords.
      const name = ['ignore', 'infinite'].includes(localName(vm)) ? '' : `,${localName(vm)}`;
      return address === undefined ? [] : [`${mac},${address}${name}`];
    }),
  );
  const text = (lines: readonly string[]) => lines.map((line) => `${line}\n`).join('');
  return { config: text(config), hosts: text(hosts), reservations: text(reservations) };
}
