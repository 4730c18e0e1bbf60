/**
 * Keeps the listening ports and the TLS certificate of the remote API in line with the host's configuration, role and
 * addresses (its `HostSituation`). Only hosts that listen load this file.
 *
 * The certificate is either self-made from the host's own keys, or `issued` by a CA. A pin is the hash of a public key,
 * by which clients recognise the host.
 */
import type { X509Certificate } from 'node:crypto';
import { describeError } from '@n3x/core/base/errors';
import { isRenewalLate } from '@n3x/core/machine/warning/expiries';
import type { Endpoint } from '@n3x/core/model/host/endpoint';
import type { HostFacts } from '@n3x/core/model/host/host';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { RemoteConfig } from '../../config/config.ts';
import { isCertifiable } from '../../config/remote-keys.ts';
import { Proxies } from '../../http/client-address.ts';
import { type Credentials, issuedCredentials, ownCredentials } from '../../http/credentials.ts';
import { certifies, keepCertificate } from '../../http/kept-certificate.ts';
import { clusterUrlOf, type HostSituation, ownNames, ownUrls } from '../../http/own-names.ts';
import { openTlsKeys, rotateTlsKeys, type TlsKeys } from '../../http/tls-keys.ts';
import { type UNAUTHENTICATED_LIMITS, UnauthenticatedConnections } from '../../http/unauthenticated.ts';
import type { ApiServer } from '../server.ts';
import { type ListenerContext, TlsListener } from './tls-listener.ts';

/** The parts of a host that the remote API needs. */
export interface RemoteHost extends Pick<ApiServer, 'accept'> {
  readonly dataDir: string;
  readonly journal: Pick<JournalPort, 'log'>;
  /** Limits for connections that have not sent a valid key yet. */
  readonly unauthenticated?: typeof UNAUTHENTICATED_LIMITS;
  situation(): HostSituation;
}

/**
 * Returns the host's own names that a certificate is valid for. If none of them has a dot, apart from 127.0.0.1, the
 * DNS names that the certificate lists are put before them.
 */
function certifiedNames(issued: X509Certificate, situation: HostSituation): string[] {
  const own = ownNames(situation).filter((name) => certifies(issued, name));
  const listed = (issued.subjectAltName ?? '').split(', ').map((entry) => entry.replace(/^DNS:/, '').toLowerCase());
  return own.some((name) => name.includes('.') && name !== '127.0.0.1')
    ? own
    : [...listed.filter(isCertifiable), ...own];
}

/** All ports of one host. Calls of its asynchronous methods must not overlap. */
export class Listeners {
  readonly #host: RemoteHost;
  readonly #context: ListenerContext;
  /** The open ports. The key is the configured `ADDRESS PORT`, and the value has the port that was really bound. */
  readonly #listeners = new Map<
    string,
    { readonly host: string; readonly port: number; readonly listener: TlsListener }
  >();
  #proxies = new Proxies([]);
  #keys: TlsKeys | undefined;
  #credentials: Credentials | undefined;
  /** The last credentials that were compared with the certificate on disk. */
  #storedCredentials: Credentials | undefined;
  /** The problems of the last round. The journal gets each only once. */
  #loggedProblems: readonly string[] = [];

  constructor(host: RemoteHost) {
    this.#host = host;
    this.#context = {
      journal: host.journal,
      unauthenticated: new UnauthenticatedConnections(host.unauthenticated),
      accept: (stream, entrance) => host.accept(stream, entrance),
      answers: () => host.situation().role === 'server',
      clientOf: (peer, { headers }) => this.#proxies.clientOf(peer, headers['x-forwarded-for']?.toString()),
    };
  }

  /** The validity period of the certificate from a CA, if the host uses one. */
  get validity(): HostFacts['certificate'] {
    const issued = this.#credentials?.issued;
    return issued && { fromMs: Date.parse(issued.validFrom), toMs: Date.parse(issued.validTo) };
  }

  /** Whether the certificate from a CA has this name. */
  isCertified(name: string): boolean {
    const issued = this.#credentials?.issued;
    return issued !== undefined && certifies(issued, name);
  }

  /** Opens and closes ports, and returns the endpoint. Problems go to the journal, and the next call tries again. */
  async reconcile(): Promise<Endpoint | undefined> {
    const situation = this.#host.situation();
    const { config, role } = situation;
    const problems: string[] = [];
    const wanted = role === 'agent' ? [] : config.listen;
    if (wanted.length < config.listen.length)
      problems.push('api.listen: this host is an agent, and only servers listen');
    this.#proxies = new Proxies(config.trustedProxies);
    this.close(wanted);
    if (wanted.length > 0) await this.#updateCredentials(situation, problems);
    else this.#credentials = undefined;
    for (const address of wanted)
      await this.#serve(address).catch((error: unknown) => problems.push(describeError(error)));
    // A host that belongs to no cluster keeps its ports, but ends all connections.
    if (role === 'none') for (const { listener } of this.#listeners.values()) listener.cut();
    for (const message of problems.filter((one) => !this.#loggedProblems.includes(one))) {
      this.#host.journal.log('error', 'remote.problem', { message });
    }
    this.#loggedProblems = problems;
    return this.#endpoint(situation);
  }

  /** Rotates the host's own keys, if it has any. They take effect at the next {@link reconcile}. */
  async rotate(): Promise<boolean> {
    this.#keys = await rotateTlsKeys(this.#host.dataDir);
    return this.#keys !== undefined;
  }

  /** Closes all ports except `kept`, and ends their connections. */
  close(kept: RemoteConfig['listen'] = []): void {
    for (const [key, { host, port, listener }] of this.#listeners) {
      if (kept.some((one) => `${one.host} ${one.port}` === key)) continue;
      listener.close();
      this.#listeners.delete(key);
      this.#host.journal.log('info', 'remote.closed', { address: host, port });
    }
  }

  /**
   * Updates the credentials from the host's own keys or from the configured files, and adds any trouble to `problems`.
   * The former certificate stays if the new one is unusable, because a renewal replaces the two files one after the
   * other.
   */
  async #updateCredentials(situation: HostSituation, problems: string[]): Promise<void> {
    const { files } = situation.config;
    try {
      if (files === null) {
        const { dataDir } = this.#host;
        this.#keys ??= await openTlsKeys(dataDir);
        // A host that is starting does not know the virtual IP yet. So its names are final only once it is a server.
        const wanted = { names: ownNames(situation), isExact: situation.role === 'server' };
        this.#credentials = await ownCredentials(dataDir, this.#keys, wanted, this.#credentials);
        if (wanted.isExact && this.#credentials !== this.#storedCredentials) {
          await keepCertificate(dataDir, this.#credentials.cert);
          this.#storedCredentials = this.#credentials;
        }
      } else this.#credentials = await issuedCredentials(files, this.#credentials);
    } catch (error) {
      problems.push(describeError(error));
    }
    const { validity } = this;
    if (validity !== undefined && isRenewalLate(validity, Date.now())) {
      const end = new Date(validity.toMs).toISOString();
      problems.push(`api.certificate_file: the certificate is only valid until ${end}: renew it`);
    }
  }

  /** Opens the port, or gives the current certificate to its listener if it is already open. */
  async #serve({ host, port }: RemoteConfig['listen'][number]): Promise<void> {
    if (this.#credentials === undefined) return;
    const open = this.#listeners.get(`${host} ${port}`);
    if (open !== undefined) return open.listener.show(this.#credentials);
    const listener = new TlsListener(this.#context, this.#credentials);
    const bound = await listener.listen(host, port);
    this.#listeners.set(`${host} ${port}`, { host, port: bound, listener });
    this.#host.journal.log('info', 'remote.listening', { address: host, port: bound, pin: this.#credentials.pins[0] });
  }

  /** Returns the URLs, pins and certificates with which clients reach this host. Undefined while no port is open. */
  #endpoint(situation: HostSituation): Endpoint | undefined {
    if (this.#credentials === undefined || this.#listeners.size === 0) return undefined;
    const { pins, certificates, issued } = this.#credentials;
    const urls = ownUrls(
      situation,
      [...this.#listeners.values()],
      issued === undefined ? [] : certifiedNames(issued, situation),
    );
    // Offer the URL of the cluster's virtual IP only if the certificate is valid for it.
    const coversClusterAddress = issued === undefined || certifies(issued, situation.clusterAddress ?? '');
    const clusterUrl = coversClusterAddress ? clusterUrlOf(situation, [...this.#listeners.values()]) : undefined;
    return { urls, ...(clusterUrl && { clusterUrl }), pins: situation.config.pinned ? pins : [], certificates };
  }
}
