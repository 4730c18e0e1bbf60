/**
 * Sets up the networks that connect guests between hosts, with the kernel's own links and tables. They stay when n3xd
 * ends. If something removes them, such as a `nixos-rebuild switch`, the driver restores them.
 *
 * `keep` stores the wanted networks. `#sync` changes the host to match them, and reports the result. It starts
 * programs, so after an event of the kernel a cheap check (`#syncIfNeeded`) decides whether the sync can wait.
 */

import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { describeError } from '@n3x/core/base/errors';
import { LISTENERS_MAX, NETWORK_PROBLEMS_MAX } from '@n3x/core/model/host/host';
import { BLOCKED_NETWORKS_MAX } from '@n3x/core/model/network/bridge';
import type { NetworkProblem } from '@n3x/core/model/network/network-problem';
import { type Trunk, trunkProblem } from '@n3x/core/model/network/trunk';
import type { JournalPort } from '@n3x/core/ports/journal';
import {
  allNetworks,
  type HostNetwork,
  type HostNetworks,
  type NetworkFacts,
  type NetworkPort,
  NO_NETWORKS,
  needsNoNetworking,
  type ObservedNetwork,
  type Sighting,
} from '@n3x/core/ports/networks';
import { mkdir, readFile, rm, writeFile } from '../../base/disk.ts';
import { type Exec, exec } from '../../base/exec.ts';
import { exists } from '../../base/files.ts';
import { LINKS, NetlinkWatch, TABLES } from '../../base/netlink-watch.ts';
import { Watcher } from '../../base/watcher.ts';
import { announceGatewayToArrivals } from './arrivals.ts';
import { ClusterAddress } from './cluster-address.ts';
import { Firewall } from './firewall.ts';
import { endForwarding, linksToGuard, routedTaps, startForwarding, takeBackForwarding } from './forwarding.ts';
import { findIpv6Reach, startIpv6Routing } from './ipv6-routing.ts';
import { LanConnector } from './lan-connector.ts';
import { leftoverCommands, listBridges, withOwnAddresses } from './lan-links.ts';
import {
  type FoundLinks,
  findOverlappingAddress,
  foreignLink,
  forgetCommands,
  LINK_PREFIX,
  type LinkOwner,
  linkCommands,
  namesOf,
  parseLinks,
  peerCommands,
  removalCommands,
  strayCommands,
  tapCommands,
  trunkOf,
  vxlanSource,
} from './links.ts';
import { NameServer } from './name-server.ts';
import { ViewServers } from './name-views.ts';
import { keepNetworkdAway } from './networkd.ts';
import { PathTables } from './path-tables.ts';
import { batch, run } from './programs.ts';
import { tellResolved } from './resolved.ts';
import { keepRoutes } from './routes.ts';
import { keepShapes } from './shaping.ts';
import { readSightings } from './sightings.ts';
import { findSurroundings, type LinkAddress, type LinkSettings, linkAddresses } from './surroundings.ts';
import { markCommands } from './unmarked-links.ts';
import type { UserFilter } from './user-filter.ts';
import { switchRemovals } from './vlan-switch.ts';

/** Time in ms until a sync that threw is repeated. */
const RETRY_MS = 1_000;
/** Time in ms between two syncs while something changes or fails, and between two readings of the sightings. */
const SYNC_MS = 10_000;
/** A host on which nothing happens syncs this many times less often, for what gives no event. */
const REST_FACTOR = 5;
/** Lists all links. /sys is not used, because it shows the network namespace in which it was mounted. */
const LINKS_FILE = '/proc/self/net/dev';

/** How the driver is set up. */
export interface NetworkDriverOptions {
  /** Identifies this host for as long as it has its data directory. */
  readonly peerId: string;
  readonly journal: Pick<JournalPort, 'log'>;
  readonly onObserved: (networks: readonly ObservedNetwork[], facts: NetworkFacts) => void;
  /** Called when a sync finds that a link of the host has changed its MTU or its state. */
  readonly onLinksChanged?: () => void;
  /** The link that carries VLANs. */
  readonly trunk?: string | undefined;
  /** The host's cluster and storage networks, from which guests are kept. */
  readonly links?: LinkSettings;
  /** The ports that the configuration gives to n3xd. */
  readonly ownPorts?: () => readonly number[];
  /** Limits the guests with user networking. */
  readonly userFilter?: UserFilter | undefined;
  /** Whether the name server gets its own unit of systemd. */
  readonly hasUnits?: boolean;
  /** For the files of the name server. Everyone may read it. */
  readonly directory: string;
  readonly exec?: Exec;
  /** Time in ms between two syncs while something changes or fails. */
  readonly syncMs?: number;
  /** Kinds of links that guests may have; taps by default. */
  readonly guestKinds?: readonly string[];
}

/** What a host has after a sync. */
interface Synced {
  readonly observed: readonly ObservedNetwork[];
  readonly facts: NetworkFacts;
}

/** The `NetworkPort` of a real host. */
export class NetworkDriver implements NetworkPort {
  readonly #options: NetworkDriverOptions;
  readonly #exec: Exec;
  readonly #maker: LinkOwner;
  readonly #firewall: Firewall;
  readonly #pathTables: PathTables;
  /** The host's links with addresses at the last sync, each with its MTU and state. */
  #linkStates = '';
  readonly #lans: LanConnector;
  readonly #nameServer: NameServer;
  readonly #viewServers: ViewServers;
  readonly #virtualIp: ClusterAddress;
  /** The cluster's virtual IP, once this host has had it. It is none of the host's own addresses. */
  #virtualAddress = '';
  #wanted: HostNetworks | undefined;
  readonly #watcher = new Watcher({
    inspect: () => this.#update().finally(() => this.#scheduleCheck()),
    report: ({ observed, facts }) => this.#report(observed, facts),
    onError: (error) => this.#options.journal.log('error', 'network.lookFailed', { error: describeError(error) }),
  });
  /** Whether the next turn of the watcher is for more than new names or a start, and whether it is for a start. */
  #needsSync = true;
  #hasStarted = false;
  /** The links that the last sync has found, and the networks of its name server. Undefined if it did not get that far. */
  #connected: { readonly found: FoundLinks; readonly named: HostNetworks['networks'] } | undefined;
  /** Whether the last sync has met a problem. */
  #hasProblem = false;
  #timer: NodeJS.Timeout | undefined;
  #linkEvents: NetlinkWatch | undefined;
  #tableEvents: NetlinkWatch | undefined;
  /** Whether something has happened since the last sync began, or that sync has met a problem. */
  #isStirred = false;
  /** Whether an event has come since the last check or sync began. */
  #hasEvent = false;
  /** When the last sync ended. Negative infinity during a sync, and after one that threw. */
  #syncedAtMs = 0;
  /** The names of n3x's links and of the guests' taps at the last sync, joined into one text. */
  #syncedLinkNames = '';
  /** The host's own bridges, and the names of the links at the time when they were listed. */
  #bridges: { readonly links: string; readonly names: string[] } | undefined;
  /** The addresses that guests on the host's own bridges were seen with. */
  #sightings: readonly Sighting[] = [];
  /** The last failure of the main name server, and of those of the views. */
  readonly #nameProblems = new Map<object, string>();
  /** The error of the last sync that affected all networks. Empty if there was none. */
  #failure = '';
  /** Whether this n3xd has looked for what an older one has left. */
  #hasSynced = false;
  #observed: readonly ObservedNetwork[] = [];
  #facts: NetworkFacts = {};

  constructor(options: NetworkDriverOptions) {
    this.#options = options;
    this.#exec = options.exec ?? exec;
    this.#virtualIp = new ClusterAddress(this.#exec, options.journal);
    this.#nameServer = new NameServer(join(options.directory, 'names'), this.#exec, options.hasUnits === true, () =>
      this.#onEvent(),
    );
    this.#viewServers = new ViewServers(join(options.directory, 'views'), this.#exec, options.hasUnits === true, () =>
      this.#onEvent(),
    );
    this.#firewall = new Firewall(this.#exec, options.directory);
    this.#pathTables = new PathTables(this.#exec, options.directory);
    if (options.userFilter !== undefined) options.userFilter.onChange = () => void this.observe();
    const digest = createHash('sha256').update(options.peerId).digest('hex');
    const mac = ['02', '6e', '33', digest.slice(0, 2), digest.slice(2, 4), digest.slice(4, 6)].join(':');
    const { guestKinds } = options;
    this.#maker = { mark: `n3x:${options.peerId}`, mac, ...(guestKinds === undefined ? {} : { guestKinds }) };
    this.#lans = new LanConnector({
      exec: this.#exec,
      maker: this.#maker,
      journal: options.journal,
      changeTaps: (commands, program) => this.#changeTaps(commands, program),
    });
  }

  keep(networks: HostNetworks, cause?: 'start' | 'state'): void {
    announceGatewayToArrivals(this.#exec, this.#wanted ?? NO_NETWORKS, networks).catch((error) =>
      this.#options.journal.log('warn', 'network.notAnnounced', { message: describeError(error) }),
    );
    if (cause === 'start') this.#hasStarted = true;
    if (cause === undefined || !differsOnlyInNames(this.#wanted, networks)) this.#needsSync = true;
    this.#wanted = networks;
    void this.#watcher.observe();
  }

  /** Resolves after a sync, which connects new taps. */
  observe(): Promise<void> {
    this.#needsSync = true;
    return this.#watcher.observe();
  }

  assignAddress(address: string, untilMs: number): void {
    this.#virtualAddress = address;
    void this.#virtualIp.assignAddress(address, untilMs);
  }

  /** Why guests cannot use this network; empty if they can. */
  problemOf(network: string): string {
    return this.#observed.find(({ name }) => name === network)?.problem ?? 'n3xd has not created its interfaces yet';
  }

  /**
   * Syncs the host, and returns why the networks in `names` are not as in `expected`. Returns an empty string if they
   * are, which includes networks that are absent as expected. Returns undefined if there is no result yet: the driver's
   * wanted state for them differs from `expected`, or no sync has finished.
   */
  async outcome(expected: HostNetworks, names: readonly string[]): Promise<string | undefined> {
    const named = (wanted: HostNetworks) => allNetworks(wanted).filter(({ name }) => names.includes(name));
    if (this.#wanted === undefined || !isDeepStrictEqual(named(this.#wanted), named(expected))) return undefined;
    await this.observe();
    if (!Number.isFinite(this.#syncedAtMs)) return undefined;
    const problems = named(expected).flatMap(({ name, guests }) => [
      this.problemOf(name),
      guests.length > 0 ? this.#facts.shaping : '',
    ]);
    return problems.find(Boolean) ?? this.#failure;
  }

  /** Stops syncing. The host keeps its networks. */
  async close(): Promise<void> {
    this.#wanted = undefined;
    await this.observe();
    clearTimeout(this.#timer);
    this.#linkEvents?.close();
    this.#tableEvents?.close();
    this.#linkEvents = undefined;
    this.#tableEvents = undefined;
  }

  /** Removes all networks from the host, then stops syncing. */
  async remove(): Promise<void> {
    this.#wanted = NO_NETWORKS;
    await this.observe();
    await this.close();
  }

  /**
   * Syncs, unless only the names are new. The name of a set changes on all hosts whenever one of its VMs becomes ready or
   * stops. A host with a problem syncs, and so does one whose sightings are due at regular times.
   */
  async #update(): Promise<Synced | undefined> {
    const wanted = this.#wanted;
    const last = this.#connected;
    const hasStarted = this.#hasStarted;
    this.#hasStarted = false;
    if (this.#needsSync || wanted === undefined || last === undefined || !this.#isCalm) return await this.#sync();
    // The event of a new tap may come before the end of its start, and has then led to a sync already.
    if (hasStarted && !(await this.#hasNoNewTap(wanted, last.found).catch(() => false))) return await this.#sync();
    await this.#serveNames(this.#nameServer, () => this.#nameServer.keep({ ...wanted, networks: last.named }));
    return this.#isCalm ? undefined : await this.#sync();
  }

  get #isCalm(): boolean {
    return !this.#hasProblem && this.#sightings.length === 0 && !this.#nameProblems.get(this.#nameServer);
  }

  /** Whether the last sync has found and connected each tap that exists now. A tap that was made anew has another index. */
  async #hasNoNewTap(wanted: HostNetworks, found: FoundLinks): Promise<boolean> {
    if ((await linkNames(wanted)) !== this.#syncedLinkNames) return false;
    const taps = tapNames(wanted);
    const lines = (await run(this.#exec, ['ip', '-oneline', 'link', 'show'])).matchAll(/^(\d+): ([^:@]+).*/gm);
    return lines.every(
      ([line, index, name = '']) =>
        !taps.has(name) || (found.links.get(name)?.ifindex === Number(index) && line.includes(' master ')),
    );
  }

  /** Brings the host to the wanted networks, and returns what it then has. */
  async #sync(): Promise<Synced | undefined> {
    this.#needsSync = false;
    this.#connected = undefined;
    const wanted = this.#wanted;
    if (wanted === undefined) return undefined;
    this.#watchKernel(wanted);
    this.#isStirred = false;
    this.#hasEvent = false;
    this.#syncedAtMs = Number.NEGATIVE_INFINITY;
    // Read first, so that a link which comes meanwhile leads to another sync.
    this.#syncedLinkNames = await linkNames(wanted);
    const bridges = await this.#ownBridges();
    // Read once, because that takes longer with each tap.
    const addresses = linkAddresses();
    const listeners = this.#findListeners(addresses);
    const firewall = (await this.#options.userFilter?.keep(wanted))?.slice(0, 256);
    const observed = await this.#syncAndCollectProblems(wanted, addresses);
    this.#observed = observed;
    this.#syncedAtMs = performance.now();
    const networkProblems = this.#listProblems(wanted, observed);
    const problems = [
      this.#failure,
      firewall,
      this.#facts.firewall,
      this.#facts.shaping,
      ...this.#nameProblems.values(),
    ];
    this.#hasProblem = problems.some(Boolean) || observed.some(({ problem }) => problem !== '');
    if (this.#hasProblem) this.#isStirred = true;
    return {
      observed,
      facts: {
        ...this.#facts,
        ...(bridges && { bridges }),
        ...(firewall && { firewall }),
        ...(networkProblems.length > 0 && { networkProblems }),
        listeners,
      },
    };
  }

  /** The fact `networkProblems`. Blocked VLANs have their own. */
  #listProblems(wanted: HostNetworks, observed: readonly ObservedNetwork[]): NetworkProblem[] {
    const blocked = new Set(this.#facts.blockedNetworks?.map(({ network }) => network));
    const ofNames =
      wanted.networks.length + (wanted.standIns?.length ?? 0) === 0
        ? undefined
        : [...this.#nameProblems.values()].find(Boolean);
    return [
      ...(ofNames === undefined ? [] : [{ message: `its name server for guests fails: ${ofNames}`.slice(0, 512) }]),
      ...observed
        .filter(({ name, problem }) => problem !== '' && !blocked.has(name))
        .map(({ name, problem }) => ({ network: name, message: problem })),
    ].slice(0, NETWORK_PROBLEMS_MAX);
  }

  #findListeners(all: readonly LinkAddress[]): NonNullable<NetworkFacts['listeners']> {
    const addresses = all.flatMap(({ address }) => (address === this.#virtualAddress ? [] : address));
    const ports = this.#options.ownPorts?.() ?? [];
    return { addresses: addresses.slice(0, LISTENERS_MAX), ports: ports.slice(0, LISTENERS_MAX) };
  }

  #watchKernel(wanted: HostNetworks): void {
    this.#linkEvents ??= new NetlinkWatch(LINKS, () => this.#onEvent());
    if (!needsNoNetworking(wanted) || wanted.tunnelPeers !== undefined || this.#options.userFilter?.isInUse === true) {
      this.#tableEvents ??= new NetlinkWatch(TABLES, () => this.#onEvent());
    } else {
      this.#tableEvents?.close();
      this.#tableEvents = undefined;
    }
  }

  #onEvent(): void {
    this.#isStirred = true;
    this.#hasEvent = true;
    this.#scheduleCheck();
  }

  /** Time in ms until the next sync, unless a check finds that it cannot wait. */
  get #untilSyncMs(): number {
    const pauseMs = (this.#options.syncMs ?? SYNC_MS) * (this.#isStirred ? 1 : REST_FACTOR);
    return this.#syncedAtMs + pauseMs - performance.now();
  }

  #scheduleCheck(): void {
    clearTimeout(this.#timer);
    if (this.#wanted === undefined) return;
    const untilSightingsMs = this.#sightings.length > 0 ? (this.#options.syncMs ?? SYNC_MS) : Number.POSITIVE_INFINITY;
    const waitMs = this.#hasEvent ? 0 : Math.max(0, Math.min(this.#untilSyncMs, untilSightingsMs));
    const check = () => this.#syncIfNeeded().catch(() => this.observe());
    this.#timer = setTimeout(check, Number.isFinite(this.#syncedAtMs) ? waitMs : RETRY_MS).unref();
  }

  /**
   * Lists the host's own bridges. The list is cached, so a program starts only when a link has appeared or disappeared.
   */
  async #ownBridges(): Promise<string[] | undefined> {
    const links = await otherLinkNames();
    if (this.#bridges?.links === links) return this.#bridges.names;
    const names = await listBridges(this.#exec);
    // After a failure, the last list stays and the next sync tries again.
    if (names !== undefined) this.#bridges = { links, names };
    return this.#bridges?.names;
  }

  #report(observed: readonly ObservedNetwork[], facts: NetworkFacts): void {
    for (const { name, problem } of observed) {
      if (problem !== '') this.#options.journal.log('warn', 'network.failed', { network: name, message: problem });
    }
    this.#options.onObserved(observed, facts);
  }

  /** Syncs when it is time, when a link has come or gone, and when guests have lost their rules or got new addresses. */
  async #syncIfNeeded(): Promise<void> {
    const wanted = this.#wanted;
    // The end of a sync schedules the next check.
    if (wanted === undefined || this.#watcher.isInspecting) return;
    const hadEvent = this.#hasEvent;
    this.#hasEvent = false;
    if (this.#untilSyncMs <= 0 || (await (hadEvent ? this.#isUrgent(wanted) : this.#hasNewSightings())))
      void this.observe();
    else if (!this.#watcher.isInspecting) this.#scheduleCheck();
  }

  async #isUrgent(wanted: HostNetworks): Promise<boolean> {
    if ((await linkNames(wanted)) !== this.#syncedLinkNames) return true;
    const hasRules = allNetworks(wanted).some(({ allowed, guests }) => allowed !== undefined && guests.length > 0);
    return hasRules && (await this.#firewall.isLost());
  }

  /** The kernel notes sightings without an event. */
  async #hasNewSightings(): Promise<boolean> {
    const known = this.#sightings;
    const taps = known.map(({ tap }) => tap);
    return !isDeepStrictEqual(await readSightings(this.#exec, taps), known);
  }

  async #syncAndCollectProblems(wanted: HostNetworks, addresses: LinkAddress[]): Promise<readonly ObservedNetwork[]> {
    const problems = new Map<string, string>();
    let failure = '';
    try {
      this.#facts = await this.#syncKernel(wanted, addresses, problems);
    } catch (error) {
      failure = describeError(error);
    }
    this.#failure = failure.slice(0, 512);
    if (failure !== '' && wanted.clusterPorts !== undefined) {
      const firewall = `it cannot forward the ports of the cluster's virtual IP: ${failure}`.slice(0, 256);
      this.#facts = { ...this.#facts, firewall };
    }
    return allNetworks(wanted).map(({ name, createdIndex, guests }) => {
      const sightings = this.#sightings.filter(({ tap }) => guests.some((guest) => guest.tap === tap));
      const problem = (problems.get(name) ?? failure).slice(0, 512);
      return { name, createdIndex, problem, ...(sightings.length === 0 ? {} : { sightings }) };
    });
  }

  /**
   * Changes the kernel's links and tables where they differ, and adds the problems of single networks to `problems`.
   * Rejects with a problem that affects all networks.
   */
  async #syncKernel(all: HostNetworks, addresses: LinkAddress[], problems: Map<string, string>): Promise<NetworkFacts> {
    // First, so that nothing is sent to a peer before it is kept in its VPN.
    await this.#pathTables.keep(all);
    const trunkName = this.#options.trunk;
    // Tables can exist without links. This file tells the next n3xd that they are its own.
    const tablesFile = join(this.#options.directory, 'has-tables');
    const hasTables = await exists(tablesFile);
    const isIdle = needsNoNetworking(all) && !hasTables && !this.#syncedLinkNames.includes(LINK_PREFIX);
    if (isIdle && trunkName === undefined) return {};
    const before = await this.#readMarkedLinks();
    this.#noticeLinks(before);
    const trunk = trunkName === undefined ? undefined : trunkOf(before, trunkName, this.#maker);
    const facts: NetworkFacts = trunk === undefined ? {} : { trunk };
    if (isIdle) return facts;
    this.#facts = { ...this.#facts, ...facts };
    // Networks that this host must not set up, because their subnet would cut off one of its other links.
    const unsafe = new Set<HostNetwork>();
    for (const network of all.networks) {
      const overlap = findOverlappingAddress(before, network);
      if (overlap === undefined) continue;
      problems.set(network.name, `its subnet overlaps ${overlap}`);
      // Running guests keep their network, unless the host needs that subnet for its cluster.
      const isUsed = network.guests.some(({ tap }) => before.links.get(tap)?.master === namesOf(network).bridge);
      if (!isUsed || overlap.startsWith(`${all.local}/`)) unsafe.add(network);
    }
    const wanted = { ...all, networks: all.networks.filter((network) => !unsafe.has(network)) };
    await this.#changeTaps([
      ...strayCommands(before, wanted, this.#maker),
      ...leftoverCommands(before, wanted, this.#maker),
    ]);
    const lans = wanted.lans?.map((lan) => withOwnAddresses(before, lan)) ?? [];
    await batch(
      this.#exec,
      ['ip'],
      [...removalCommands(before, wanted, this.#maker), ...switchRemovals(before, lans, this.#maker)],
    );
    if (!this.#hasSynced && (await takeBackForwarding(this.#exec, before, wanted)))
      this.#options.journal.log('info', 'network.forwardsOnlyForGuests', {});
    this.#hasSynced = true;
    const guardedLinks = await linksToGuard(before, wanted);
    await endForwarding(before, guardedLinks);
    // A view's server must listen before the tables lead to it.
    await this.#serveNames(this.#viewServers, () => this.#viewServers.serve(wanted));
    const surroundings = await findSurroundings(this.#options.links ?? { cluster: null, storage: null }, addresses);
    const situation = { surroundings, guardedLinks, routedTaps: routedTaps(before), ipv6Reach: await findIpv6Reach() };
    const firewall = await this.#firewall.keep({ ...wanted, lans }, situation);
    await this.#viewServers.prune(wanted);
    if (firewall !== undefined) facts.firewall = firewall.slice(0, 256);
    if (needsNoNetworking(wanted)) await rm(tablesFile, { force: true });
    else if (!hasTables && (wanted.lans ?? wanted.clusterPorts ?? wanted.standIns) !== undefined) {
      await mkdir(this.#options.directory, { recursive: true, mode: 0o755 });
      await writeFile(tablesFile, '');
    }
    if (allNetworks(wanted).length > 0) await keepNetworkdAway(this.#exec);
    if (wanted.networks.length === 0 && wanted.standIns === undefined) await this.#nameServer.stop();
    else await this.#connectAll(before, wanted, trunk, problems);
    await startForwarding(wanted, guardedLinks);
    await startIpv6Routing(wanted);
    const blocked = await this.#lans.connect(before, lans, problems);
    if (blocked.length > 0) facts.blockedNetworks = blocked.slice(0, BLOCKED_NETWORKS_MAX);
    const taps = lans.flatMap(({ guests }) => guests.map(({ tap }) => tap)).filter((tap) => before.links.has(tap));
    this.#sightings = await readSightings(this.#exec, taps);
    const shaping = await keepShapes(this.#exec, before, wanted, this.#maker);
    if (shaping !== undefined) facts.shaping = shaping.slice(0, 256);
    return facts;
  }

  /** Sets up the links, routes and name server of the networks that have their own bridge (all except LANs). */
  async #connectAll(
    before: FoundLinks,
    wanted: HostNetworks,
    trunk: Trunk | undefined,
    problems: Map<string, string>,
  ): Promise<void> {
    const { networks, local, peers } = wanted;
    let isChanged = false;
    const connected: HostNetwork[] = [];
    for (const network of networks) {
      const { name, carrier, mtu } = network;
      const trunkFault = carrier.kind === 'vlan' ? trunkProblem(trunk, carrier.id, mtu) : undefined;
      if (trunkFault !== undefined) problems.set(name, `${trunkFault.why}: ${trunkFault.wayOut}`);
      // The uplink runs over the host's address for a VXLAN, and over the trunk for a VLAN. Without a usable trunk
      // there is no uplink, but running guests still reach each other and their host.
      const over = carrier.kind === 'vxlan' ? vxlanSource(wanted) : trunkFault === undefined ? trunk?.name : undefined;
      try {
        if (await this.#connect(before, network, over)) isChanged = true;
        connected.push(network);
      } catch (error) {
        const missingModuleText = `its kernel lacks the module ${carrier.kind === 'vlan' ? '8021q' : 'vxlan'}: load it, or run the VMs on other hosts`;
        problems.set(name, describeError(error).replace(/.*Unknown device type.*/, missingModuleText));
      }
    }
    const after = isChanged ? await this.#readLinks() : before;
    const vxlans = local === undefined ? [] : connected.filter(({ carrier }) => carrier.kind === 'vxlan');
    await batch(
      this.#exec,
      ['bridge'],
      vxlans.flatMap((network) => peerCommands(after, network, peers)),
    );
    await this.#changeTaps(
      vxlans.flatMap((network) => forgetCommands(after, network, peers)),
      'bridge',
    );
    await keepRoutes(this.#exec, connected);
    const named = [...networks, ...(wanted.standIns ?? [])];
    await this.#serveNames(this.#nameServer, () => this.#nameServer.keep({ ...wanted, networks: named }));
    this.#connected = { found: before, named };
    await tellResolved(this.#exec, wanted, after);
  }

  /** Gives the host one network. Returns whether its own links have changed. */
  async #connect(found: FoundLinks, network: HostNetwork, over: string | undefined): Promise<boolean> {
    const foreign = foreignLink(found, network, this.#maker);
    if (foreign !== undefined)
      throw new Error(`there is an interface ${foreign} that n3xd did not create: rename or delete it`);
    const commands = linkCommands(found, network, over, this.#maker);
    await batch(this.#exec, ['ip'], commands);
    await this.#changeTaps(tapCommands(found, network, this.#maker));
    return commands.length > 0;
  }

  /** Runs commands for taps, and only logs a failure: a tap may be gone by now, and the next sync tries again. */
  async #changeTaps(commands: readonly string[], program = 'ip'): Promise<void> {
    await batch(this.#exec, [program, '-force'], commands).catch((error) =>
      this.#options.journal.log('debug', 'network.tapUnchanged', { message: describeError(error) }),
    );
  }

  /** Updates a name server. A failure keeps no guest from starting, because guests can work without DNS. */
  async #serveNames(server: object, update: () => Promise<void>): Promise<void> {
    const message = await update().then(() => '', describeError);
    if (message !== '' && message !== this.#nameProblems.get(server)) {
      this.#options.journal.log('warn', 'network.noNames', { message });
    }
    this.#nameProblems.set(server, message);
  }

  /** Reads the links, after marking those that an interrupted sync has left. */
  async #readMarkedLinks(): Promise<FoundLinks> {
    const found = await this.#readLinks();
    const commands = markCommands(found, this.#maker);
    await batch(this.#exec, ['ip'], commands);
    return commands.length === 0 ? found : this.#readLinks();
  }

  #noticeLinks({ links }: FoundLinks): void {
    const states = [...links]
      .filter(
        ([name, { addr_info = [] }]) =>
          !name.startsWith(LINK_PREFIX) && addr_info.some(({ scope }) => scope === 'global'),
      )
      .map(([name, { mtu, flags }]) => `${name} ${mtu} ${flags}`)
      .join();
    if (states !== this.#linkStates) this.#options.onLinksChanged?.();
    this.#linkStates = states;
  }

  async #readLinks(): Promise<FoundLinks> {
    const links = await run(this.#exec, ['ip', '-json', '-details', 'address', 'show']);
    return parseLinks(links, await run(this.#exec, ['bridge', '-json', 'fdb', 'show']));
  }
}

/** Whether all is the same, apart from what only the main name server reads. Views have servers and rules of their own. */
function differsOnlyInNames(before: HostNetworks | undefined, now: HostNetworks): boolean {
  const none = { names: [], shortNames: [] };
  return now.views === undefined && isDeepStrictEqual({ ...before, ...none }, { ...now, ...none });
}

/** Names of all links of this host. It starts no program. */
export async function allLinkNames(): Promise<string[]> {
  return (await readFile(LINKS_FILE, 'utf8')).match(/[^\s:]+(?=:)/g) ?? [];
}

/** Names of the links that n3xd has not made, as text. */
async function otherLinkNames(): Promise<string> {
  return (await allLinkNames()).filter((name) => !name.startsWith(LINK_PREFIX)).join();
}

function tapNames(wanted: HostNetworks): Set<string> {
  return new Set(allNetworks(wanted).flatMap(({ guests }) => guests.map(({ tap }) => tap)));
}

/** Names of the taps and links of networks, as text that changes with them. */
async function linkNames(wanted: HostNetworks): Promise<string> {
  const taps = tapNames(wanted);
  return (await allLinkNames()).filter((name) => name.startsWith(LINK_PREFIX) || taps.has(name)).join();
}
