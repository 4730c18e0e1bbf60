/**
 * Implements the netboot port: builds boot images, runs the HTTP server and the DHCP proxy, and answers installers
 * through its desk (`desk.ts`). Only a host with `netboot.interface` loads this folder.
 */
import type { Server } from 'node:http';
import { networkInterfaces } from 'node:os';
import { dirname } from 'node:path';
import type { Discovered } from '@n3x/core/api/netboot-routes';
import { describeError } from '@n3x/core/base/errors';
import type { NetbootAction, NetbootOutcome, NetbootPort } from '@n3x/core/ports/netboot';
import { DriverFailure } from '../base/failure.ts';
import { endStrayBuilds } from '../nix/nix-calls.ts';
import { serveInstallers } from '../transport/installer-link.ts';
import { NetbootBuilds } from './builds.ts';
import { Desk } from './desk.ts';
import type { BootServerHost } from './host.ts';
import { startBootHttp } from './http.ts';
import { type ProxyDhcp, proxyOptions, startProxyDhcp } from './proxy-dhcp.ts';

/** A boot server, for as long as its host is a member. */
export class BootServer implements NetbootPort {
  readonly builds: NetbootBuilds;
  readonly #host: BootServerHost;
  readonly #desk: Desk;
  readonly #running = new Map<number, { readonly end: AbortController; readonly done: Promise<void> }>();
  #closeDesk: (() => Promise<void>) | undefined;
  #address: string | undefined;
  #http: Server | undefined;
  #proxy: ProxyDhcp | undefined;

  private constructor(host: BootServerHost) {
    this.#host = host;
    this.#desk = new Desk(host);
    this.builds = new NetbootBuilds(host);
  }

  /** Creates the server, and kills the builds that an earlier n3xd left running. */
  static async create(host: BootServerHost): Promise<BootServer> {
    const server = new BootServer(host);
    await endStrayBuilds(dirname(server.builds.directory));
    return server;
  }

  /** Starts to accept reports from installers. An installer booted from a USB stick may connect at any time. */
  async start(): Promise<void> {
    this.#closeDesk = await serveInstallers(this.#host.node, this.#desk);
  }

  /** The machines whose installers have reported recently. */
  machines(): Discovered[] {
    return this.#desk.sightings.list(performance.now());
  }

  perform(token: number, action: NetbootAction): void {
    const controller = new AbortController();
    const done = (action.type === 'serve' ? this.#serve(action) : this.builds.build(action, controller.signal))
      .catch((error: unknown): NetbootOutcome => {
        const retriable = !(error instanceof DriverFailure) || error.retriable || controller.signal.aborted;
        return { type: 'failure', message: describeError(error), retriable };
      })
      .then((outcome) => {
        this.#running.delete(token);
        this.#host.deliver({ type: 'netbootDone', token, outcome });
      });
    this.#running.set(token, { end: controller, done });
  }

  cancel(token: number): void {
    this.#running.get(token)?.end.abort();
  }

  /** Ends builds and servers. The host's loop must have stopped, so that no new action arrives. */
  async stop(): Promise<void> {
    for (const token of this.#running.keys()) this.cancel(token);
    await Promise.all([...this.#running.values()].map(({ done }) => done));
    await this.#closeDesk?.();
    await this.#resetListeners(undefined);
  }

  /**
   * Starts or stops the HTTP server and the DHCP proxy. If `roots`, the names of GC roots, is given, it keeps only
   * those builds.
   */
  async #serve({ isOn, roots }: NetbootAction & { type: 'serve' }): Promise<NetbootOutcome> {
    const { config } = this.#host;
    const missing = roots && (await this.builds.keep(roots));
    const address = isOn
      ? networkInterfaces()[config.interface]?.find(({ family }) => family === 'IPv4')?.address
      : undefined;
    if (address !== this.#address) await this.#resetListeners(address);
    if (!isOn) return { type: 'serve', url: undefined, missing };
    if (address === undefined) throw new Error(`${config.interface} has no IPv4 address: check netboot.interface`);
    const url = `http://${address}:${config.port}`;
    this.#http ??= await startBootHttp(this.#host, address);
    if (this.#proxy?.isRunning() !== true) this.#proxy = await startProxyDhcp(proxyOptions(config, address, url));
    return { type: 'serve', url, missing };
  }

  /** Stops the HTTP server and the DHCP proxy, and records the address for their next start. */
  async #resetListeners(address: string | undefined): Promise<void> {
    await this.#proxy?.stop();
    this.#http?.close().closeAllConnections();
    this.#address = address;
    this.#proxy = undefined;
    this.#http = undefined;
  }
}
