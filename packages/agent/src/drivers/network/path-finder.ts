/**
 * Finds the paths on which this host talks with the others. It starts from the cluster's connections, whose keys prove
 * who has an address: two sites often have the same private subnet. It looks only when somebody tells it of a change.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { describeError } from '@n3x/core/base/errors';
import {
  type HostPaths,
  linkNameSchema,
  PATH_KINDS,
  PATHS_MAX,
  type ReportedPath,
  TUNNELS_MAX,
} from '@n3x/core/model/host/paths';
import { contains, parseAddress, parseRange } from '@n3x/core/model/network/ip';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { Exec } from '../../base/exec.ts';
import { Watcher } from '../../base/watcher.ts';
import { familyOf } from './addresses.ts';
import { isTunnel, type Route, readLinks, routesTo } from './kernel-routes.ts';

/** Time limit in ms for the answer at another address of a host. WireGuard repeats a lost handshake after 5 s. */
const ANSWER_MS = 7_000;
const PRIVATE = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '169.254.0.0/16', 'fc00::/7'].flatMap(
  (text) => parseRange(text) ?? [],
);

/** A host with which this one has a connection. All addresses are multiaddrs. */
export interface ConnectedHost {
  readonly id: number;
  readonly addresses: readonly string[];
  /** The other ends of the open connections. */
  readonly remotes: readonly string[];
}

export interface PathFinderOptions {
  readonly exec: Exec;
  readonly journal: Pick<JournalPort, 'log'>;
  /** The setting `network.cluster`. */
  readonly chosenLink: string | null;
  /** The multiaddrs that this host announces. */
  readonly ownAddresses: () => readonly string[];
  /** At most `most` hosts, sorted by id. */
  readonly connected: (most: number) => readonly ConnectedHost[];
  readonly onFound: (paths: HostPaths) => void;
  /** Whether something listens at a port. Default: a TCP connection. */
  readonly answers?: (host: string, port: number) => Promise<boolean>;
}

/** The ports of multiaddrs by their IP addresses, without loopback. */
function portsByAddress(multiaddrs: readonly string[]): Map<string, number> {
  return new Map(
    multiaddrs.flatMap((text) => {
      const [, , address = '', , port] = text.split('/');
      const isUsable = parseAddress(address) !== undefined && !/^(?:127\.|::1$)/.test(address);
      return isUsable ? [[address, Number(port)] as const] : [];
    }),
  );
}

function kindOf(address: string, route: Route): ReportedPath['kind'] {
  if (route.isTunnel) return 'tunnel';
  const range = parseRange(address);
  return !route.hasGateway && range && PRIVATE.some((one) => contains(one, range)) ? 'lan' : 'routed';
}

/** Lower is better. IPv4 comes first, because only there can the kernel split the packets of a VXLAN. */
function rankOf({ kind, address }: ReportedPath): number {
  return 2 * PATH_KINDS.indexOf(kind) + Number(familyOf(address) === 'ipv6');
}

async function acceptsConnection(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port });
  return await once(socket, 'connect', { signal: AbortSignal.timeout(ANSWER_MS) })
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}

/** The paths of one host. */
export class PathFinder {
  readonly #options: PathFinderOptions;
  readonly #watcher: Watcher<HostPaths>;
  /** The addresses and connections at the last look. */
  #seen = '';
  /** By host: its address on a LAN that a connection has proven. A later connection may take a VPN by chance. */
  readonly #lanAddresses = new Map<number, string>();

  constructor(options: PathFinderOptions) {
    this.#options = options;
    this.#watcher = new Watcher({
      inspect: () => this.#find(),
      report: options.onFound,
      onError: (error) => options.journal.log('warn', 'network.pathsUnknown', { message: describeError(error) }),
    });
  }

  /** Looks, if a connection or an address has changed. Never rejects. */
  update(): Promise<void> {
    return this.#watcher.observe();
  }

  /** Looks in any case, because a link has changed. Never rejects. */
  lookAgain(): Promise<void> {
    this.#seen = '';
    return this.#watcher.observe();
  }

  /** Ends the reports at once. */
  stop(): void {
    void this.#watcher.stop();
  }

  async #find(): Promise<HostPaths | undefined> {
    const { exec, chosenLink } = this.#options;
    const own = [...portsByAddress(this.#options.ownAddresses()).keys()];
    if (own.length === 0) return undefined;
    const hosts = this.#options.connected(PATHS_MAX);
    const seen = JSON.stringify([own, hosts]);
    if (seen === this.#seen) return undefined;
    this.#seen = seen;
    const links = await readLinks(exec);
    const addresses = hosts.flatMap((host) => [...portsByAddress(host.addresses).keys()]);
    const routes = await routesTo(exec, links, addresses);
    const peers = await Promise.all(hosts.map((host) => this.#pathTo(host, routes, own)));
    const tunnels = [...links].flatMap(([name, link]) =>
      (isTunnel(link) && linkNameSchema.safeParse(name).success ? (link.addr_info ?? []) : []).flatMap(
        // A guest's routed tap has an address without a subnet.
        ({ local = '', prefixlen }) =>
          own.includes(local) && !(link.linkinfo?.info_data?.['type'] === 'tap' && prefixlen === 32)
            ? { link: name, source: local, mtu: link.mtu ?? 0 }
            : [],
      ),
    );
    return {
      peers: peers.flatMap((path) => path ?? []),
      tunnels: tunnels.slice(0, TUNNELS_MAX),
      ...(chosenLink !== null && { chosenLink }),
    };
  }

  /**
   * Returns the best path that has a connection. A better one replaces it if the host answers there: through a VPN in
   * place of the internet, or with IPv4 on the same link.
   */
  async #pathTo(
    host: ConnectedHost,
    routes: ReadonlyMap<string, Route>,
    own: readonly string[],
  ): Promise<ReportedPath | undefined> {
    const { chosenLink, answers = acceptsConnection } = this.#options;
    const ports = portsByAddress(host.addresses);
    const candidates = [...ports.keys()]
      .flatMap((address): ReportedPath | [] => {
        const route = routes.get(address);
        if (route === undefined || !linkNameSchema.safeParse(route.link).success) return [];
        const { link, mtu } = route;
        if (route.isTunnel && (chosenLink ?? link) !== link) return [];
        // The other host accepts only announced addresses, and the route's own may be a temporary one.
        const source = [route.source, ...own].find((one) => own.includes(one) && familyOf(one) === familyOf(address));
        return source === undefined
          ? []
          : { hostId: host.id, address, kind: kindOf(address, route), link, source, mtu };
      })
      .sort((a, b) => rankOf(a) - rankOf(b));
    const remotes = portsByAddress(host.remotes);
    const proven = candidates.find(({ address }) => remotes.has(address));
    if (proven?.kind === 'lan') this.#lanAddresses.set(host.id, proven.address);
    const isKnown = ({ kind, link, address }: ReportedPath) =>
      kind === 'tunnel' || link === proven?.link || (kind === 'lan' && address === this.#lanAddresses.get(host.id));
    const better = candidates.filter((one) => (proven === undefined || rankOf(one) < rankOf(proven)) && isKnown(one));
    const answered = await Promise.all(better.map(({ address }) => answers(address, ports.get(address) ?? 0)));
    // Behind NAT, or with a temporary address, a host connects from none that it announces.
    const guessed = [...ports.keys()]
      .flatMap((address) => candidates.find((one) => one.address === address && one.kind !== 'tunnel') ?? [])
      .toSorted((a, b) => familyOf(a.address).localeCompare(familyOf(b.address)))[0];
    return better.find((_, at) => answered[at]) ?? proven ?? (guessed && { ...guessed, kind: 'routed' });
  }
}
