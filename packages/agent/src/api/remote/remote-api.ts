/** Runs the remote API (HTTP over TLS) of one host. While it is off, it has no timer and loads no further code. */
import { isDeepStrictEqual } from 'node:util';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { HostFacts } from '@n3x/core/model/host/host';
import type { AgentConfig } from '../../config/config.ts';
import { type HostSituation, ownNames } from '../../http/own-names.ts';
import type { Listeners, RemoteHost } from './listeners.ts';

/** Time in ms between two polls of the host's role, addresses and certificate files. */
const POLL_MS = 2_000;

/**
 * Collects what the remote API depends on: the host's configuration, addresses and role. `view` is undefined while the
 * host has no cluster.
 */
export function situationOf(
  { name, remote, settings }: AgentConfig,
  addresses: readonly string[],
  view: { readonly state: ClusterState; readonly hostId: number } | undefined,
): HostSituation {
  const roleInCluster = view?.state.host(view.hostId)?.settings.role;
  const roleUnlessAgent = roleInCluster === undefined ? 'none' : 'server';
  const role = settings.role === 'agent' || roleInCluster === 'agent' ? 'agent' : roleUnlessAgent;
  return { config: remote, name, addresses, role, clusterAddress: view?.state.cluster?.settings.address };
}

type RemoteFacts = Pick<HostFacts, 'api' | 'certificate'>;

/** The remote API of one host. */
export class RemoteApi {
  readonly #host: RemoteHost;
  readonly #onChange: () => void;
  #listeners: Listeners | undefined;
  #facts: RemoteFacts = {};
  #timer: NodeJS.Timeout | undefined;
  #queueTail: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  /** `onChange` is called when {@link facts} has changed. */
  constructor(host: RemoteHost, onChange: () => void) {
    this.#host = host;
    this.#onChange = onChange;
  }

  /** The host facts that describe the remote API: its endpoint, and the validity of its certificate. */
  get facts(): RemoteFacts {
    return this.#facts;
  }

  /** Whether a lower-case DNS name belongs to this host. This also works while the remote API is off. */
  hasName(name: string): boolean {
    return ownNames(this.#host.situation()).includes(name) || this.#listeners?.isCertified(name) === true;
  }

  /** Applies the current configuration. A port or file that does not work is logged and tried again. */
  refresh(): Promise<void> {
    return this.#enqueue(async () => {
      const isOn = this.#host.situation().config.listen.length > 0;
      if (this.#isClosed || (!isOn && this.#listeners === undefined)) return;
      clearTimeout(this.#timer);
      const listeners = await this.#load();
      const api = await listeners.reconcile();
      const certificate = api && listeners.validity;
      const facts = { ...(api && { api }), ...(certificate && { certificate }) };
      if (isOn) this.#timer = setTimeout(() => void this.refresh(), POLL_MS).unref();
      if (isDeepStrictEqual(facts, this.#facts)) return;
      this.#facts = facts;
      this.#onChange();
    });
  }

  /**
   * Switches to the next TLS key, whose pin clients already know, and announces a new next key. Open connections
   * continue. Returns false if the host never had a key. Rejects with `N3X_STORAGE`.
   */
  async rotate(): Promise<boolean> {
    const rotated = await this.#enqueue(async () => await (await this.#load()).rotate());
    await this.refresh();
    return rotated;
  }

  /** Closes all ports. The endpoint stays in the cluster's state, because the host will probably return. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#enqueue(async () => {
      clearTimeout(this.#timer);
      this.#listeners?.close();
    });
  }

  async #load(): Promise<Listeners> {
    const { Listeners: Loaded } = await import('./listeners.ts');
    this.#listeners ??= new Loaded(this.#host);
    return this.#listeners;
  }

  /** Runs `work` after all earlier work has settled. */
  #enqueue<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#queueTail.then(work, work);
    this.#queueTail = result;
    return result;
  }
}
