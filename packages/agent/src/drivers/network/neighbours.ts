/** Looks for other machines on a network: its router, owners of our addresses, and DHCP servers. IPv4 only. */
import { randomBytes } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatAddress } from '@n3x/core/model/network/ip';
import type { HostNetwork, Neighbours } from '@n3x/core/ports/networks';
import type { Exec } from '../../base/exec.ts';
import { ofFamily, sharedAddresses, withoutPrefix } from './addresses.ts';
import { arping } from './arping.ts';
import { namesOf } from './links.ts';
import { run } from './programs.ts';
import { OFFERS, TABLE } from './tables.ts';

/** Maximum number of addresses that are probed at the same time. */
const PARALLEL = 32;
/** Time in ms to wait for DHCP offers. Servers first check whether an address is free, dnsmasq for 3 s. */
const OFFER_WAIT_MS = 4_500;

/** A DHCPDISCOVER that asks for its answer as a broadcast (RFC 2131, section 2). No lease follows from it. */
function discoverPacket(mac: string): Buffer {
  const packet = Buffer.alloc(300);
  // A request over Ethernet, a random transaction id, and the broadcast flag.
  packet.set([1, 1, 6, 0, ...randomBytes(4), 0, 0, 0x80]);
  packet.write(mac.replaceAll(':', ''), 28, 'hex');
  // The magic cookie, the option "message type: discover", and the end of the options.
  packet.set([99, 130, 83, 99, 53, 1, 1, 255], 236);
  return packet;
}

/** Sends a packet to all DHCP servers. Linux sends a broadcast through the link that has its source address. */
async function broadcast(address: string, packet: Buffer): Promise<void> {
  const socket = createSocket('udp4').bind({ address });
  try {
    await once(socket, 'listening');
    socket.setBroadcast(true);
    await new Promise<void>((resolve, reject) =>
      socket.send(packet, 67, '255.255.255.255', (error) => (error ? reject(error) : resolve())),
    );
  } finally {
    socket.close();
  }
}

/**
 * Sends a DHCPDISCOVER, and returns the offers of other servers. The firewall drops offers before any socket gets them
 * and records them in a set, so they are read from there.
 */
async function offersOn(
  exec: Exec,
  network: HostNetwork,
  hostAddress: string,
  signal: AbortSignal,
): Promise<Neighbours['offers']> {
  const { bridge, uplink } = namesOf(network);
  const [, mac = ''] = /link\/ether (\S+)/.exec(await run(exec, ['ip', 'link', 'show', 'dev', bridge])) ?? [];
  await broadcast(hostAddress, discoverPacket(mac));
  await sleep(OFFER_WAIT_MS, undefined, { signal });
  const noted = await run(exec, ['nft', 'list', 'set', 'bridge', TABLE, OFFERS]);
  const offers = new Map<string, string>();
  for (const [, link, server = '', offered = '0'] of noted.matchAll(/"([^"]+)" \. ([\d.]+) \. (\w+)/g)) {
    const value = BigInt(offered);
    if (link === uplink && value !== 0n) offers.set(server, formatAddress({ family: 'ipv4', value }));
  }
  return [...offers].map(([server, address]) => ({ server, address }));
}

/**
 * Finds duplicate addresses, other DHCP servers and a silent router on a network that is working on this host. Takes
 * about five seconds.
 */
export async function findNeighbours(exec: Exec, network: HostNetwork, signal: AbortSignal): Promise<Neighbours> {
  const [hostAddress] = ofFamily(network.own, 'ipv4').map(withoutPrefix);
  if (hostAddress === undefined) return { duplicates: [], offers: [] };
  const allHostAddresses = [hostAddress, ...ofFamily(sharedAddresses(network), 'ipv4').map(withoutPrefix)];
  // Returns the MACs that answer an ARP request for the address.
  const ask = (address: string) => {
    // Machines ignore a request that comes from their own address. So ask for this host's addresses without a sender
    // (`-D`).
    const from = allHostAddresses.includes(address) ? ['-D'] : ['-b', '-s', hostAddress];
    return arping(exec, [...from, '-c', '3', '-I', namesOf(network).bridge, address]);
  };
  const ours = [
    ...allHostAddresses.map((address) => ({ address, mac: '' })),
    ...network.guests.flatMap(({ vm, mac, addresses }) =>
      ofFamily(addresses, 'ipv4').map((address) => ({ address, mac, vm })),
    ),
  ];
  const findOtherOwners = async (one: (typeof ours)[number]) =>
    (await ask(one.address)).filter((mac) => mac !== one.mac).map((mac) => ({ ...one, mac }));
  const findDuplicates = async () => {
    const found: Neighbours['duplicates'][] = [];
    for (let at = 0; at < ours.length && !signal.aborted; at += PARALLEL)
      found.push(...(await Promise.all(ours.slice(at, at + PARALLEL).map(findOtherOwners))));
    return found.flat();
  };
  const [router] = ofFamily(network.external?.routers ?? [], 'ipv4');
  const [duplicates, offers, routers] = await Promise.all([
    findDuplicates(),
    offersOn(exec, network, hostAddress, signal),
    router === undefined ? [] : ask(router),
  ]);
  return { duplicates, offers, ...(router !== undefined && routers.length === 0 ? { silentRouter: router } : {}) };
}
