/** The remote API of one host. While it is off, it has no timer and loads no further code. */
import { isDeepStrictEqual } from 'node:util';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { HostFacts } from '@n3x/core/model/host/host';
import type { AgentConfig } from '../../config/config.ts';
import { ownNames, type Situation } from '../../http/own-names.ts';
import type { Listeners, RemoteHost } from './listeners.ts';

/** Time in ms between two polls of the host's role, addresses and certificate files. */
const POLL_MS = 2_000;

/** The situation of a host. `view` is undefined while it has no cluster. */
export function situationOf(
  { name, remote, settings }: AgentConfig,
  addresses: readonly string[],
  view: { readonly state: ClusterState; readonly hostId: number } | undefined,
): Situation {
  const known = view?.state.host(view.hostId)?.settings.role;
  const standing = known === undefined ? 'none' : 'server';
  const role = settings.role === 'agent' || known === 'agent' ? 'agent' : standing;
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
  #last: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  /** `onChange` is called when {@link facts} has changed. */
  constructor(host: RemoteHost, onChange: () => void) {
    this.#host = host;
    this.#onChange = onChange;
  }

  /** Its part of the host's facts. */
  get facts(): RemoteFacts {
    return this.#facts;
  }

  /** Whether a DNS name in lower case is one of this host. It works while the remote API is off, too. */
  hasName(name: string): boolean {
    return ownNames(this.#host.situation()).includes(name) || this.#listeners?.isCertified(name) === true;
  }

  /** Applies the current configuration. A port or file that does not work is logged and tried again. */
  refresh(): Promise<void> {
    return this.#inTurn(async () => {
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
   * Replaces the TLS key by the next one, whose pin clients know already, and announces a new next one. Open connections
   * go on. Returns false if the host never had a key. Rejects with `N3X_STORAGE`.
   */
  async rotate(): Promise<boolean> {
    const rotated = await this.#inTurn(async () => await (await this.#load()).rotate());
    await this.refresh();
    return rotated;
  }

  /** Closes all ports. The endpoint stays in the cluster's state, because the host will probably return. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#inTurn(async () => {
      clearTimeout(this.#timer);
      this.#listeners?.close();
    });
  }

  async #load(): Promise<Listeners> {
    const { Listeners: Loaded } = await import('./listeners.ts');
    this.#listeners ??= new Loaded(this.#host);
    return this.#listeners;
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work, work);
    this.#last = result;
    return result;
  }
}
