/**
 * The `NeedsPort` of a real host. It looks again after each order, and whenever the kernel reports a change of a link, an
 * address or a route. Files and the firewall have no such events, so it also looks now and then. Without needs it does nothing.
 */

import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { Connections, FoundNeeds, HostFirewall, NeedsOrder, NeedsPort } from '@n3x/core/ports/needs';
import { type Exec, exec } from '../../base/exec.ts';
import { Watcher } from '../../base/watcher.ts';
import { CARRIED_MARK } from '../network/links.ts';
import { Connector } from './connector.ts';
import { findNamedBridges, findOverrides, findPaths } from './host-files.ts';
import { readFirewall } from './host-firewall.ts';
import { hostLinksOf, readKernel } from './host-links.ts';

/** Time in ms until the next look: while something is missing or fails, and otherwise. */
const WAITING_MS = 5_000;
const RESTING_MS = 60_000;
/** Time in ms for which events are gathered. */
const GATHER_MS = 30;
const MONITOR_MS = 24 * 3_600_000;
const UNIT_DIRECTORIES = ['/etc/systemd/system', '/run/systemd/system'];

const NO_LINKS: FoundLinks = { links: [], routes: [], neighbours: [], problems: {}, cables: [] };
const NO_FIREWALL: HostFirewall = { nat: [], filters: false };
const NO_CONNECTIONS: Connections = {
  local: undefined,
  plugs: [],
  bridges: [],
  cables: [],
  altnames: [],
  peers: [],
  hostIds: [],
  hostId: 0,
};

type FoundLinks = Omit<FoundNeeds, 'tokens' | 'paths' | 'overrides' | keyof HostFirewall>;

export interface NeedsDriverOptions {
  /** Identifies this host for as long as it has its data directory. */
  readonly peerId: string;
  readonly journal: Pick<JournalPort, 'log'>;
  /** That of n3xd's socket. */
  readonly directory: string;
  /** microvm.nix's. */
  readonly stateDir: string;
  readonly onObserved: (found: FoundNeeds) => void;
  readonly exec?: Exec;
}

export class NeedsDriver implements NeedsPort {
  readonly #options: NeedsDriverOptions;
  readonly #exec: Exec;
  readonly #mark: string;
  readonly #connector: Connector;
  readonly #watcher = new Watcher<FoundNeeds>({
    inspect: () => this.#inspect(),
    report: (found) => this.#options.onObserved(found),
    onError: (error) => this.#options.journal.log('error', 'needs.lookFailed', { error: describeError(error) }),
  });
  #order: NeedsOrder | undefined;
  /** The files have a look of their own, so that a path on a hanging disk leaves running guests their networks. */
  #paths: Promise<FoundNeeds['paths']> | undefined;
  #monitor: AbortController | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isGathering = false;
  /** What need not be read at the next look. An event outdates the links, and an order or {@link RESTING_MS} outdates all. */
  #known: { links?: FoundLinks | undefined; firewall?: HostFirewall; readonly untilMs: number } = { untilMs: 0 };

  constructor(options: NeedsDriverOptions) {
    this.#options = options;
    this.#exec = options.exec ?? exec;
    this.#mark = CARRIED_MARK + options.peerId;
    this.#connector = new Connector({ ...options, exec: this.#exec, mark: this.#mark });
  }

  keep(order: NeedsOrder): void {
    this.#order = order;
    this.#known = { untilMs: 0 };
    void this.#watcher.observe();
  }

  /** Resolves after a look, which connects new taps. */
  observe(): Promise<void> {
    this.#known = { ...this.#known, links: undefined };
    return this.#watcher.observe();
  }

  /** Stops looking. The host keeps its links. */
  async close(): Promise<void> {
    await this.#watcher.stop();
    clearTimeout(this.#timer);
    this.#monitor?.abort();
  }

  /** Removes all that it has made, and stops looking. */
  async remove(): Promise<void> {
    await this.close();
    if (await this.#connector.hasTraces()) await this.#connector.keep(await readKernel(this.#exec), NO_CONNECTIONS);
  }

  async #inspect(): Promise<FoundNeeds | undefined> {
    const order = this.#order;
    if (order === undefined) return undefined;
    this.#watchLinks(order.watchesLinks);
    // A look that fails is repeated.
    this.#lookAgain(WAITING_MS);
    if (performance.now() >= this.#known.untilMs) this.#known = { untilMs: performance.now() + RESTING_MS };
    const known = this.#known;
    const network = known.links ?? (await this.#keepLinks(order));
    if (Object.keys(network.problems).length === 0) known.links = network;
    known.firewall ??= order.watchesLinks ? await readFirewall(this.#exec, network.links) : NO_FIREWALL;
    const paths = await this.#findPaths(order);
    const overrides = await findOverrides(UNIT_DIRECTORIES, order);
    const namedBridges = await findNamedBridges(this.#options.stateDir, order);
    const isWaiting = Object.values(paths).some((one) => one !== 'filled') || Object.keys(network.problems).length > 0;
    const isNeeded = order.watchesLinks || order.paths.length + order.units.length > 0;
    this.#lookAgain(isWaiting ? WAITING_MS : isNeeded ? RESTING_MS : undefined);
    return { tokens: order.tokens, ...network, ...known.firewall, paths, overrides, namedBridges };
  }

  /** A path that does not answer in time counts as missing. */
  async #findPaths({ paths }: NeedsOrder): Promise<FoundNeeds['paths']> {
    this.#paths ??= findPaths(paths).finally(() => (this.#paths = undefined));
    const { promise: late, resolve } = Promise.withResolvers<undefined>();
    const timer = setTimeout(() => resolve(undefined), WAITING_MS);
    const found = await Promise.race([this.#paths, late]);
    clearTimeout(timer);
    return Object.fromEntries(paths.map((path) => [path, found?.[path] ?? 'missing']));
  }

  async #keepLinks(order: NeedsOrder): Promise<FoundLinks> {
    const { connections, watchesLinks } = order;
    if (!watchesLinks && (connections === undefined || !(await this.#connector.hasTraces()))) return NO_LINKS;
    const before = await readKernel(this.#exec);
    const { kernel, problems } =
      connections === undefined ? { kernel: before, problems: {} } : await this.#connector.keep(before, connections);
    const cables = [...kernel.links].flatMap(([name, { ifalias }]) => (ifalias === this.#mark ? name : []));
    return { ...(await hostLinksOf(kernel, order, this.#mark)), problems, cables };
  }

  #lookAgain(ms: number | undefined): void {
    clearTimeout(this.#timer);
    if (ms !== undefined && !this.#watcher.isStopped)
      this.#timer = setTimeout(() => void this.#watcher.observe(), ms).unref();
  }

  /** A monitor that has ended is started again by the next look. */
  #watchLinks(isWanted: boolean): void {
    if (!isWanted) this.#monitor?.abort();
    if (!isWanted || this.#monitor !== undefined) return;
    const monitor = new AbortController();
    this.#monitor = monitor;
    const onOutput = (): void => {
      if (this.#isGathering) return;
      this.#isGathering = true;
      setTimeout(() => {
        this.#isGathering = false;
        void this.observe();
      }, GATHER_MS).unref();
    };
    const command = [
      'setpriv',
      '--pdeathsig',
      'KILL',
      'ip',
      '-oneline',
      'monitor',
      'link',
      'address',
      'route',
    ] as const;
    void this.#exec(command, { timeoutMs: MONITOR_MS, keepBytes: 1, signal: monitor.signal, onOutput }).then(() => {
      this.#monitor = undefined;
    });
  }
}
