/**
 * The firewall tables that fit the traffic of guests and mirrors to the paths between hosts. One keeps it in its VPN:
 * without the VPN's route, the kernel would send it to the default gateway in clear. The other keeps TCP's segments
 * small enough, whatever MTU a guest has. A host on a plain LAN has neither.
 */
import { createHash } from 'node:crypto';
import { MIRROR_PORTS } from '@n3x/core/model/mirror/mirror';
import { FAMILIES } from '@n3x/core/model/network/ip';
import { vxlanRoom } from '@n3x/core/model/network/network-limits';
import type { HostNetworks } from '@n3x/core/ports/networks';
import type { Exec } from '../../base/exec.ts';
import { exists } from '../../base/files.ts';
import { familyOf, ofFamily } from './addresses.ts';
import { namesOf, VXLAN_PORT } from './links.ts';
import { call, run } from './programs.ts';
import { anyOf, chain, HEADER } from './rules.ts';
import { removalScript, savedPath, saveTables } from './saved-tables.ts';

const TABLE = 'n3x_paths';
const REMOVAL = removalScript('inet', TABLE) + removalScript('bridge', TABLE);
/** Bytes of the headers of IP and TCP. */
const TCP_HEADERS = { ipv4: 40, ipv6: 60 } as const;

/** Chains that drop the traffic of guests and mirrors on its way to a VPN's address through another link. */
function tunnelChains({ tunnelPeers = [], clusterPorts = [], local }: HostNetworks): string[] {
  if (tunnelPeers.length === 0) return [];
  const mirrorPorts = `${MIRROR_PORTS.first}-${MIRROR_PORTS.first + MIRROR_PORTS.count - 1}`;
  const strays = [...Map.groupBy(tunnelPeers, ({ link }) => link)].flatMap(([link, peers]) =>
    FAMILIES.flatMap((family) => {
      const addresses = peers.map(({ address }) => address);
      return anyOf(`oifname != "${link}" ${HEADER[family]} daddr`, ofFamily(addresses, family), 'goto stray');
    }),
  );
  // A hypervisor answers on these ports itself, without NAT.
  const hypervisorPorts = clusterPorts.flatMap(({ protocol, targets }) =>
    targets.flatMap(({ address, port }) => (address === local ? `${protocol} sport ${port} drop` : [])),
  );
  return [
    // The cluster's own connections pass. They are encrypted, and must find a VPN that has got another link.
    ...chain('stray', [
      `udp dport ${VXLAN_PORT} drop`,
      `tcp dport ${mirrorPorts} drop`,
      `tcp sport ${mirrorPorts} drop`,
      // A host that only has mirrors needs no connection tracking.
      ...(local === undefined ? [] : ['ct status dnat drop']),
      ...hypervisorPorts,
    ]),
    // After source NAT, when the link is final.
    ...chain('out', strays, 'filter hook postrouting priority 110'),
  ];
}

/** The chain that lowers the segment size in TCP's handshakes between hosts. Each end passes one uplink outwards. */
function segmentChain({ networks, local = '', pathMtu = Number.POSITIVE_INFINITY }: HostNetworks): string[] {
  const rules = networks.flatMap((network) => {
    const { carrier, mtu, portMtu = mtu } = network;
    const room = carrier.kind === 'vxlan' ? Math.min(mtu, vxlanRoom(pathMtu, local)) : mtu;
    if (room >= portMtu) return [];
    return [...new Set(network.subnets.map(familyOf))].map(
      (family) =>
        `oifname "${namesOf(network).uplink}" ether type ${HEADER[family]} tcp option maxseg size set ${room - TCP_HEADERS[family]}`,
    );
  });
  if (rules.length === 0) return [];
  return [
    ...chain('handshakes', rules),
    ...chain('out', ['tcp flags & syn == syn goto handshakes'], 'filter hook postrouting priority 10'),
  ];
}

/** Keeps the tables of one host. */
export class PathTables {
  readonly #exec: Exec;
  /** The saved copy. It also tells the next n3xd that there are tables. */
  readonly #copy: string;

  /** `directory` is that of n3xd's socket. */
  constructor(exec: Exec, directory: string) {
    this.#exec = exec;
    this.#copy = savedPath(directory, 'paths.nft');
  }

  /** Installs or removes the tables, unless they are current. Rejects if `nft` fails. */
  async keep(wanted: HostNetworks): Promise<void> {
    const tables = Object.entries({ inet: tunnelChains(wanted), bridge: segmentChain(wanted) }).filter(
      ([, lines]) => lines.length > 0,
    );
    if (tables.length === 0) {
      if (!(await exists(this.#copy))) return;
      await run(this.#exec, ['nft', '-f', '-'], REMOVAL);
      return await saveTables(this.#copy, undefined);
    }
    // The name of this chain stands for these exact tables. Look for its rule, because `nft flush table` leaves chains.
    const mark = `made_${createHash('sha256').update(JSON.stringify(tables)).digest('hex').slice(0, 16)}`;
    const lines = tables.flatMap(([family, body]) => [
      `table ${family} ${TABLE} {`,
      ...chain(mark, ['return']),
      ...body,
      '}',
    ]);
    const text = `${REMOVAL}${lines.join('\n')}\n`;
    await saveTables(this.#copy, text);
    for (const [family] of tables) {
      const { stdout } = await call(this.#exec, ['nft', '--terse', 'list', 'chain', family, TABLE, mark]);
      if (!stdout.includes('return')) return void (await run(this.#exec, ['nft', '-f', '-'], text));
    }
  }
}
